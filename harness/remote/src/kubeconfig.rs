//! Reads users' kubeconfigs as kubectl does, where kube-rs differs.

use std::ffi::OsStr;
use std::path::Path;

use kube::Config;
use kube::client::AuthError;
use kube::config::{Kubeconfig, KubeconfigError};
use quorate_model::{UserKubeconfig, source};

/// Reads one file.
pub fn read(path: &Path) -> Result<Kubeconfig, KubeconfigError> {
    // kube joins the file's relative paths to this one, and Quorate's copy of the file is elsewhere.
    let absolute = std::path::absolute(path);
    let absolute = absolute.map_err(|error| KubeconfigError::ReadConfig(error, path.to_owned()))?;
    Kubeconfig::read_from(absolute).map(normalize)
}

/// Returns `config` with the current token from its `tokenFile`, if it has one. kube would send the
/// line break at the end of the file too.
pub(crate) fn with_token_from_file(mut config: Config) -> kube::Result<Config> {
    let user = &mut config.auth_info;
    if let (None, Some(path)) = (&user.token, &user.token_file) {
        let read = || match source::decode(&std::fs::read(path)?)?.trim() {
            "" => Err(std::io::Error::other("the file is empty")),
            token => Ok(token.into()),
        };
        let unreadable = |error| kube::Error::Auth(AuthError::ReadTokenFile(error, path.into()));
        user.token = Some(read().map_err(unreadable)?);
    }
    Ok(config)
}

/// Reads the user's kubeconfig, and makes the selected context its current one.
pub fn select(wanted: &UserKubeconfig) -> Result<Kubeconfig, KubeconfigError> {
    let mut kubeconfig = wanted.path.as_deref().map_or_else(read_default, read)?;
    kubeconfig.current_context = wanted.context.clone().or(kubeconfig.current_context);
    Ok(kubeconfig)
}

/// Reads the files that `KUBECONFIG` lists, or else the default one.
fn read_default() -> Result<Kubeconfig, KubeconfigError> {
    match std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty()) {
        Some(list) => read_list(&list),
        None => Kubeconfig::read().map(normalize),
    }
}

/// Skips the files that do not exist, unless none does.
fn read_list(list: &OsStr) -> Result<Kubeconfig, KubeconfigError> {
    let mut paths: Vec<_> = std::env::split_paths(list)
        .filter(|path| !path.as_os_str().is_empty())
        .collect();
    if paths.iter().any(|path| path.exists()) {
        paths.retain(|path| path.exists());
    }
    paths
        .iter()
        .try_fold(Kubeconfig::default(), |merged, path| {
            merged.merge(read(path)?)
        })
}

fn normalize(mut kubeconfig: Kubeconfig) -> Kubeconfig {
    kubeconfig.current_context.take_if(|name| name.is_empty());
    let clusters = kubeconfig
        .clusters
        .iter_mut()
        .flat_map(|named| &mut named.cluster);
    for server in clusters.flat_map(|cluster| &mut cluster.server) {
        if !server.contains("://") {
            server.insert_str(0, "https://");
        }
    }
    kubeconfig
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_in_a_file_with_a_relative_path_become_absolute() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let text = "users: [{ name: a, user: { client-key: a.key } }]";
        std::io::Write::write_all(&mut file, text.as_bytes()).unwrap();
        let up = "../".repeat(std::env::current_dir().unwrap().components().count());
        let relative = Path::new(&up).join(file.path().strip_prefix("/").unwrap());
        let user = read(&relative).unwrap().auth_infos.remove(0).auth_info;
        assert!(Path::new(&user.unwrap().client_key.unwrap()).is_absolute());
    }

    #[test]
    fn list_skips_missing_files_and_empty_contexts() {
        let directory = tempfile::tempdir().unwrap();
        let paths = ["missing", "user", "cluster"].map(|name| directory.path().join(name));
        std::fs::write(&paths[1], "current-context: ''").unwrap();
        std::fs::write(
            &paths[2],
            "{ current-context: a, clusters: [{ name: a, cluster: { server: 'api.test:6443' } }] }",
        )
        .unwrap();
        let merged = read_list(&std::env::join_paths(&paths).unwrap()).unwrap();
        assert_eq!(merged.current_context.as_deref(), Some("a"));
        let cluster = merged.clusters[0].cluster.as_ref().unwrap();
        assert_eq!(cluster.server.as_deref(), Some("https://api.test:6443"));
        assert!(read_list(paths[0].as_os_str()).is_err());
    }
}
