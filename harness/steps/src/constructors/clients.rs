//! Clients in Rust, with their checks and limits.

use std::marker::PhantomData;
use std::time::Duration;

use quorate_model::text::format_duration;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::{Check, Percentage, Rate, Target, Threshold, kind, with_parameter};

/// A request that Quorate sends again and again. End with a check or a limit.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::{Requests, Percentage, Target};
///
/// let shop = Requests::http("http://master1:30080/")
///     .header("Host", "shop.example.com")
///     .from(Target::Workers);
/// let check = shop.clone().reachable();
/// let limit = shop.error_rate_below(Percentage::new(5));
/// ```
///
/// Each kind has only the methods that make sense for it:
///
/// ```compile_fail,E0599
/// # use quorate_steps::constructors as quorate;
/// quorate::Requests::tcp("master1:5432").header("Host", "db");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Requests<K>(Json, PhantomData<K>);

/// The writes to the API, or those of the [`Clients`](super::Clients) of an application. End with a
/// check or a limit.
///
/// ```
/// # use quorate_steps::constructors as quorate;
/// use quorate::Writes;
///
/// let limit = Writes::to("db").none_lost();
/// let check = Writes::to("db").from("worker1").stopped();
/// ```
///
/// A lost write counts whichever client has sent it, so this does not compile:
///
/// ```compile_fail,E0599
/// # use quorate_steps::constructors as quorate;
/// quorate::Writes::to("db").from("worker1").none_lost();
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use]
pub struct Writes<K>(Json, PhantomData<K>);

/// The limits on a long-lived watch of Quorate's writes to the API, through the balancer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Watch {}

/// The limit on the containers of all pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Containers {}

fn threshold<K>(clients: Json, key: &str, value: impl Serialize) -> Threshold<K> {
    Threshold(with_parameter(clients, key, value), PhantomData)
}

fn check(clients: Json, state: &str) -> Check {
    Check(with_parameter(clients, "is", state))
}

impl Requests<kind::Api> {
    /// Requests to the API: from this host through the balancer, or from a pod through the Service
    /// `kubernetes`.
    ///
    /// YAML: `api: { outage-below: 2s }`
    pub fn api() -> Self {
        Self(json!({ "api": {} }), PhantomData)
    }
}

impl Requests<kind::Http> {
    /// Requests to a URL, which must answer with a status below 400. The name of a machine stands
    /// for its address.
    ///
    /// YAML: `http: { url: "http://master1:30080/", outage-below: 2s }`
    pub fn http(url: impl Into<String>) -> Self {
        Self(json!({ "http": { "url": url.into() } }), PhantomData)
    }

    /// Adds or replaces a header.
    ///
    /// YAML: `http: { url: "http://master1:30080/", headers: { Host: shop }, outage-below: 2s }`
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.0["http"]["headers"][name] = json!(value);
        self
    }
}

impl Requests<kind::Tcp> {
    /// Connections to `HOST:PORT`.
    ///
    /// YAML: `tcp: { address: "master1:5432", outage-below: 2s }`
    pub fn tcp(address: impl Into<String>) -> Self {
        Self(json!({ "tcp": { "address": address.into() } }), PhantomData)
    }
}

impl Requests<kind::Lookup> {
    /// DNS lookups of a name.
    ///
    /// YAML: `lookup: { name: shop.example.com, outage-below: 2s }`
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
        Self(with_parameter(self.0, "connection", "new"), PhantomData)
    }

    /// Keeps one connection open until it ends. The first check of these requests opens it, so
    /// expect it once before a fault.
    ///
    /// YAML: `api: { connection: reused, outage-below: 2s }`
    pub fn reused_connection(self) -> Self {
        Self(with_parameter(self.0, "connection", "reused"), PhantomData)
    }
}

impl<K> Requests<K> {
    /// Gives each of these nodes a client, in a pod. By default, this host has one.
    ///
    /// YAML: `api: { from: workers, outage-below: 2s }`
    pub fn from(self, nodes: impl Into<Target>) -> Self {
        Self(with_parameter(self.0, "from", nodes.into()), PhantomData)
    }

    /// Lets each client send 1 to 20 requests a second. The default is 4, or 1 over a reused
    /// connection.
    ///
    /// YAML: `api: { rate: 10, outage-below: 2s }`
    pub fn rate(self, rate: Rate) -> Self {
        Self(with_parameter(self.0, "rate", rate), PhantomData)
    }

    /// The latest request of each client succeeded.
    ///
    /// YAML: `api: { from: workers, is: reachable }`
    pub fn reachable(self) -> Check {
        check(self.0, "reachable")
    }

    /// The last eight requests of each client have failed.
    ///
    /// YAML: `api: { from: workers, is: unreachable }`
    pub fn unreachable(self) -> Check {
        check(self.0, "unreachable")
    }

    /// Every outage is shorter than this. The lowest limit is 500 ms, or the time for two requests
    /// if that is longer.
    ///
    /// YAML: `api: { outage-below: 2s }`
    pub fn outage_below(self, time: Duration) -> Threshold {
        threshold(self.0, "outage-below", format_duration(time))
    }

    /// Less than this share of the requests of each client fail. With 0 %, no request fails.
    ///
    /// YAML: `api: { error-rate-below: 5% }`
    pub fn error_rate_below(self, share: Percentage) -> Threshold {
        threshold(self.0, "error-rate-below", share)
    }

