//! Runs `bundle.sh` with the real apt against a local repository.

use std::fs;

/// Creates a repository with one package, a tree whose sources list it, and stubs for the other
/// build scripts. `apt.conf` has no sources, as on a host without a Debian mirror.
const FIXTURE: &str = r#"
mkdir -p package/DEBIAN repository tools tree/etc/apt/{sources.list.d,trusted.gpg.d}
chmod 755 package/DEBIAN
printf '%s\n' 'Package: example' 'Version: 1' 'Architecture: all' 'Maintainer: nobody' 'Description: none' > package/DEBIAN/control
deb=repository/example.deb
dpkg-deb --build package $deb
{
  cat package/DEBIAN/control
  printf 'Filename: ./example.deb\nSize: %s\nSHA256: %s\n' "$(stat -c %s $deb)" "$(sha256sum $deb | cut -d' ' -f1)"
} > repository/Packages
echo "deb [trusted=yes] copy:$PWD/repository ./" > tree/etc/apt/sources.list
echo example > tools/packages.txt
tar --create --file tree.tar --directory tree .
touch tools/{hand-over.sh,programs.sh,images.sh,install.sh,vm-files.txt} host.sources
# Skip the host's apt hooks.
echo 'Dir::Etc::Parts "/dev/null";' >> apt.conf
mkdir -p lists/partial archives/partial
APT_CONFIG=$PWD/apt.conf bash bundle.sh "$PWD/work" "$PWD/tree.tar" '' '' '' '' '' "$PWD/tools" "$PWD/bundle.tar.gz"
tar --list --file bundle.tar.gz
"#;

#[test]
fn bundle_downloads_packages_on_a_host_without_a_debian_mirror() {
    let temp = tempfile::tempdir().unwrap();
    let directory = temp.path().display().to_string();
    let config = include_str!("../apt.conf")
        .replace("@SOURCES@", &format!("{directory}/host.sources"))
        .replace("@DIRECTORY@", &directory);
    fs::write(temp.path().join("apt.conf"), config).unwrap();
    fs::write(temp.path().join("bundle.sh"), include_str!("bundle.sh")).unwrap();
    let output = duct::cmd!("bash", "-euc", FIXTURE).dir(temp.path()).read();
    let output = output.unwrap();
    assert!(output.contains("./debs/example_1_all.deb"), "{output}");
}
