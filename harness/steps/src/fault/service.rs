//! `stop-service`, `kill-service` and `restart-service`: static pods by their manifests, units by
//! systemd. `kill-process` is for programs that are neither.

use quorate_model::text::quoted;
use quorate_model::{FaultAction, Service, Supervisor};
use quorate_syntax::Problems;
use quorate_syntax::diagnostic::nearest;
use quorate_syntax::table::{Field, text};
use serde_json::json;

use super::definition::{FaultSpec, Script, args};
use super::key::{Decode, FaultYaml, Key, ON, Shape};
use super::restore;
use crate::constructors;

/// Controls systemd units.
const UNIT: &str = include_str!("unit.sh");
/// Controls static pods.
pub(super) const STATIC_POD: &str = include_str!("static-pod.sh");

pub(super) static STOP: Key = on_service(
    "stop-service: { service: etcd, on: master2 }",
    "Stop a service and keep it down",
    |given, problems| {
        Some(match service(given, problems)? {
            ServiceName::Known(service) => FaultAction::StopService { service },
            ServiceName::Unit(unit) => {
                let is_ssh = matches!(unit.trim_end_matches(".socket"), "ssh" | "sshd");
                let problem = "without ssh, Quorate could not end this fault".to_owned();
                let fix = "write `isolate` to cut the machine off";
                given.check("service", !is_ssh, problem, fix, problems)?;
                FaultAction::StopUnit { unit }
            }
        })
    },
);
pub(super) static KILL: Key = on_service(
    "kill-service: { service: etcd, on: master2 }",
    "Kill the processes of a service; kubelet or systemd restarts them",
    |given, problems| {
        Some(match service(given, problems)? {
            ServiceName::Known(service) => FaultAction::KillService { service },
            ServiceName::Unit(unit) => FaultAction::KillUnit { unit },
        })
    },
);
pub(super) static RESTART: Key = on_service(
    "restart-service: { service: kubelet, on: master2 }",
    "Stop a service and start it again",
    |given, problems| {
        Some(match service(given, problems)? {
            ServiceName::Known(service) => FaultAction::RestartService { service },
            ServiceName::Unit(unit) => FaultAction::RestartUnit { unit },
        })
    },
);

pub(super) static KILL_PROCESS: Key = Key {
    field: Field::required(
        "kill-process: { on: master2, name: calico-node }",
        "Kill all processes of a program, for example one of your own",
        || KILL_PROCESS.schema(),
    ),
    what: "`kill-process`",
    fields: &[
        ON,
        Field::required(
            "name: calico-node",
            "File name of the program, without its folder",
            || json!({ "type": "string", "pattern": "^[A-Za-z0-9._-]+$", "examples": ["calico-node"] }),
        ),
    ],
    value: Shape::Mapping(decode_process),
    spec: |verb| match verb {
        FaultAction::KillProcess { name } => Some(kill_process(name)),
        _ => None,
    },
};

const fn on_service(example: &'static str, doc: &'static str, decode: Decode) -> Key {
    const FIELDS: &[Field] = &[
        Field::required(
            "service: etcd",
            "`etcd`, `kube-apiserver`, `kube-controller-manager`, `kube-scheduler`, `kubelet`, `containerd`, `haproxy`, `nginx`, \
             or any other systemd unit, such as `keepalived`. If Quorate builds a cluster with nginx, `haproxy` means nginx",
            || json!({ "type": "string", "pattern": "^[A-Za-z0-9:_.@-]+$", "examples": Service::all() }),
        ),
        ON,
    ];
    let field = Field::required(example, doc, || STOP.schema());
    Key {
        field,
        what: "a service fault",
        fields: FIELDS,
        value: Shape::Mapping(decode),
        spec,
    }
}

/// The value of the key `service`.
enum ServiceName {
    /// Quorate knows where it runs, and what depends on it.
    Known(Service),
    /// Any other systemd unit.
    Unit(String),
}

fn service(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<ServiceName> {
    let name = given.fields.read("service", problems, text)?;
    let Some(&(_, service)) = Service::WORDS.iter().find(|(word, _)| *word == name) else {
        return unit(name, given, problems).map(ServiceName::Unit);
    };
    // So that scenarios for HAProxy work with nginx too.
    let balancer = given.scope.balancer.filter(|_| service.is_balancer());
    let problem = "this cluster has HAProxy, not nginx".to_owned();
    let is_known = service != Service::Nginx || balancer != Some(Service::Haproxy);
    given.check("service", is_known, problem, "write `haproxy`", problems)?;
    Some(ServiceName::Known(balancer.unwrap_or(service)))
}

fn unit(name: &str, given: &FaultYaml<'_>, problems: &mut Problems) -> Option<String> {
    let known = Service::WORDS.iter().map(|(word, _)| *word);
    let similar = nearest(name, known.clone()).or_else(|| nearest(&format!("kube-{name}"), known));
    if let Some(similar) = similar.filter(|_| !name.contains('.')) {
        let problem = format!("{} looks like a typo", quoted(name));
        let fix = format!("write `{similar}`, or `{name}.service` if you mean a systemd unit");
        given.check("service", false, problem, &fix, problems)?;
    }
    let is_good = !name.starts_with('-')
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || ":_.@-".contains(c));
    let problem = format!("{} is not the name of a systemd unit", quoted(name));
    let fix = "write it as `systemctl` lists it, for example `service: keepalived`";
    given.check("service", is_good, problem, fix, problems)?;
    Some(name.strip_suffix(".service").unwrap_or(name).to_owned())
}