    /// The p99 latency of the successful requests is lower than this.
    ///
    /// YAML: `api: { latency-p99-below: 2s }`
    pub fn latency_p99_below(self, time: Duration) -> Threshold {
        threshold(self.0, "latency-p99-below", format_duration(time))
    }
}

impl Writes<kind::Api> {
    /// Quorate's own writes to the API, through the balancer.
    ///
    /// YAML: `writes: { none-lost: true }`
    pub fn to_api() -> Self {
        Self(json!({ "writes": {} }), PhantomData)
    }

    /// The p99 latency of the acknowledged writes is lower than this.
    ///
    /// YAML: `writes: { latency-p99-below: 2s }`
    pub fn latency_p99_below(self, time: Duration) -> Threshold {
        threshold(self.0, "latency-p99-below", format_duration(time))
    }
}

impl Writes<kind::Application> {
    /// The writes of the clients with this name.
    ///
    /// YAML: `writes: { of: db, none-lost: true }`
    pub fn to(application: &str) -> Self {
        Self(json!({ "writes": { "of": application } }), PhantomData)
    }

    /// Only the writes of the clients on these nodes.
    ///
    /// YAML: `writes: { of: db, from: worker1, outage-below: 2s }`
    pub fn from(self, nodes: impl Into<Target>) -> Writes<kind::SomeClients> {
        Writes(with_parameter(self.0, "from", nodes.into()), PhantomData)
    }

    /// The application has stored no write that it has refused.
    ///
    /// YAML: `writes: { of: db, refused-absent: true }`
    pub fn refused_absent(self) -> Threshold {
        threshold(self.0, "refused-absent", true)
    }

    /// The application has stored no write more than once.
    ///
    /// YAML: `writes: { of: db, none-repeated: true }`
    pub fn none_repeated(self) -> Threshold {
        threshold(self.0, "none-repeated", true)
    }

    /// Two primaries never acknowledge writes at the same time. This needs several clients.
    ///
    /// YAML: `writes: { of: db, one-primary: true }`
    pub fn one_primary(self) -> Threshold {
        threshold(self.0, "one-primary", true)
    }

    /// No read misses a write that was acknowledged this long before the read began.
    ///
    /// YAML: `writes: { of: db, staleness-below: 2s }`
    pub fn staleness_below(self, time: Duration) -> Threshold {
        threshold(self.0, "staleness-below", format_duration(time))
    }
}

impl<K: kind::AllWrites> Writes<K> {
    /// All acknowledged writes can be read back at the end.
    ///
    /// YAML: `writes: { none-lost: true }`
    pub fn none_lost(self) -> Threshold {
        threshold(self.0, "none-lost", true)
    }

    /// All acknowledged writes can be read back now. This cannot be an invariant.
    ///
    /// YAML: `writes: { is: present }`
    pub fn present(self) -> Check {
        check(self.0, "present")
    }
}

impl<K> Writes<K> {
    /// The latest write of each client succeeded.
    ///
    /// YAML: `writes: { of: db, from: worker1, is: acknowledged }`
    pub fn acknowledged(self) -> Check {
        check(self.0, "acknowledged")
    }

    /// No write has succeeded since the step began, and they have failed for 2 s. This cannot be an
    /// invariant.
    ///
    /// YAML: `writes: { is: stopped }`
    pub fn stopped(self) -> Check {
        check(self.0, "stopped")
    }

    /// Every time in which a client cannot write is shorter than this. The lowest limit is 500 ms.
    ///
    /// YAML: `writes: { outage-below: 2s }`
    pub fn outage_below(self, time: Duration) -> Threshold {
        threshold(self.0, "outage-below", format_duration(time))
    }
}

impl Watch {
    /// It delivers every acknowledged write.
    ///
    /// YAML: `watch: { none-missed: true }`
    pub fn none_missed() -> Threshold {
        threshold(json!({ "watch": {} }), "none-missed", true)
    }

    /// It delivers nothing twice.
    ///
    /// YAML: `watch: { none-repeated: true }`
    pub fn none_repeated() -> Threshold {
        threshold(json!({ "watch": {} }), "none-repeated", true)
    }

    /// Every interruption or delay is shorter than this. An outage of the API counts too. The
    /// lowest limit is 1 s.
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
    /// No container ends and is restarted.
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
    use crate::constructors::tests::{Written, assert_documented};

    #[test]
    fn constructors_equal_their_yaml() {
        let time = Duration::from_secs(2);
        let values = [
            Requests::api().outage_below(time).sample(),
            Requests::http("http://master1:30080/")
                .outage_below(time)
                .sample(),
            Requests::http("http://master1:30080/")
                .header("Host", "shop")
                .outage_below(time)
                .sample(),
            Requests::tcp("master1:5432").outage_below(time).sample(),
            Requests::lookup("shop.example.com")
                .outage_below(time)
                .sample(),
            Requests::api()
                .new_connections()
                .outage_below(time)
                .sample(),
            Requests::api()
                .reused_connection()
                .outage_below(time)
                .sample(),
            Requests::api()
                .from(Target::Workers)
                .outage_below(time)
                .sample(),
            Requests::api()
                .rate(Rate::per_second(10))
                .outage_below(time)
                .sample(),
            Requests::api().from(Target::Workers).reachable().sample(),
            Requests::api().from(Target::Workers).unreachable().sample(),
            Requests::api().outage_below(time).sample(),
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
