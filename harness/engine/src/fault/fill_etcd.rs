//! `fill-etcd`: the quota of etcd's database is used up. It is reverted as an operator would.

use std::sync::atomic::{AtomicU64, Ordering};

use jiff::Timestamp;
use serde_json::{Value as Json, json};

use super::key::Key;
use super::{Done, Facts, FaultContext, FaultError, Result, Verb, etcd};
use crate::model::{MachineName, Service};

pub(super) static KEY: Key = Key::machines(
    "fill-etcd: master2",
    "Fill etcd's database to its quota, which raises the alarm `NOSPACE`",
    Verb::FillEtcd,
);

/// The keys that use up the quota.
const KEYS: &str = "/quorate/fill/";
/// The end of the range of these keys.
const KEYS_END: &str = "/quorate/fill0";
/// How much space is left above the size of the database.
const ROOM: u64 = 4 << 20;

pub(super) fn facts() -> Facts {
    let needs = &[Service::Kubelet, Service::Containerd, Service::Etcd];
    Facts {
        acts_on: Some(Service::Etcd),
        needs,
        needs_to_restore: needs,
        without_kubeadm: Some(etcd::CUT_OFF),
        ..Facts::from_outside(
            &KEY,
            "gives the member a lower quota, and writes keys below `/quorate/fill/`",
        )
    }
}

/// Checks that the cluster is healthy enough for the revert, and has no alarm that the revert would
/// disarm.
pub(super) async fn look(context: &FaultContext<'_>, on: &[MachineName]) -> Result<()> {
    let mut needed = etcd::undisturbed(context);
    needed.extend(
        on.iter()
            .filter(|machine| context.active.lacks_etcd(machine)),
    );
    etcd::expect_serving(context, &needed, KEY.name()).await?;
    for machine in on {
        let raised = etcd::alarms(context, machine).await?;
        if !raised.is_empty() {
            return Err(FaultError::Refused(format!(
                "etcd already has an alarm: {}",
                Json::from(raised)
            )));
        }
    }
    Ok(())
}

/// Restarts the member with a quota slightly above the size of its database, and writes keys until
/// the quota is reached. This raises an alarm for the whole cluster: no member accepts writes until
/// the alarm is disarmed.
pub(super) async fn inject(context: &FaultContext<'_>, machine: &MachineName) -> Result<Done> {
    let begun = Timestamp::now();
    let quota = etcd::size(context, machine)
        .await
        .map_err(FaultError::refused)?
        + ROOM;
    let add = format!(r"s|^\( *- \)--data-dir=.*|&\n\1--quota-backend-bytes={quota}|");
    etcd::control(
        context,
        machine,
        "change",
        &[&"-e", &"/--quota-backend-bytes=/d", &"-e", &add],
    )
    .await?;
    etcd::serves(context, machine).await?;
    let (count, value) = (AtomicU64::new(0), etcd::base64(vec![0; etcd::VALUE]));
    let full = etcd::insist(context, || async {
        let key = etcd::base64(format!("{KEYS}{}", count.fetch_add(1, Ordering::Relaxed)));
        match etcd::ask(
            context,
            machine,
            "kv/put",
            json!({ "key": key, "value": value }),
        )
        .await
        {
            Ok(_) => Ok(None),
            Err(error) if error.to_string().contains("database space exceeded") => {
                Ok(Some(error.to_string()))
            }
            Err(error) => Err(error),
        }
    });
    let full = full.await?;
    let raised = etcd::insist(context, || async {
        Ok(etcd::alarms(context, machine).await?.into_iter().next())
    });
    Ok(Done {
        begun,
        proof: format!(
            "etcd raised an alarm: {}; its quota is {quota} bytes; {full}",
            raised.await?
        ),
    })
}

/// Puts the member's own quota back, and frees space as an operator would.
pub(super) async fn restore(context: &FaultContext<'_>, machine: &MachineName) -> Result<Done> {
    let begun = Timestamp::now();
    let started = etcd::start_again(context, machine).await?;
    let keys = json!({ "key": etcd::base64(KEYS), "range_end": etcd::base64(KEYS_END) });
    let deleted = etcd::ask(context, machine, "kv/deleterange", keys).await?;
    let mut raised = etcd::alarms(context, machine).await?;
    raised.retain(|alarm| alarm["alarm"] == "NOSPACE");
    if raised.is_empty() {
        return Err(FaultError::Gone(
            "the fault did not last: etcd no longer had an alarm".into(),
        ));
    }
    let revision = &deleted["header"]["revision"];
    let compact = json!({ "revision": revision, "physical": true });
    match etcd::ask(context, machine, "kv/compaction", compact).await {
        // By an earlier attempt.
        Err(error) if !error.to_string().contains("has been compacted") => return Err(error),
        _ => {}
    }
    etcd::ask(context, machine, "maintenance/defragment", json!({})).await?;
    for alarm in raised {
        // Like etcdctl, disarm the alarm of each member by its id.
        let disarm = json!({ "action": "DEACTIVATE", "memberID": alarm["memberID"], "alarm": alarm["alarm"] });
        etcd::ask(context, machine, "maintenance/alarm", disarm).await?;
    }
    etcd::insist(context, || async {
        Ok(etcd::alarms(context, machine)
            .await?
            .is_empty()
            .then_some(()))
    })
    .await?;
    let proof = format!(
        "{started}; deleted the keys, compacted and defragmented the database, and disarmed the alarm"
    );
    Ok(Done { begun, proof })
}

use crate::written;

impl written::Fault {
    /// Fills etcd's database to its quota. This raises the alarm `NOSPACE`, which stops writes in
    /// the whole cluster. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `fill-etcd: master2`
    pub fn fill_etcd(on: impl Into<written::Target>) -> Self {
        Self(json!({ "fill-etcd": on.into() }))
    }
}
