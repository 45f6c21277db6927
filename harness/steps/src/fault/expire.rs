//! `expire`: a certificate of the control plane has expired.

use quorate_model::{Effect, FaultAction, MachineName, Role, Service};
use quorate_syntax::Problems;
use quorate_syntax::table::{Field, Keywords};
use serde_json::json;

use super::definition::{FaultSpec, Script, args};
use super::error::Result;
use super::etcd;
use super::key::{FaultYaml, Key, ON, Shape};
use super::tools::FaultTools;
use crate::constructors::{self, Certificate};

static CERTIFICATE: Keywords<Certificate> = Keywords {
    what: "a certificate",
    keywords: Certificate::KEYWORDS,
};

pub(super) static KEY: Key = Key {
    field: Field::required(
        "expire: { on: master2, certificate: apiserver }",
        "Replace a certificate of the control plane with one that has expired",
        || KEY.schema(),
    ),
    doc: "\
        The new certificate has the same key and names, but expired in 2020. Quorate restarts \
        the program that uses it, and waits until clients see the new certificate.\n\n\
        The fault needs a kubeadm master with OpenSSL 3 and the keys of the certificate \
        authorities. Quorate refuses to expire a certificate of an API server whose etcd is \
        unhealthy, because that server could not start again.",
    what: "`expire`",
    fields: &[
        ON,
        Field::required(
            "certificate: apiserver",
            "`apiserver` and `etcd-server`: for clients. `etcd-peer`: between etcd members. `apiserver-etcd-client`: of the API server \
             for etcd. `apiserver-kubelet-client`: of the API server for kubelets",
            || CERTIFICATE.schema(),
        ),
    ],
    value: Shape::Mapping(decode),
    spec: |fault| fault.parameter("certificate").map(spec),
};

fn decode(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let certificate = given
        .fields
        .read("certificate", problems, |n, p| CERTIFICATE.decode(n, p))?;
    let is_possible =
        given.scope.roles().etcd == Role::Master || user(certificate) != Service::Etcd;
    let problem = "the etcd machines do not have the key of their authority";
    given.check(
        "certificate",
        is_possible,
        problem,
        "let a certificate of the API servers expire",
        problems,
    )?;
    Some(given.fault(json!({ "certificate": certificate })))
}

/// The service that uses a certificate.
fn user(certificate: Certificate) -> Service {
    match certificate {
        Certificate::EtcdServer | Certificate::EtcdPeer => Service::Etcd,
        _ => Service::KubeApiserver,
    }
}

/// Checks that the API servers can start again, which they do only if their etcd works.
async fn check_preconditions(tools: &FaultTools<'_>, on: &[MachineName]) -> Result<()> {
    let is_stacked = tools
        .fleet
        .members()
        .any(|member| on.contains(&member.name));
    let needed = if is_stacked {
        on.iter().collect()
    } else {
        etcd::unaffected_members(tools)
    };
    etcd::expect_serving(tools, &needed, KEY.name()).await
}

fn spec(certificate: Certificate) -> FaultSpec {
    let user = user(certificate);
    FaultSpec {
        subject: Some(certificate.to_string()),
        effects: Vec::from_iter((user == Service::Etcd).then_some(Effect::EtcdImpaired)),
        acts_on: Some(user),
        // kubelet restarts the program that uses the certificate.
        needs: match user {
            Service::Etcd => &[Service::Kubelet, Service::Containerd, Service::Etcd],
            _ => &[
                Service::Kubelet,
                Service::Containerd,
                Service::KubeApiserver,
            ],
        },
        needs_to_restore: &[Service::Kubelet, Service::Containerd],
        programs: &["openssl"],
        // Only an API server needs etcd to start again.
        check_preconditions: match user {
            Service::Etcd => None,
            _ => Some(|tools, on| Box::pin(check_preconditions(tools, on))),
        },
        without_kubeadm: Some("replace the certificate in a `run` step"),
        script: Some(Box::new(move |tools, machine| {
            let own = tools.address(machine);
            Script {
                text: include_str!("expire.sh"),
                inject: args(&[&"expire", &certificate, &own]),
                undo: args(&[&"renew", &certificate, &own]),
            }
        })),
        // The program could not start with two certificates that have expired.
        excludes: Some(Box::new(|next, _| next.name == KEY.name())),
        ..FaultSpec::on_machine("replaces the certificate, and restarts the program that uses it")
    }
}

impl constructors::Fault {
    /// Replaces a certificate of the control plane with one that has expired, and restarts the
    /// program that uses it. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `expire: { certificate: apiserver, on: master2 }`
    pub fn expire(certificate: Certificate, on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "expire": { "certificate": certificate, "on": on.into() } }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::tests::assert_documented;
    use crate::constructors::{Certificate, Fault};

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [Fault::expire(Certificate::Apiserver, "master2")];
        assert_documented(include_str!("expire.rs"), &values);
    }
}
