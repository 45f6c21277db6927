//! `fill-disk` and `slow-disk`: the file system that holds etcd's data is full, or etcd writes to
//! its disk no faster than a limit.

use serde_json::json;

use super::definition::{FaultSpec, Script, args};
use super::etcd;
use super::key::{Given, Key, ON, Shape};
use crate::machine::capability::Capability;
use crate::model::{ETCD_DISK, Service, Verb};
use crate::syntax::diagnostic::Problems;
use crate::syntax::table::Field;
use crate::syntax::{format_size, size};
use crate::written;

/// etcd takes two logs of 64 MB as soon as it starts, so this much is never free.
const NEVER_FREE: u64 = ETCD_DISK / 4 * 3;
/// The highest limit, in bytes per second. A busy member writes a few MiB.
const FASTEST: u64 = 128 << 20;

pub(super) static FILL: Key = Key {
    field: Field::required(
        "fill-disk: { on: master2 }",
        "Fill the file system that holds etcd's data",
        || FILL.schema(),
    ),
    what: "`fill-disk`",
    fields: &[
        ON,
        Field::optional(
            "leave: 1MiB",
            "Space to leave free, less than 384MiB. Default: none",
            size::schema,
        ),
    ],
    value: Shape::Mapping(decode_fill),
    spec: |verb| match verb {
        Verb::FillDisk { leave } => Some(fill(*leave)),
        _ => None,
    },
};
pub(super) static SLOW: Key = Key {
    field: Field::required(
        "slow-disk: { on: master2, rate: 1MiB }",
        "Limit how fast etcd can write to its disk",
        || SLOW.schema(),
    ),
    what: "`slow-disk`",
    fields: &[
        ON,
        Field::required(
            "rate: 1MiB",
            "Bytes that etcd can write per second, at most 128MiB",
            size::schema,
        ),
    ],
    value: Shape::Mapping(decode_slow),
    spec: |verb| match verb {
        Verb::SlowDisk { rate } => Some(slow(*rate)),
        _ => None,
    },
};

fn decode_fill(given: &Given<'_>, problems: &mut Problems) -> Option<Verb> {
    let leave = given
        .fields
        .read("leave", problems, size::decode)
        .unwrap_or(0);
    let problem = format!(
        "etcd's disk never has {} free, so this would do nothing",
        format_size(leave)
    );
    given.check(
        "leave",
        leave < NEVER_FREE,
        problem,
        "write less than `leave: 384MiB`",
        problems,
    )?;
    Some(Verb::FillDisk { leave })
}

fn decode_slow(given: &Given<'_>, problems: &mut Problems) -> Option<Verb> {
    let rate = given.fields.read("rate", problems, size::decode)?;
    let problem = format!(
        "etcd never writes {}/s, so this would do nothing",
        format_size(rate)
    );
    given.check(
        "rate",
        rate <= FASTEST,
        problem,
        "write at most `rate: 128MiB`",
        problems,
    )?;
    Some(Verb::SlowDisk { rate })
}

fn fill(leave: u64) -> FaultSpec {
    FaultSpec {
        details: if leave > 0 {
            format!(" leaving {}", format_size(leave))
        } else {
            String::new()
        },
        risks_etcd: true,
        acts_on: Some(Service::Etcd),
        // kubelet is restarted if etcd has ended.
        needs_to_restore: &[Service::Kubelet, Service::Containerd],
        requires: Some(Capability::SeparateDisk),
        programs: &["ps", "fallocate"],
        without_kubeadm: Some(etcd::CUT_OFF),
        script: Some(Box::new(move |tools, _| Script {
            text: include_str!("fill-disk.sh"),
            inject: args(&[&tools.layout.manifests, &"fill", &leave]),
            undo: args(&[&tools.layout.manifests, &"free"]),
        })),
        // That fault measures the disk with a file.
        excludes: Some(|next| matches!(next, Verb::SlowDisk { .. })),
        ..FaultSpec::on_machine(
            FILL.name(),
            "creates the file `quorate-fill` beside etcd's data",
        )
    }
}

fn slow(rate: u64) -> FaultSpec {
    FaultSpec {
        details: format!(" to {}/s", format_size(rate)),
        acts_on: Some(Service::Etcd),
        needs: &[Service::Etcd],
        requires: Some(Capability::DiskRate),
        programs: &["findmnt"],
        without_kubeadm: Some(etcd::CUT_OFF),
        script: Some(Box::new(move |tools, _| Script {
            text: include_str!("slow-disk.sh"),
            inject: args(&[&tools.layout.manifests, &"add", &rate]),
            undo: args(&[&tools.layout.manifests, &"remove"]),
        })),
        ..FaultSpec::on_machine(SLOW.name(), "limits the control group of etcd's container")
    }
}

impl written::Fault {
    /// Fills the file system that holds etcd's data. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `fill-disk: { on: master2 }`
    pub fn fill_disk(on: impl Into<written::Target>) -> Self {
        Self(json!({ "fill-disk": { "on": on.into() } }))
    }

    /// Like [`fill_disk`](Self::fill_disk), but leaves some space free, from 1 KiB to less than 384
    /// MiB. It is rounded down to whole KiB.
    ///
    /// YAML: `fill-disk: { on: master2, leave: 1MiB }`
    pub fn fill_disk_leaving(on: impl Into<written::Target>, bytes: u64) -> Self {
        Self(json!({ "fill-disk": { "on": on.into(), "leave": format_size(bytes) } }))
    }

    /// Limits how fast etcd can write to its disk. The rate is from 1 KiB/s to 128 MiB/s, and is
    /// rounded down to whole KiB. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `slow-disk: { on: master2, rate: 1MiB }`
    pub fn slow_disk(on: impl Into<written::Target>, bytes_per_second: u64) -> Self {
        Self(json!({ "slow-disk": { "on": on.into(), "rate": format_size(bytes_per_second) } }))
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::written_tests::assert_documented;
    use crate::written::Fault;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Fault::fill_disk("master2"),
            Fault::fill_disk_leaving("master2", 1 << 20),
            Fault::slow_disk("master2", 1 << 20),
        ];
        assert_documented(include_str!("disk.rs"), &values);
    }
}
