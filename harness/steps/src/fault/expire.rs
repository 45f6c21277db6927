//! `expire`: replaces a control plane certificate with an expired copy.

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
        "Replace a control plane certificate with an expired one",
        || KEY.schema(),
    ),
    doc: "\
        The replacement has the same key and subject names as the original, but expired in \
        2020. Quorate restarts the component that uses the certificate.\n\n\
        The fault needs a kubeadm master with OpenSSL 3 and the CA keys. Quorate refuses to \
        expire an API server certificate while etcd is unhealthy, because the API server could \
        not restart.",
    what: "`expire`",
    fields: &[
        ON,
        Field::required(
            "certificate: apiserver",
            "Certificate to expire. `apiserver` and `etcd-server` are serving certificates, and \
             `etcd-peer` is used between etcd members. `apiserver-etcd-client` and \
             `apiserver-kubelet-client` are the API server's client certificates",
            || CERTIFICATE.schema(),
        ),
    ],
    value: Shape::Mapping(decode),
    spec: |fault| fault.parameter("certificate").map(spec),
};

fn decode(yaml: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let certificate = yaml
        .fields
        .read("certificate", problems, |node, problems| {
            CERTIFICATE.decode(node, problems)
        })?;
    let has_ca_key =
        yaml.scope.roles().etcd == Role::Master || service_using(certificate) != Service::Etcd;
    let problem = "external etcd machines do not have the key of the etcd CA";
    yaml.check(
        "certificate",
        has_ca_key,
        problem,
        "expire an API server certificate instead, such as `apiserver-etcd-client`",
        problems,
    )?;
    Some(yaml.fault(json!({ "certificate": certificate })))
}

/// The service that uses a certificate.
fn service_using(certificate: Certificate) -> Service {
    match certificate {
        Certificate::EtcdServer | Certificate::EtcdPeer => Service::Etcd,
        _ => Service::KubeApiserver,
    }
}

/// Checks that etcd is healthy, because an API server cannot restart without it.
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
    let service = service_using(certificate);
    FaultSpec {
        subject: Some(certificate.to_string()),
        effects: Vec::from_iter((service == Service::Etcd).then_some(Effect::EtcdImpaired)),
        acts_on: Some(service),
        // kubelet restarts the component that uses the certificate.
        needs: match service {
            Service::Etcd => &[Service::Kubelet, Service::Containerd, Service::Etcd],
            _ => &[
                Service::Kubelet,
                Service::Containerd,
                Service::KubeApiserver,
            ],
        },
        needs_to_restore: &[Service::Kubelet, Service::Containerd],
        programs: &["openssl"],
        // The API server cannot restart unless etcd is healthy. etcd itself needs no such check.
        check_preconditions: match service {
            Service::Etcd => None,
            _ => Some(|tools, on| Box::pin(check_preconditions(tools, on))),
        },
        without_kubeadm: Some("replace the certificate in a `run` step"),
        script: Some(Box::new(move |tools, machine| {
            let address = tools.address(machine);
            Script {
                text: include_str!("expire.sh"),
                inject: args(&[&"expire", &certificate, &address]),
                undo: args(&[&"renew", &certificate, &address]),
            }
        })),
        // Reject a second `expire` on this machine: a component cannot start with two expired
        // certificates.
        excludes: Some(Box::new(|next, _| next.name == KEY.name())),
        ..FaultSpec::on_machine("replaces the certificate and restarts the component that uses it")
    }
}

impl constructors::Fault {
    /// Replaces a control plane certificate with an expired one, and restarts the component that
    /// uses it. [`restore`](Self::restore) reverts the fault.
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
