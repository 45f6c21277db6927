//! Finds times that do not fit together. The programs would notice that only on the machines.

use std::time::Duration;

use quorate_model::source::Place;
use quorate_model::text::format_duration;
use quorate_model::{Kubeadm, Program, go_duration};
use quorate_syntax::Problems;

pub(super) fn check(kubeadm: &Kubeadm, problems: &mut Problems) {
    check_etcd(kubeadm, problems);
    check_election(kubeadm, Program::ControllerManager, problems);
    check_election(kubeadm, Program::Scheduler, problems);
    check_grace(kubeadm, problems);
}

/// The place of the first of these flags that the user sets.
fn place<'a>(kubeadm: &'a Kubeadm, program: Program, flags: &[&str]) -> Option<&'a Place> {
    let mut settings = kubeadm.settings.iter().filter(|it| it.program == program);
    let setting = settings.find(|it| flags.iter().any(|flag| it.words.contains(flag)))?;
    Some(&setting.place)
}

fn check_etcd(kubeadm: &Kubeadm, problems: &mut Problems) -> Option<()> {
    let mut number = |flag, default: u64| {
        let Some(value) = kubeadm.flag(Program::Etcd, flag) else {
            return Some(default);
        };
        if value.parse::<u64>().is_err() {
            problems
                .error(
                    place(kubeadm, Program::Etcd, &[flag])?,
                    format!("`{flag}` is not a whole number"),
                )
                .fix(format!("write it without a unit, such as `{default}`"));
        }
        value.parse().ok()
    };
    number("quota-backend-bytes", 2 << 30);
    number("snapshot-count", 10_000);
    let heartbeat = number("heartbeat-interval", 100)?;
    let election = number("election-timeout", 1000)?;
    if heartbeat == 0 || election / 5 < heartbeat || election > 50_000 {
        let place = place(
            kubeadm,
            Program::Etcd,
            &["election-timeout", "heartbeat-interval"],
        )?;
        let problem = format!(
            "etcd does not start with an election timeout of {election} ms and a heartbeat of {heartbeat} ms"
        );
        problems.error(place, problem).fix(
            "make `election-timeout` at least 5 times `heartbeat-interval`, and at most 50000",
        );
    }
    Some(())
}

fn check_election(kubeadm: &Kubeadm, program: Program, problems: &mut Problems) -> Option<()> {
    let flags = [
        ("leader-elect-lease-duration", "15s"),
        ("leader-elect-renew-deadline", "10s"),
        ("leader-elect-retry-period", "2s"),
    ];
    let times = flags.map(|(flag, default)| kubeadm.flag(program, flag).unwrap_or(default));
    let [lease, renew, retry] = times.map(go_duration);
    if lease? <= renew? || renew?.as_secs_f64() <= 1.2 * retry?.as_secs_f64() {
        let [lease, renew, retry] = times;
        let problem = format!(
            "{program} does not start with a lease duration of {lease}, a renew deadline of {renew} and a retry period of {retry}"
        );
        problems
            .error(place(kubeadm, program, &flags.map(|it| it.0))?, problem)
            .fix(
                "make the lease longer than the deadline, and that more than 1.2 times the period",
            );
    }
    Some(())
}

fn check_grace(kubeadm: &Kubeadm, problems: &mut Problems) -> Option<()> {
    const FLAG: &str = "node-monitor-grace-period";
    let grace: Duration = go_duration(kubeadm.flag(Program::ControllerManager, FLAG)?)?;
    let renewal = kubeadm.lease_renewal();
    if grace <= renewal {
        let problem = format!(
            "healthy nodes may become NotReady: a kubelet renews its lease only every {}",
            format_duration(renewal)
        );
        problems
            .warning(place(kubeadm, Program::ControllerManager, &[FLAG])?, problem)
            .fix("use a longer period, or lower `nodeLeaseDurationSeconds` in a KubeletConfiguration");
    }
    Some(())
}
