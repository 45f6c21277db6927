//! Builders for the checks and thresholds on requests, writes, the watch and containers.

use std::marker::PhantomData;
use std::time::Duration;

use quorate_model::text::format_duration;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::{Check, Percentage, Rate, Target, Threshold, kind, with_parameter};

/// A request that Quorate sends repeatedly. Configure the request, then convert it into a [`Check`]
/// or a [`Threshold`].
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::{Requests, Percentage, Target};
///
/// let shop = Requests::http("http://master1:30080/")
///     .header("Host", "shop.example.com")
///     .from(Target::Workers);
/// let check = shop.clone().reachable();
/// let threshold = shop.error_rate_below(Percentage::new(5));
/// ```
///
/// Each kind of request has only the methods that apply to it. For example, TCP has no headers:
///
/// ```compile_fail,E0599
/// # use quorate_steps::constructors as quorate;
/// quorate::Requests::tcp("master1:5432").header("Host", "db");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Requests<K>(pub(super) Json, PhantomData<K>);

/// Writes to the API, or by the [`Clients`](super::Clients) of an application. Select the writes,
/// then convert them into a [`Check`] or a [`Threshold`].
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::Writes;
///
/// let threshold = Writes::to("db").none_lost();
/// let check = Writes::to("db").from("worker1").stopped();
/// ```
///
/// Durability applies to the writes of all clients, so this does not compile:
///
/// ```compile_fail,E0599
/// # use quorate_steps::constructors as quorate;
/// quorate::Writes::to("db").from("worker1").none_lost();
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Writes<K>(Json, PhantomData<K>);

/// Thresholds for a long-lived watch of Quorate's API writes, through the load balancer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Watch {}

/// Guarantees for the containers of pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Containers {}

fn threshold<K>(clients: Json, key: &str, value: impl Serialize) -> Threshold<K> {
    Threshold(with_parameter(clients, key, value), PhantomData)
}

fn check(clients: Json, state: &str) -> Check {
    Check(with_parameter(clients, "is", state))
}

impl Requests<kind::Api> {
    /// Requests to the API. They go through the load balancer if sent from the host, and through
    /// the `kubernetes` Service if sent from a pod.
    ///
    /// YAML: `api: { outage-below: 2s }`
    pub fn api() -> Self {
        Self(json!({ "api": {} }), PhantomData)
    }
}

impl Requests<kind::Http> {
    /// HTTP requests to `url`. A status below 400 is a success. Machine names in the URL resolve to
    /// their IP addresses.
    ///
    /// YAML: `http: { url: "http://master1:30080/", outage-below: 2s }`
    pub fn http(url: impl Into<String>) -> Self {
        Self(json!({ "http": { "url": url.into() } }), PhantomData)
    }

    /// HTTP requests to an Ingress, whose address, host name and scheme Quorate looks up. Outside
    /// the `default` namespace, write the name as `NAMESPACE/NAME`.
    ///
    /// YAML: `http: { ingress: shop, outage-below: 2s }`
    pub fn ingress(name: &str) -> Self {
        Self(json!({ "http": { "ingress": name } }), PhantomData)
    }

    /// Like [`ingress`](Self::ingress), for a Gateway API HTTPRoute.
    ///
    /// YAML: `http: { httproute: shop, outage-below: 2s }`
    pub fn http_route(name: &str) -> Self {
        Self(json!({ "http": { "httproute": name } }), PhantomData)
    }

    /// Like [`ingress`](Self::ingress), for a LoadBalancer or NodePort Service. `port` is the port
    /// that clients connect to.
    ///
    /// YAML: `http: { service: shop, port: 80, outage-below: 2s }`
    pub fn http_service(name: &str, port: u16) -> Self {
        Self(
            json!({ "http": { "service": name, "port": port } }),
            PhantomData,
        )
    }

    /// Sets the path to request from an Ingress, HTTPRoute or Service.
    ///
    /// YAML: `http: { ingress: shop, path: /health, outage-below: 2s }`
    pub fn path(self, path: &str) -> Self {
        self.with("path", path)
    }

    /// Trusts the certificate authorities in a PEM file instead of those of the host.
    ///
    /// YAML: `http: { ingress: shop, ca: ca.pem, outage-below: 2s }`
    pub fn ca(self, file: &str) -> Self {
        self.with("ca", file)
    }

    /// Accepts any HTTPS certificate.
    ///
    /// YAML: `http: { ingress: shop, insecure: true, outage-below: 2s }`
    pub fn insecure(self) -> Self {
        self.with("insecure", true)
    }

