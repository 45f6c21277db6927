//! A private configuration of apt for one Debian release. It uses the mirrors of the host's apt,
//! but keeps its package lists in Quorate's cache, so the host's apt does not change.

use std::path::{Path, PathBuf};

use indexmap::IndexSet;

use super::cache::{Cache, create_directory};
use super::error::{ArtifactError, Result};

/// The Debian release of the machines.
pub(super) const MACHINES: &str = "trixie";
/// The variable that replaces the mirrors of the host.
const MIRROR: &str = "QUORATE_DEBIAN_MIRROR";

/// The private configuration on disk.
#[derive(Debug, Clone)]
pub(super) struct Apt {
    /// The file that `APT_CONFIG` names.
    pub(super) config: PathBuf,
    /// The apt sources for machines, without source packages. Empty if the host has none for this
    /// release.
    pub(super) sources: PathBuf,
}

impl Apt {
    /// Reads the host's sources and writes the private configuration for a Debian release to a
    /// directory in the cache.
    pub(super) fn derive(cache: &Cache, suite: &str) -> Result<Self> {
        let directory = cache.directory("apt").join(suite);
        let sources = match std::env::var(MIRROR) {
            Ok(url) if !url.is_empty() => vec![chosen_source(&url, suite, &directory)?],
            _ => debian_sources(&host_sources(), suite, host_codename().as_deref()),
        };
        write_config(&directory, &sources)
    }
}

/// The source for a mirror of the user's choice. Other distributions lack Debian's keys, so this
/// writes them to `directory`.
fn chosen_source(url: &str, suite: &str, directory: &Path) -> Result<String> {
    if !url
        .parse::<http::Uri>()
        .is_ok_and(|it| it.scheme().is_some())
    {
        return Err(ArtifactError::new(
            format!("{MIRROR} is not a URL"),
            "write the address of the directory with `dists`, such as https://mirror.example.com/debian",
        ));
    }
    create_directory(directory)?;
    let keys = directory.join("debian-keys.asc");
    write(&keys, include_str!("node/files/debian-keys.asc"))?;
    let keys = keys.display();
    Ok(format!(
        "Types: deb\nURIs: {url}\nSuites: {suite}\nComponents: main\nSigned-By: {keys}\n"
    ))
}

/// The mirrors of Debian among the sources of a host, for a release.
fn debian_sources(sources: &[String], suite: &str, codename: Option<&str>) -> Vec<String> {
    let candidates = sources
        .iter()
        .filter_map(|it| for_suite(it, suite, codename));
    let (debian, others): (Vec<_>, Vec<_>) = candidates.partition(|source| {
        let key = field(source, "Signed-By");
        !source.to_ascii_lowercase().contains("signed-by:") || key.contains("debian-archive")
    });
    // Sources with other keys are those of vendors, unless a company signs its own mirror.
    if debian.is_empty() && codename.is_some() {
        others
    } else {
        debian
    }
}

/// The same source for another Debian release. Debian's mirrors have all of them. A source is a
/// paragraph of a `.sources` file.
fn for_suite(source: &str, wanted: &str, codename: Option<&str>) -> Option<String> {
    let is_off = matches!(field(source, "Enabled"), "no" | "false" | "off");
    if is_off
        || !field(source, "Components")
            .split_whitespace()
            .any(|component| component == "main")
    {
        return None;
    }
    let translated = |suite: &str| {
        let (release, pocket) = suite.split_at(suite.find('-').unwrap_or(suite.len()));
        let is_debian = release == wanted || Some(release) == codename;
        (is_debian && matches!(pocket, "" | "-updates" | "-security"))
            .then(|| format!("{wanted}{pocket}"))
    };
    let suites: Vec<String> = field(source, "Suites")
        .split_whitespace()
        .filter_map(translated)
        .collect();
    (!suites.is_empty()).then(|| with_field(source, "Suites", &suites.join(" ")))
}

fn field<'a>(source: &'a str, name: &str) -> &'a str {
    let mut fields = source.lines().filter_map(|line| line.split_once(':'));
    fields
        .find(|(field, _)| field.eq_ignore_ascii_case(name))
        .map_or("", |(_, value)| value.trim())
}

/// Replaces the value of a field.
fn with_field(source: &str, name: &str, value: &str) -> String {
    let lines = source.lines().map(|line| match line.split_once(':') {
        Some((field, _)) if field.eq_ignore_ascii_case(name) => format!("{name}: {value}\n"),
        _ => format!("{line}\n"),
    });
    lines.collect()
}

/// Reads a `.sources` file and joins the lines of each value, except for keys. Comments are allowed
/// between any two lines.
fn parse_deb822(text: &str) -> Vec<String> {
    let mut joined = String::new();
    let mut is_key = false;
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let continues = line.starts_with([' ', '\t']);
        if !continues {
            is_key = line.to_ascii_lowercase().starts_with("signed-by:");
        }
        joined.push(if continues && !is_key { ' ' } else { '\n' });
        joined += line.trim_end();
    }
    joined
        .split("\n\n")
        .map(|source| source.trim_start().to_owned())
        .collect()
}

/// Reads a `.list` file with lines like `deb [option=value ...] URI SUITE COMPONENT...`.
fn parse_list(text: &str) -> Vec<String> {
    text.lines().filter_map(parse_list_line).collect()
}

