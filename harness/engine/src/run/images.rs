//! Serves container images to the machines of a run, and to those that a run has kept.

use std::io::ErrorKind;

use super::store::{Folder, StoreError};
use super::testbed::Testbed;
use crate::artifact::images::Images;
use crate::engine::failure::{Failure, Result};
use crate::record::Recorder;
use crate::registry::Registry;

/// The images that a kept cluster has used, in the run's folder.
const USED: &str = "images.json";

/// Serves images to the nodes that the run in `folder` builds or built. Other people's clusters
/// pull their own.
pub(super) fn serve(images: &Images, testbed: &Testbed, folder: &Folder) -> Registry {
    let fleet = &testbed.fleet;
    let nodes = testbed.scenario.topology.nodes();
    let nodes = nodes.filter(|_| fleet.is_built());
    Registry::start(
        images,
        nodes.map(|node| node.name.as_str()),
        fleet.logins(),
        &folder.sockets(),
        &testbed.recorder,
    )
}

/// The cluster is not at fault if Quorate has not given it an image that it asked for.
pub(super) fn blame(ended: Result<()>, problem: Option<String>) -> Result<()> {
    match (ended, problem) {
        (
            Err(Failure::Failed(reason) | Failure::Violated(reason) | Failure::Broken(reason)),
            Some(problem),
        ) => Err(Failure::Broken(format!("{reason}\n{problem}"))),
        (ended, _) => ended,
    }
}

/// Remembers the images of a cluster that is kept.
pub(super) fn save(images: &Images, folder: &Folder) -> Result<(), StoreError> {
    let path = folder.path().join(USED);
    let json = serde_json::json!(images.digests()).to_string();
    std::fs::write(&path, json).map_err(StoreError::file(&path))
}

/// Serves images to the machines that a run has kept. Names stand for the same images as in the
/// run.
pub fn serve_kept(folder: &Folder, recorder: &Recorder) -> Result<Registry, StoreError> {
    let images = Images::new(recorder);
    let path = folder.path().join(USED);
    let used = std::fs::read(&path).and_then(|json| Ok(serde_json::from_slice(&json)?));
    match used {
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        used => images.adopt(used.map_err(StoreError::file(&path))?),
    }
    Ok(Registry::start(
        &images,
        folder.logins(),
        &folder.path().join("ssh"),
        &folder.sockets(),
        recorder,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_lacks_an_image_is_broken_and_never_failed() {
        let problem = || Some("no image".to_owned());
        for failure in [Failure::Failed, Failure::Violated, Failure::Broken] {
            let blamed = blame(Err(failure("no pod".into())), problem());
            assert!(matches!(blamed, Err(Failure::Broken(it)) if it == "no pod\nno image"));
        }
        let failed = blame(Err(Failure::Failed("no pod".into())), None);
        assert!(matches!(failed, Err(Failure::Failed(_))));
        assert!(blame(Ok(()), problem()).is_ok());
    }
}
