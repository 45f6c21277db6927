//! Downloads HashiCorp's Vagrant package, for distributions whose own is missing or too old.

use std::path::PathBuf;

use quorate_model::record::Recorder;
use tokio_util::sync::CancellationToken;

use super::cache::{Cache, create_directory};
use super::context::BuildContext;
use super::download;
use super::error::Result;
use super::source::upstream_url;

const UPSTREAM: &str = "https://releases.hashicorp.com/vagrant";
/// The Vagrant version to download.
pub(crate) const VERSION: &str = "2.4.9";

/// Returns the base URL of the download.
pub(crate) fn site() -> &'static str {
    upstream_url(UPSTREAM)
}

/// Downloads and verifies the `.deb` package, and returns its path in the cache.
pub(crate) async fn package() -> Result<PathBuf> {
    let cancel = CancellationToken::new();
    let context = BuildContext::new(Cache::of_user()?.create()?, &Recorder::unwritten(), &cancel);
    download_from(site(), &context).await
}

async fn download_from(site: &str, context: &BuildContext) -> Result<PathBuf> {
    let release = format!("{site}/{VERSION}");
    let name = format!("vagrant_{VERSION}-1_{}.deb", download::architecture());
    let sums = format!("vagrant_{VERSION}_SHA256SUMS");
    let sum = download::published_checksum(&release, &sums, &name, context).await?;
    let directory = context.cache.directory("vagrant");
    create_directory(&directory)?;
    let file = directory.join(&name);
    download::fetch(&format!("{release}/{name}"), &file, &sum, context).await?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use quorate_model::sha256;

    use super::*;
    use crate::artifact::download::testing::Site;

    #[tokio::test]
    async fn download_keeps_the_package_only_if_its_checksum_matches() {
        let name = format!("vagrant_{VERSION}-1_{}.deb", download::architecture());
        for (content, is_kept) in [("package", true), ("damaged", false)] {
            let sums = format!("{}  {name}\n", sha256("package"));
            let mut site = Site::default();
            site.files.extend([
                (format!("/{VERSION}/{name}"), content.into()),
                (
                    format!("/{VERSION}/vagrant_{VERSION}_SHA256SUMS"),
                    sums.into(),
                ),
            ]);
            let (url, _site) = site.serve();
            let directory = tempfile::tempdir().unwrap();
            let cancel = CancellationToken::new();
            let context =
                BuildContext::new(Cache::at(directory.path()), &Recorder::unwritten(), &cancel);
            let result = download_from(&url, &context).await;
            assert_eq!(result.is_ok(), is_kept, "{result:?}");
            let kept = directory.path().join("vagrant").read_dir().unwrap();
            assert_eq!(kept.count(), usize::from(is_kept));
        }
    }
}