    /// Adds or replaces an HTTP header.
    ///
    /// YAML: `http: { url: "http://master1:30080/", headers: { Host: shop }, outage-below: 2s }`
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.0["http"]["headers"][name] = json!(value);
        self
    }

    /// Sets the method. The default is GET, or POST if there is a body.
    ///
    /// YAML: `http: { ingress: shop, method: PUT, outage-below: 2s }`
    pub fn method(self, method: &str) -> Self {
        self.with("method", method)
    }

    /// Sets the body of the request.
    ///
    /// YAML: `http: { ingress: shop, body: item=7, outage-below: 2s }`
    pub fn body(self, body: &str) -> Self {
        self.with("body", body)
    }

    /// Counts only responses with this status as successes.
    ///
    /// YAML: `http: { ingress: shop, status: 201, outage-below: 2s }`
    pub fn status(self, status: u16) -> Self {
        self.with("status", status)
    }

    /// Counts only responses whose body contains `text` as successes.
    ///
    /// YAML: `http: { ingress: shop, contains: Welcome, outage-below: 2s }`
    pub fn contains(self, text: &str) -> Self {
        self.with("contains", text)
    }
}

impl Requests<kind::Tcp> {
    /// TCP connections to `address`, given as `HOST:PORT`.
    ///
    /// YAML: `tcp: { address: "master1:5432", outage-below: 2s }`
    pub fn tcp(address: impl Into<String>) -> Self {
        Self(json!({ "tcp": { "address": address.into() } }), PhantomData)
    }

    /// TCP connections to a LoadBalancer or NodePort Service. `port` is the port that clients
    /// connect to.
    ///
    /// YAML: `tcp: { service: db, port: 5432, outage-below: 2s }`
    pub fn tcp_service(name: &str, port: u16) -> Self {
        Self(
            json!({ "tcp": { "service": name, "port": port } }),
            PhantomData,
        )
    }
}

impl Requests<kind::Sites> {
    /// Requests to every Ingress, HTTPRoute and exposed Service, with one client for each.
    ///
    /// YAML: `sites: { outage-below: 2s }`
    pub fn sites() -> Self {
        Self(json!({ "sites": {} }), PhantomData)
    }

    /// Probes only the sites with these names, in which `*` matches any text.
    ///
    /// YAML: `sites: { include: [shop.example.com], outage-below: 2s }`
    pub fn include(self, names: &[&str]) -> Self {
        Self(with_parameter(self.0, "include", names), PhantomData)
    }

    /// Sends no request to the sites with these names.
    ///
    /// YAML: `sites: { exclude: [service/mail], outage-below: 2s }`
    pub fn exclude(self, names: &[&str]) -> Self {
        Self(with_parameter(self.0, "exclude", names), PhantomData)
    }

    /// Sets the request rate of each site, from 1 to 20 per second.
    ///
    /// YAML: `sites: { rate: 10, outage-below: 2s }`
    pub fn rate(self, rate: Rate) -> Self {
        Self(with_parameter(self.0, "rate", rate), PhantomData)
    }
}

impl Requests<kind::Lookup> {
    /// DNS lookups of a name.
    ///
    /// YAML: `lookup: { name: kubernetes.default.svc, from: workers, outage-below: 2s }`
    pub fn lookup(name: impl Into<String>) -> Self {
        Self(json!({ "lookup": { "name": name.into() } }), PhantomData)
    }
}

impl<K: kind::Connected> Requests<K> {
    /// Opens a new connection for each request. This is the default, except for thresholds on the
    /// API, which also cover reused connections.
    ///
    /// YAML: `api: { connection: new, outage-below: 2s }`
    pub fn new_connections(self) -> Self {
        self.with("connection", "new")
    }

    /// Reuses one connection for as long as it stays open. The first check of these requests opens
    /// the connection, so expect the check once before injecting a fault.
    ///
    /// YAML: `api: { connection: reused, outage-below: 2s }`
    pub fn reused_connection(self) -> Self {
        self.with("connection", "reused")
    }
}

impl<K: kind::Configurable> Requests<K> {
    /// Runs one client in a pod on each of these nodes. The default is a single client on the host.
    ///
    /// YAML: `api: { from: workers, outage-below: 2s }`
    pub fn from(self, nodes: impl Into<Target>) -> Self {
        self.with("from", nodes.into())
    }

    /// Sets the request rate of each client, from 1 to 20 per second. The default is 4, or 1 for a
    /// journey or over a reused connection.
    ///
    /// YAML: `api: { rate: 10, outage-below: 2s }`
    pub fn rate(self, rate: Rate) -> Self {
        self.with("rate", rate)
    }
}

impl<K> Requests<K> {
    pub(super) fn of(client: Json) -> Self {
        Self(client, PhantomData)
    }

