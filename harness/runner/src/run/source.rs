//! Where a run gets its cluster, and what it owes the cluster at its end.

use futures::FutureExt;
use quorate_builder::recipe::Recipe;
use quorate_engine::failure::{Failure, Result};
use quorate_model::Attachment;
use quorate_providers::artifact::NodeImage;

use super::session::{Outcome, Session};
use super::standing::{self, BorrowedCluster, ClusterRecord};
use super::store::RunFolder;
use super::testbed::{ClusterCondition, StandingCluster, Testbed};
use super::{Ending, attach, build, reuse, workload};

/// Where a run gets its cluster.
#[derive(Clone, Copy)]
pub(super) enum ClusterSource<'a> {
    /// It builds one.
    New {
        recipe: &'a Recipe,
        image: &'a NodeImage,
        provider: &'a str,
    },
    /// The run in this folder has left one.
    Left(&'a RunFolder),
    /// `quorate up` has built one.
    Standing(&'a BorrowedCluster),
    /// Somebody else has built one.
    Attached(&'a Attachment),
}

/// What has come of running a scenario on a cluster.
pub(super) enum Attempt {
    /// The cluster is of no use for this reason, and the run can build another.
    Rejected(String),
    Ended(Outcome),
}

impl Attempt {
    /// The outcome, if there is no other cluster to try.
    pub(super) fn into_outcome(self) -> Result<Outcome> {
        match self {
            Self::Rejected(reason) => Err(Failure::Broken(reason)),
            Self::Ended(outcome) => Ok(outcome),
        }
    }
}

impl<'a> ClusterSource<'a> {
    /// The folder with the credentials and the ledger of the cluster.
    pub(super) fn folder(self, session: &'a Session) -> &'a RunFolder {
        match self {
            Self::New { .. } | Self::Attached(_) => &session.own.folder,
            Self::Left(folder) => folder,
            Self::Standing(taken) => taken.folder(),
        }
    }

    /// How the settings of the run describe it. A baseline never mixes runs that differ in this.
    pub(super) fn description(self) -> Option<&'static str> {
        match self {
            Self::New { .. } => None,
            Self::Left(_) => Some("left by an earlier run"),
            Self::Standing(_) => Some("of `quorate up`"),
            Self::Attached(_) => Some("attached"),
        }
    }

    /// Present if the cluster stays until `quorate down`.
    pub(super) fn standing(self, session: &'a Session) -> Option<StandingCluster> {
        let objects = match self {
            Self::Standing(taken) => taken.record.owned.objects.clone(),
            Self::New { .. } if session.options.ending == Ending::Stand => Vec::new(),
            _ => return None,
        };
        Some(StandingCluster {
            folder: self.folder(session).clone(),
            objects,
        })
    }

    /// Builds the cluster or connects to it, with the workload of its topology.
    pub(super) async fn acquire(self, testbed: &Testbed, session: &'a Session) -> Result<()> {
        let options = &session.options;
        let is_up = options.ending == Ending::Stand;
        let update = |record| standing::apply(testbed, record, self.folder(session)).boxed_local();
        match self {
            Self::New {
                recipe,
                image,
                provider,
            } => {
                build::build(testbed, recipe.clone(), image.clone())
                    .boxed_local()
                    .await?;
                if is_up {
                    return update(ClusterRecord::new(testbed, options, provider, image)).await;
                }
                workload::install_shared(testbed, &[]).boxed_local().await
            }
            Self::Left(_) => {
                reuse::reuse(testbed).await?;
                workload::prepare_reuse(testbed).boxed_local().await
            }
            Self::Standing(taken) => {
                reuse::reuse(testbed).await?;
                standing::renew_images(testbed, &session.images, taken.folder())
                    .boxed_local()
                    .await?;
                if is_up {
                    update(taken.record.clone().with_command(options)).await?;
                }
                Ok(())
            }
            Self::Attached(attachment) => attach::attach(testbed, attachment).boxed_local().await,
        }
    }

    /// Why the run should build another cluster: one that was left may be unhealthy or changed.
    pub(super) fn rejection(self, testbed: &Testbed, ended: &Result<()>) -> Option<String> {
        match (self, ended) {
            (Self::Left(_), Err(Failure::Failed(reason) | Failure::Broken(reason)))
                if !testbed.was_healthy() =>
            {
                Some(reason.clone())
            }
            _ => None,
        }
    }

    /// Removes the workload of the scenario from a cluster that later runs will use. Returns whether
    /// they can. The faults must have been reverted.
    pub(super) async fn release(
        self,
        testbed: &Testbed,
        ending: Ending,
        ended: &Result<()>,
    ) -> bool {
        let stays = match (self, ending) {
            (Self::Standing(_), _) | (_, Ending::Stand) => true,
            (_, Ending::Leave) => is_as_built(testbed, ended),
            (_, Ending::Remove | Ending::Restore) => false,
        };
        stays && workload::remove_own(testbed).await
    }
}

/// Whether a run that has reverted its faults leaves the cluster as it found it.
fn is_as_built(testbed: &Testbed, ended: &Result<()>) -> bool {
    match testbed.condition.get() {
        ClusterCondition::Blameless => true,
        ClusterCondition::Healthy => {
            !matches!(ended, Err(Failure::Broken(_) | Failure::Interrupted))
        }
        ClusterCondition::Unchecked | ClusterCondition::Changed => ended.is_ok(),
    }
}
