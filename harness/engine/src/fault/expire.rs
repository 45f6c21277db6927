//! `expire`: a certificate of the control plane has expired.

use super::key::{Given, Key, ON, Value};
use super::{Facts, FaultContext, Result, Script, Verb, args, etcd};
use crate::model::{Certificate, MachineName, Role, Service};
use crate::syntax::problem::Problems;
use crate::syntax::table::{Field, Words};

static CERTIFICATE: Words<Certificate> = Words {
    what: "a certificate",
    words: Certificate::WORDS,
};

pub(super) static KEY: Key = Key {
    field: Field::required(
        "expire: { on: master2, certificate: apiserver }",
        "Replace a certificate of the control plane with one that has expired",
        || KEY.schema(),
    ),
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
    value: Value::Mapping(decode),
};

fn decode(given: &Given<'_>, problems: &mut Problems) -> Option<Verb> {
    let certificate = given
        .fields
        .read("certificate", problems, |n, p| CERTIFICATE.decode(n, p))?;
    let is_possible =
        given.scope.roles().etcd == Role::Master || certificate.user() != Service::Etcd;
    let problem = "the etcd machines do not have the key of their authority";
    given.check(
        "certificate",
        is_possible,
        problem,
        "let a certificate of the API servers expire",
        problems,
    )?;
    Some(Verb::Expire { certificate })
}

/// Checks that the API servers can start again, which they do only if their etcd works.
pub(super) async fn look(
    context: &FaultContext<'_>,
    certificate: Certificate,
    on: &[MachineName],
) -> Result<()> {
    if certificate.user() == Service::Etcd {
        return Ok(());
    }
    let is_stacked = context
        .fleet
        .members()
        .any(|member| on.contains(&member.name));
    let needed = if is_stacked {
        on.iter().collect()
    } else {
        etcd::undisturbed(context)
    };
    etcd::expect_serving(context, &needed, KEY.name()).await
}

pub(super) fn facts(certificate: Certificate) -> Facts {
    let user = certificate.user();
    Facts {
        subject: Some(certificate.to_string()),
        risks_etcd: user == Service::Etcd,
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
        without_kubeadm: Some("replace the certificate in a `run` step"),
        script: Some(Box::new(move |context, machine| {
            let own = context.address(machine);
            Script {
                text: include_str!("expire.sh"),
                inject: args(&[&"expire", &certificate, &own]),
                undo: args(&[&"renew", &certificate, &own]),
            }
        })),
        ..Facts::on_machine(
            &KEY,
            "replaces the certificate, and restarts the program that uses it",
        )
    }
}

use crate::written;
use serde_json::json;

impl written::Fault {
    /// Replaces a certificate of the control plane with one that has expired, and restarts the
    /// program that uses it. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `expire: { certificate: apiserver, on: master2 }`
    pub fn expire(certificate: Certificate, on: impl Into<written::Target>) -> Self {
        Self(json!({ "expire": { "certificate": certificate, "on": on.into() } }))
    }
}