    pub(super) fn with(self, key: &str, value: impl Serialize) -> Self {
        Self::of(with_parameter(self.0, key, value))
    }

    /// Checks that each client's latest request succeeded.
    ///
    /// YAML: `api: { from: workers, is: reachable }`
    pub fn reachable(self) -> Check {
        check(self.0, "reachable")
    }

    /// Checks that each client's last eight requests failed.
    ///
    /// YAML: `api: { from: workers, is: unreachable }`
    pub fn unreachable(self) -> Check {
        check(self.0, "unreachable")
    }

    /// Requires every outage to be shorter than `time`. The minimum is 500 ms or two request
    /// intervals, whichever is longer.
    ///
    /// YAML: `api: { outage-below: 2s }`
    pub fn outage_below(self, time: Duration) -> Threshold {
        threshold(self.0, "outage-below", format_duration(time))
    }

    /// Requires each client's error rate to be below `percentage`. With 0%, no request may fail.
    ///
    /// YAML: `api: { error-rate-below: 5% }`
    pub fn error_rate_below(self, percentage: Percentage) -> Threshold {
        threshold(self.0, "error-rate-below", percentage)
    }

    /// Requires the p99 latency of successful requests to be below `time`.
    ///
    /// YAML: `api: { latency-p99-below: 2s }`
    pub fn latency_p99_below(self, time: Duration) -> Threshold {
        threshold(self.0, "latency-p99-below", format_duration(time))
    }
}

impl Writes<kind::Api> {
    /// The writes that Quorate sends to the API through the load balancer.
    ///
    /// YAML: `writes: { none-lost: true }`
    pub fn to_api() -> Self {
        Self(json!({ "writes": {} }), PhantomData)
    }

    /// Requires the p99 latency of acknowledged writes to be below `time`.
    ///
    /// YAML: `writes: { latency-p99-below: 2s }`
    pub fn latency_p99_below(self, time: Duration) -> Threshold {
        threshold(self.0, "latency-p99-below", format_duration(time))
    }
}

impl Writes<kind::Application> {
    /// The writes of the clients that were added under the name `application`.
    ///
    /// YAML: `writes: { of: db, none-lost: true }`
    pub fn to(application: &str) -> Self {
        Self(json!({ "writes": { "of": application } }), PhantomData)
    }

    /// Considers only the clients on these nodes.
    ///
    /// YAML: `writes: { of: db, from: worker1, outage-below: 2s }`
    pub fn from(self, nodes: impl Into<Target>) -> Writes<kind::SomeClients> {
        Writes(with_parameter(self.0, "from", nodes.into()), PhantomData)
    }

    /// Requires that the application stores no write that it refused.
    ///
    /// YAML: `writes: { of: db, refused-absent: true }`
    pub fn refused_absent(self) -> Threshold {
        threshold(self.0, "refused-absent", true)
    }

    /// Requires that the application stores no write more than once.
    ///
    /// YAML: `writes: { of: db, none-repeated: true }`
    pub fn none_repeated(self) -> Threshold {
        threshold(self.0, "none-repeated", true)
    }

    /// Requires that two primaries never acknowledge writes at the same time. The application needs
    /// at least two clients.
    ///
    /// YAML: `writes: { of: db, one-primary: true }`
    pub fn one_primary(self) -> Threshold {
        threshold(self.0, "one-primary", true)
    }

    /// Requires reads to see every write that was acknowledged at least `time` before they began.
    ///
    /// YAML: `writes: { of: db, staleness-below: 2s }`
    pub fn staleness_below(self, time: Duration) -> Threshold {
        threshold(self.0, "staleness-below", format_duration(time))
    }
}

impl<K: kind::AllWrites> Writes<K> {
    /// Requires that all acknowledged writes can be read back at the end of the test.
    ///
    /// YAML: `writes: { none-lost: true }`
    pub fn none_lost(self) -> Threshold {
        threshold(self.0, "none-lost", true)
    }

    /// Checks that all acknowledged writes can be read back now. This check cannot be an invariant.
    ///
    /// YAML: `writes: { is: present }`
    pub fn present(self) -> Check {
        check(self.0, "present")
    }
}

impl<K> Writes<K> {
    /// Checks that each client's latest write succeeded.
    ///
    /// YAML: `writes: { of: db, from: worker1, is: acknowledged }`
    pub fn acknowledged(self) -> Check {
        check(self.0, "acknowledged")
    }

    /// Checks that all writes have failed for at least 2 s of the step. This check cannot be an
    /// invariant.
    ///
    /// YAML: `writes: { is: stopped }`
    pub fn stopped(self) -> Check {
        check(self.0, "stopped")
    }

