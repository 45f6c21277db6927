//! The `certificates` check, which verifies the expiry dates of the certificates served by all API
//! servers and etcd members.
//!
//! The check opens new connections instead of reading files, because a server may not have loaded a
//! renewed certificate yet.

use async_trait::async_trait;
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use quorate_model::event::Silence;
use quorate_model::{Evaluation, Machine, Obstacle, Service, SymptomKind, Unknown};
use quorate_observers::probe::{Route, chain};
use quorate_syntax::duration;
use quorate_syntax::table::{Field, Keywords};
use serde_json::json;

use super::definition::{CheckSpec, Definition, OverSsh, ProbeContext, ProbeOutcome};
use super::key::Key;
use super::statement::Check;
use crate::constructors;

static VALID: Keywords<()> = Keywords {
    display_name: "`valid`",
    keywords: &[("valid", ())],
};

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "certificates: valid",
            "All API servers and etcd members serve unexpired certificates",
            || VALID.schema(),
        ),
        Field::optional(
            "valid-for: 300d",
            "Minimum remaining validity, in days. Default: valid now",
            duration::days_schema,
        ),
    ],
    doc: "\
        Quorate opens a new connection to every API server and etcd member, and reads the \
        expiry date of the certificate that it receives. The result is unknown if a server is \
        unreachable, even over ssh. An API server may need a minute to load a renewed \
        certificate, unless you restart it.",
    decode: |yaml, problems| {
        let days = yaml
            .read("valid-for", problems, duration::decode_days)
            .unwrap_or(0);
        yaml.read_keyword("certificates", &VALID, problems)
            .map(|()| Check::new(CertificatesValid { days }))
    },
};

/// Asserts that no served certificate expires within `days`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CertificatesValid {
    /// The minimum remaining validity. With 0, the certificates only have to be valid now.
    pub days: u32,
}

#[async_trait(?Send)]
impl Definition for CertificatesValid {
    fn spec(&self) -> CheckSpec<'_> {
        let time = if self.days == 0 {
            String::new()
        } else {
            format!(" for {}d", self.days)
        };
        CheckSpec {
            probe_id: Some(format!("certificates {}", self.days)),
            needs_ssh: Some(OverSsh::Etcd),
            ..CheckSpec::new(
                SymptomKind::CertificateExpiring,
                format!("all certificates valid{time}"),
            )
        }
    }

    async fn probe(&self, context: &ProbeContext<'_>) -> ProbeOutcome {
        let api_servers = context
            .cluster
            .masters()
            .map(|machine| (Service::KubeApiserver, "API server", machine));
        let members = context
            .cluster
            .members()
            .map(|machine| (Service::Etcd, "etcd member", machine));
        let servers = api_servers
            .chain(members)
            .map(|(service, server, machine)| async move {
                (
                    format!("{server} on {}", machine.name),
                    expiry(service, machine, context).await,
                )
            });
        let now = Timestamp::now();
        let servers = join_all(servers).await;
        let found = servers
            .iter()
            .map(|(server, expiry)| (server.clone(), json!(expiry.as_ref().ok())));
        ProbeOutcome::with_details(evaluate_validity(self.days, now, &servers), found.collect())
    }
}

/// True if each server's certificate is valid for at least `days` after `now`.
fn evaluate_validity(
    days: u32,
    now: Timestamp,
    servers: &[(String, Result<Timestamp, Unknown>)],
) -> Evaluation {
    let needed = SignedDuration::from_hours(24 * i64::from(days));
    Evaluation::all(servers.iter().map(|(server, expiry)| match expiry {
        Ok(expires) if expires.duration_since(now) < needed => {
            let verb = if *expires < now { "expired" } else { "expires" };
            let date = expires.strftime("%Y-%m-%d %H:%M UTC");
            Evaluation::fails(format!(
                "the {server} serves a certificate that {verb} on {date}"
            ))
        }
        Ok(_) => Evaluation::True,
        Err(Unknown {
            obstacle, reason, ..
        }) => Evaluation::unknown(
            *obstacle,
            format!("the certificate of the {server} is unknown: {reason}"),
        ),
    }))
}

/// Returns the expiry time of the certificate that a server presents on a new connection.
async fn expiry(
    service: Service,
    machine: &Machine,
    context: &ProbeContext<'_>,
) -> Result<Timestamp, Unknown> {
    if let Some(state) = context.history.borrow().halted_state(&machine.name) {
        return Err(Unknown::new(
            Obstacle::Cluster,
            format!("its machine is {state}"),
        ));
    }
    let connector = match service {
        Service::Etcd => context.access.etcd_connector(machine.ip).await,
        _ => context.access.api_server_connector(machine.ip).await,
    };
    let connector = connector.map_err(|error| Unknown::new(Obstacle::Quorate, chain(&error)))?;
    let route = Route::new(connector, &machine.name, context.fleet);
    let expiry = route
        .ask(|connector| async move { connector.certificate_expiry().await })
        .await;
    expiry
        .map(timestamp)
        .map_err(|(silence, reason)| Unknown::new(obstacle(silence), reason))
}

