//! The builder for the checks and thresholds of a journey.

use std::time::Duration;

use quorate_model::text::format_duration;
use serde_json::json;

use super::{Requests, kind};

impl Requests<kind::Journey> {
    /// The executions of the journey `name`, each of which counts as one request.
    ///
    /// Define the journey once, with a site and either [`run`](Self::run) or `Test::journey`. If an
    /// invariant defines it, other checks and thresholds need only the name.
    ///
    /// ```
    /// # use quorate_steps::constructors as quorate;
    /// use std::time::Duration;
    ///
    /// use quorate::Requests;
    ///
    /// let threshold = Requests::journey("login")
    ///     .run("hurl login.hurl")
    ///     .to_ingress("shop/web")
    ///     .outage_below(Duration::from_secs(30));
    /// let check = Requests::journey("login").reachable();
    /// ```
    pub fn journey(name: &str) -> Self {
        Self::of(json!({ "journey": { "name": name } }))
    }

    /// Sets the Bash command, which runs on the host.
    pub fn run(self, command: &str) -> Self {
        self.with("run", command)
    }

    /// Sends the journey to a URL. Machine names and `virtual-ip` resolve to their IP addresses.
    ///
    /// YAML: `journey: { name: a, run: ls, url: "http://master1/", is: reachable }`
    pub fn to_url(self, url: &str) -> Self {
        self.with("url", url)
    }

    /// Sends the journey to an Ingress. Outside the `default` namespace, write the name as
    /// `NAMESPACE/NAME`.
    ///
    /// YAML: `journey: { name: a, run: ls, ingress: shop, is: reachable }`
    pub fn to_ingress(self, name: &str) -> Self {
        self.with("ingress", name)
    }

    /// Like [`to_ingress`](Self::to_ingress), for a Gateway API HTTPRoute.
    ///
    /// YAML: `journey: { name: a, run: ls, httproute: shop, is: reachable }`
    pub fn to_http_route(self, name: &str) -> Self {
        self.with("httproute", name)
    }

    /// Like [`to_ingress`](Self::to_ingress), for a port of a LoadBalancer or NodePort Service.
    ///
    /// YAML: `journey: { name: a, run: ls, service: shop, port: 80, is: reachable }`
    pub fn to_service(self, name: &str, port: u16) -> Self {
        self.with("service", name).with("port", port)
    }

    /// Sets the host name in the journey's URL, which selects the rule of a site with several.
    ///
    /// YAML: `journey: { name: a, run: ls, ingress: shop, host: shop.example.com, is: reachable }`
    pub fn host(self, host: &str) -> Self {
        self.with("host", host)
    }

    /// Sets the path in the journey's URL, which selects the rule of a site with several.
    ///
    /// YAML: `journey: { name: a, run: ls, ingress: shop, path: /admin, is: reachable }`
    pub fn under(self, path: &str) -> Self {
        self.with("path", path)
    }

    /// Passes `key` of a Secret to the journey as `variable`, and masks it in reports.
    ///
    /// YAML: `journey: { name: a, run: ls, ingress: shop, env: { PIN: { secret: user, key: pin } }, is: reachable }`
    pub fn env(mut self, variable: &str, secret: &str, key: &str) -> Self {
        self.0["journey"]["env"][variable] = json!({ "secret": secret, "key": key });
        self
    }

    /// Sets the time after which an execution is killed, up to 25 s. The default is 10 s.
    ///
    /// YAML: `journey: { name: a, run: ls, ingress: shop, timeout: 20s, is: reachable }`
    pub fn timeout(self, timeout: Duration) -> Self {
        self.with("timeout", format_duration(timeout))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::constructors::tests::assert_documented;

    /// Returns the journeys of the documented YAML.
    pub(in crate::constructors) fn documented() -> [Requests<kind::Journey>; 8] {
        let journey = || Requests::journey("a").run("ls");
        let shop = || journey().to_ingress("shop");
        [
            journey().to_url("http://master1/"),
            shop(),
            journey().to_http_route("shop"),
            journey().to_service("shop", 80),
            shop().host("shop.example.com"),
            shop().under("/admin"),
            shop().env("PIN", "user", "pin"),
            shop().timeout(Duration::from_secs(20)),
        ]
    }

    #[test]
    fn constructors_equal_their_yaml() {
        let checks = documented().map(Requests::reachable);
        assert_documented(include_str!("journey.rs"), &checks);
    }
}