    /// Requires every period in which a client cannot write to be shorter than `time`. The minimum
    /// is 500 ms.
    ///
    /// YAML: `writes: { outage-below: 2s }`
    pub fn outage_below(self, time: Duration) -> Threshold {
        threshold(self.0, "outage-below", format_duration(time))
    }
}

impl Watch {
    /// Requires the watch to deliver every acknowledged write.
    ///
    /// YAML: `watch: { none-missed: true }`
    pub fn none_missed() -> Threshold {
        threshold(json!({ "watch": {} }), "none-missed", true)
    }

    /// Requires the watch to deliver no event twice.
    ///
    /// YAML: `watch: { none-repeated: true }`
    pub fn none_repeated() -> Threshold {
        threshold(json!({ "watch": {} }), "none-repeated", true)
    }

    /// Requires every interruption or delay of the watch to be shorter than `time`, including API
    /// outages. The minimum is 1 s.
    ///
    /// YAML: `watch: { outage-below: 2s }`
    pub fn outage_below(time: Duration) -> Threshold {
        threshold(
            json!({ "watch": {} }),
            "outage-below",
            format_duration(time),
        )
    }
}

impl Containers {
    /// Requires that no container exits and is restarted.
    ///
    /// YAML: `containers: { none-crashed: true }`
    pub fn none_crashed() -> Threshold<Self> {
        threshold(json!({ "containers": {} }), "none-crashed", true)
    }

    /// Like [`none_crashed`](Self::none_crashed), but only for the pods in one namespace.
    ///
    /// YAML: `containers: { none-crashed: true, namespace: shop }`
    pub fn none_crashed_in(namespace: &str) -> Threshold<Self> {
        threshold(
            json!({ "containers": { "namespace": namespace } }),
            "none-crashed",
            true,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::constructors::tests::{Sample, ScenarioFragment, assert_documented};

    fn sample<K>(requests: Requests<K>) -> Sample {
        requests.outage_below(Duration::from_secs(2)).sample()
    }

    #[test]
    fn constructors_equal_their_yaml() {
        let time = Duration::from_secs(2);
        let values = [
            sample(Requests::api()),
            sample(Requests::http("http://master1:30080/")),
            sample(Requests::ingress("shop")),
            sample(Requests::http_route("shop")),
            sample(Requests::http_service("shop", 80)),
            sample(Requests::ingress("shop").path("/health")),
            sample(Requests::ingress("shop").ca("ca.pem")),
            sample(Requests::ingress("shop").insecure()),
            sample(Requests::http("http://master1:30080/").header("Host", "shop")),
            sample(Requests::ingress("shop").method("PUT")),
            sample(Requests::ingress("shop").body("item=7")),
            sample(Requests::ingress("shop").status(201)),
            sample(Requests::ingress("shop").contains("Welcome")),
            sample(Requests::tcp("master1:5432")),
            sample(Requests::tcp_service("db", 5432)),
            sample(Requests::sites()),
            sample(Requests::sites().include(&["shop.example.com"])),
            sample(Requests::sites().exclude(&["service/mail"])),
            sample(Requests::sites().rate(Rate::per_second(10))),
            sample(Requests::lookup("kubernetes.default.svc").from(Target::Workers)),
            sample(Requests::api().new_connections()),
            sample(Requests::api().reused_connection()),
            sample(Requests::api().from(Target::Workers)),
            sample(Requests::api().rate(Rate::per_second(10))),
            Requests::api().from(Target::Workers).reachable().sample(),
            Requests::api().from(Target::Workers).unreachable().sample(),
            sample(Requests::api()),
            Requests::api()
                .error_rate_below(Percentage::new(5))
                .sample(),
            Requests::api().latency_p99_below(time).sample(),
            Writes::to_api().none_lost().sample(),
            Writes::to_api().latency_p99_below(time).sample(),
            Writes::to("db").none_lost().sample(),
            Writes::to("db").from("worker1").outage_below(time).sample(),
            Writes::to("db").refused_absent().sample(),
            Writes::to("db").none_repeated().sample(),
            Writes::to("db").one_primary().sample(),
            Writes::to("db")
                .staleness_below(Duration::from_secs(2))
                .sample(),
            Writes::to_api().none_lost().sample(),
            Writes::to_api().present().sample(),
            Writes::to("db").from("worker1").acknowledged().sample(),
            Writes::to_api().stopped().sample(),
            Writes::to_api().outage_below(time).sample(),
            Watch::none_missed().sample(),
            Watch::none_repeated().sample(),
            Watch::outage_below(time).sample(),
            Containers::none_crashed().sample(),
            Containers::none_crashed_in("shop").sample(),
        ];
        assert_documented(include_str!("clients.rs"), &values);
    }
}