fn parse_list_line(line: &str) -> Option<String> {
    let (kind, rest) = line
        .split('#')
        .next()?
        .trim()
        .split_once(char::is_whitespace)?;
    let (options, rest) = match rest.trim_start().strip_prefix('[') {
        Some(rest) => rest.split_once(']')?,
        None => ("", rest),
    };
    let mut words = rest.split_whitespace();
    let uri = words.next()?;
    let suite = words.next()?;
    let components = words.collect::<Vec<_>>().join(" ");
    let mut source =
        format!("Types: {kind}\nURIs: {uri}\nSuites: {suite}\nComponents: {components}\n");
    for (option, value) in options
        .split_whitespace()
        .filter_map(|option| option.split_once('='))
    {
        let name = match option {
            "arch" => "Architectures",
            "lang" => "Languages",
            "target" => "Targets",
            "signed-by" => "Signed-By",
            other => other,
        };
        source += &format!("{name}: {}\n", value.replace(',', " "));
    }
    Some(source)
}

fn host_sources() -> Vec<String> {
    let parts = std::fs::read_dir("/etc/apt/sources.list.d")
        .into_iter()
        .flatten()
        .flatten();
    let mut files: Vec<PathBuf> = parts
        .map(|entry| entry.path())
        .chain(["/etc/apt/sources.list".into()])
        .collect();
    files.sort();
    let read = |file: &PathBuf| {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        match file.extension().and_then(|extension| extension.to_str()) {
            Some("list") => parse_list(&text),
            Some("sources") => parse_deb822(&text),
            _ => Vec::new(),
        }
    };
    files.iter().flat_map(read).collect()
}

/// The host's Debian release, if it runs Debian.
fn host_codename() -> Option<String> {
    let text = std::fs::read_to_string("/etc/os-release").ok()?;
    text.lines().find(|line| *line == "ID=debian")?;
    text.lines()
        .find_map(|line| line.strip_prefix("VERSION_CODENAME="))
        .map(str::to_owned)
}

fn write_config(directory: &Path, sources: &[String]) -> Result<Apt> {
    for part in ["lists/partial", "archives/partial"] {
        create_directory(&directory.join(part))?;
    }
    // A host often has one source for binary packages and one for source packages. They become one.
    let sources: IndexSet<String> = sources
        .iter()
        .map(|source| with_field(source, "Types", "deb"))
        .collect();
    let binary = directory.join("tree.sources");
    let config = directory.join("apt.conf");
    write(&binary, &Vec::from_iter(sources).join("\n"))?;
    let quoted = |path: &Path| path.display().to_string();
    let text = include_str!("apt.conf")
        .replace("@SOURCES@", &quoted(&binary))
        .replace("@DIRECTORY@", &quoted(directory));
    write(&config, &text)?;
    Ok(Apt {
        config,
        sources: binary,
    })
}

/// Does not rewrite a correct file: another process may be reading it.
fn write(path: &Path, text: &str) -> Result<()> {
    if std::fs::read_to_string(path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    std::fs::write(path, text).map_err(ArtifactError::file("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEB822: &str = "\
Types: deb
# a comment between fields
URIs: http://mirror.example/debian
Suites: bookworm bookworm-updates
Components: main
Signed-By: /usr/share/keyrings/example.gpg

Enabled: no
Types: deb
URIs: http://off.example/debian
Suites: bookworm
Components: main

Types: deb deb-src
URIs: http://security.example/debian-security
Suites: bookworm-security
Components: main contrib
Signed-By:
 -----BEGIN PGP PUBLIC KEY BLOCK-----
 .
 mQINBFaw
 -----END PGP PUBLIC KEY BLOCK-----

Types: deb
URIs: https://vendor.example/node
Suites: nodistro
Components: main
";

    const LIST: &str = "\
# deb http://commented.example/debian bookworm main
deb [arch=amd64,i386 signed-by=/usr/share/keyrings/example.gpg] http://mirror.example/debian bookworm main # why
deb-src http://mirror.example/debian bookworm-updates main contrib
deb cdrom:[Debian]/ bookworm
nonsense
";

    fn rendered(sources: &[String], codename: Option<&str>) -> String {
        let kept = sources
            .iter()
            .filter_map(|source| for_suite(source, "bookworm", codename));
        kept.collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn disabled_sources_and_other_suites_are_skipped() {
        insta::assert_snapshot!(rendered(&parse_deb822(DEB822), None));
    }

    #[test]
    fn one_line_sources_are_converted_with_their_options() {
        insta::assert_snapshot!(rendered(&parse_list(LIST), None));
    }

    #[test]
    fn sources_for_another_debian_release_are_adapted() {
        let sources = parse_list(
            "deb http://m.example/debian trixie main\ndeb http://m.example/debian sid main",
        );
        assert!(rendered(&sources, Some("trixie")).contains("Suites: bookworm\n"));
        assert!(!rendered(&sources, Some("trixie")).contains("sid"));
        assert_eq!(rendered(&sources, None), "");
    }

    #[test]
    fn machines_get_no_source_packages() {
        let directory = tempfile::tempdir().unwrap();
        let sources = parse_deb822(DEB822);
        let sources: Vec<String> = sources
            .iter()
            .filter_map(|source| for_suite(source, "bookworm", None))
            .collect();
        let apt = write_config(directory.path(), &sources).unwrap();
        let sources = std::fs::read_to_string(&apt.sources).unwrap();
        assert_eq!(sources.matches("Types: deb\n").count(), 2);
        assert!(!sources.contains("deb-src"));
    }

    #[test]
    fn the_source_of_a_vendor_is_no_mirror_of_debian() {
        let sources = parse_list(
            "deb [signed-by=/k.gpg] https://vendor trixie main\ndeb https://mirror trixie main",
        );
        assert_eq!(
            debian_sources(&sources, "trixie", Some("trixie")),
            sources[1..]
        );
        assert!(debian_sources(&sources[..1], "trixie", None).is_empty());
    }
}