/// Attributes a failure to fetch a certificate to either Quorate or the cluster.
fn obstacle(silence: Silence) -> Obstacle {
    if silence == Silence::Unreachable {
        Obstacle::Quorate
    } else {
        Obstacle::Cluster
    }
}

/// Converts Unix seconds, saturating at [`Timestamp::MAX`]. Certificates without an expiry date use
/// the last second of the year 9999, which is out of range.
fn timestamp(seconds: u64) -> Timestamp {
    i64::try_from(seconds)
        .ok()
        .and_then(|seconds| Timestamp::from_second(seconds).ok())
        .unwrap_or(Timestamp::MAX)
}

impl constructors::Check {
    /// All API servers and etcd members serve unexpired certificates.
    ///
    /// YAML: `certificates: valid`
    pub fn certificates_valid() -> Self {
        Self(json!({ "certificates": "valid" }))
    }

    /// All API servers and etcd members serve certificates that remain valid for at least `days`
    /// days (1 to 36500).
    ///
    /// YAML: `{ certificates: valid, valid-for: 300d }`
    pub fn certificates_valid_for_days(days: u32) -> Self {
        Self(json!({ "certificates": "valid", "valid-for": format!("{days}d") }))
    }
}

#[cfg(test)]
constructors::tests::documented![
    Check::certificates_valid(),
    Check::certificates_valid_for_days(300),
];

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use quorate_connector::expiry;

    use super::*;

    #[test]
    fn valid_requires_every_certificate_to_last() {
        let now: Timestamp = "2026-11-23T06:00:00Z".parse().unwrap();
        let in_days = |days| now + SignedDuration::from_hours(24 * days);
        // The etcd member's certificate is always valid for a year.
        let evaluated = |days, master2: Result<i64, &str>| {
            let master2 = master2
                .map(in_days)
                .map_err(|error| Unknown::new(Obstacle::Cluster, error));
            let servers = [
                ("API server on master2", master2),
                ("etcd member on master2", Ok(in_days(365))),
            ];
            evaluate_validity(
                days,
                now,
                &servers.map(|(server, expiry)| (server.to_owned(), expiry)),
            )
        };
        assert_eq!(evaluated(300, Ok(300)), Evaluation::True);
        assert_eq!(evaluated(0, Ok(299)), Evaluation::True);
        let reasons =
            [(1, 0), (300, 299), (0, -1)].map(|(days, left)| match evaluated(days, Ok(left)) {
                Evaluation::False(mismatch) => mismatch.reason,
                other => panic!("{days} {left}: {other:?}"),
            });
        insta::assert_snapshot!(reasons.join("\n"), @"
        the API server on master2 serves a certificate that expires on 2026-11-23 06:00 UTC
        the API server on master2 serves a certificate that expires on 2027-09-18 06:00 UTC
        the API server on master2 serves a certificate that expired on 2026-11-22 06:00 UTC
        ");
        let Evaluation::Unknown(unknown) = evaluated(0, Err("connection refused")) else {
            panic!("an unreachable server must give an unknown result");
        };
        assert_eq!(unknown.obstacle, Obstacle::Cluster);
        assert!(unknown.reason.contains("connection refused"));
    }

    #[test]
    fn obstacle_attributes_unreachable_servers_to_quorate() {
        assert_eq!(obstacle(Silence::Unreachable), Obstacle::Quorate);
        assert_eq!(obstacle(Silence::Down), Obstacle::Cluster);
    }

    /// Created with `openssl ca -enddate 20290304050607Z`.
    const CERTIFICATE: &str = "MIIBcjCCARigAwIBAgIUZK6iesEquLChoAkbvN3cfVk0bnwwCgYIKoZIzj0EAwIwDTELMAkGA1UEAwwCY2EwHhcNMjYwMTAxMDAw\
        MDAwWhcNMjkwMzA0MDUwNjA3WjAQMQ4wDAYDVQQDDAV2YWxpZDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABCCC6SUipR3bvm6N\
        UtGDEdeRTjHmPrZQJHajJYtEl4pDRpaJGEca1yBIHk7NlRfV+glnrP6Idx3lJkSGM2ooy5qjUzBRMA8GA1UdEQQIMAaHBH8AAE0w\
        HQYDVR0OBBYEFNw5+oHwue7gI9+ABweEoL+b3V95MB8GA1UdIwQYMBaAFGSDPAm5ZsMnnoTaJRla4O4bf6FAMAoGCCqGSM49BAMC\
        A0gAMEUCIFJN11eTVe+UrM4zGUJqKlOUQ//nFaz2UFYRbv1WAejOAiEA7tgETA964FFfsgcpm5YoiN2m7IjuHKTGdmWXrYLSqkU=";

    #[test]
    fn expiry_parses_der_certificates() {
        let certificate = STANDARD.decode(CERTIFICATE).unwrap();
        assert_eq!(
            expiry(&certificate).map(timestamp),
            "2029-03-04T05:06:07Z".parse().ok()
        );
        assert_eq!(expiry(&certificate[1..]), None);
    }

    #[test]
    fn timestamp_saturates_for_certificates_without_expiry() {
        assert_eq!(timestamp(253_402_300_799), Timestamp::MAX);
    }
}