fn decode_process(given: &FaultYaml<'_>, problems: &mut Problems) -> Option<FaultAction> {
    let name = given.fields.read("name", problems, text)?.to_owned();
    let is_good = name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    let problem = format!("{} is not the file name of a program", quoted(&name));
    let fix = "write it without its folder and arguments: `name: calico-node`";
    given.check("name", is_good, problem, fix, problems)?;
    Some(FaultAction::KillProcess { name })
}

fn spec(verb: &FaultAction) -> Option<FaultSpec> {
    let name = match verb {
        FaultAction::StopUnit { unit }
        | FaultAction::StartUnit { unit }
        | FaultAction::KillUnit { unit }
        | FaultAction::RestartUnit { unit } => unit,
        _ => verb.service()?.as_str(),
    };
    let (action, spec) = match verb {
        FaultAction::StopService { service } => {
            let lasting = FaultSpec::on_machine(
                STOP.name(),
                "stops the unit, or moves the manifest of the static pod away",
            );
            let inverse = Some(FaultAction::StartService { service: *service });
            ("stop", FaultSpec { inverse, ..lasting })
        }
        FaultAction::StopUnit { unit } => {
            let inverse = Some(FaultAction::StartUnit { unit: unit.clone() });
            (
                "stop",
                FaultSpec {
                    inverse,
                    ..FaultSpec::on_machine(STOP.name(), "stops the unit")
                },
            )
        }
        FaultAction::KillService { .. } | FaultAction::KillUnit { .. } => {
            ("kill", FaultSpec::brief(KILL.name()))
        }
        FaultAction::RestartService { .. } | FaultAction::RestartUnit { .. } => {
            ("restart", FaultSpec::brief(RESTART.name()))
        }
        _ => ("start", restore::spec()),
    };
    let name = name.to_owned();
    let service = verb.service();
    let is_static_pod =
        service.is_some_and(|service| service.supervisor() == Supervisor::StaticPod);
    Some(FaultSpec {
        subject: Some(name.clone()),
        acts_on: service,
        // Killing a process needs no kubelet.
        needs: if is_static_pod && action != "kill" {
            &[Service::Kubelet, Service::Containerd]
        } else {
            &[]
        },
        script: Some(Box::new(move |tools, _| {
            let is_static_pod = service
                .is_some_and(|service| tools.layout.supervisor(service) == Supervisor::StaticPod);
            Script {
                text: if is_static_pod { STATIC_POD } else { UNIT },
                inject: args(&[&action, &name, &tools.layout.manifests]),
                undo: args(&[&"start", &name, &tools.layout.manifests]),
            }
        })),
        ..spec
    })
}

fn kill_process(name: &str) -> FaultSpec {
    let inject = args(&[&name]);
    FaultSpec {
        subject: Some(name.to_owned()),
        programs: &["pgrep", "ps"],
        script: Some(Box::new(move |_, _| Script {
            text: include_str!("kill-process.sh"),
            inject: inject.clone(),
            undo: Vec::new(),
        })),
        ..FaultSpec::brief(KILL_PROCESS.name())
    }
}

impl constructors::Fault {
    /// Stops a service and keeps it down: a [`Service`], or the name of any systemd unit.
    /// [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `stop-service: { service: etcd, on: master2 }`
    pub fn stop_service(service: impl Into<String>, on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "stop-service": { "service": service.into(), "on": on.into() } }))
    }

    /// Kills the processes of a service. kubelet or systemd restarts them.
    ///
    /// YAML: `kill-service: { service: etcd, on: master2 }`
    pub fn kill_service(service: impl Into<String>, on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "kill-service": { "service": service.into(), "on": on.into() } }))
    }

    /// Stops a service and starts it again.
    ///
    /// YAML: `restart-service: { service: etcd, on: master2 }`
    pub fn restart_service(
        service: impl Into<String>,
        on: impl Into<constructors::Target>,
    ) -> Self {
        Self(json!({ "restart-service": { "service": service.into(), "on": on.into() } }))
    }

    /// Kills all processes of a program, in containers too. `name` is its file name, without the
    /// folder.
    ///
    /// YAML: `kill-process: { name: calico-node, on: master2 }`
    pub fn kill_process(name: impl Into<String>, on: impl Into<constructors::Target>) -> Self {
        Self(json!({ "kill-process": { "name": name.into(), "on": on.into() } }))
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::Service;

    use crate::constructors::Fault;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Fault::stop_service(Service::Etcd, "master2"),
            Fault::kill_service(Service::Etcd, "master2"),
            Fault::restart_service(Service::Etcd, "master2"),
            Fault::kill_process("calico-node", "master2"),
        ];
        assert_documented(include_str!("service.rs"), &values);
    }
}
