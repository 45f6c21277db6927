//! The supported releases of Kubernetes, and the versions that users can ask for.

use std::fmt;
use std::str::FromStr;

use semver::Version;

use crate::problem::Problem;

/// A minor release of Kubernetes, and what it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    /// Its number: 34 for Kubernetes 1.34.
    pub minor: u64,
    /// The oldest etcd that works.
    pub etcd: &'static str,
    /// The oldest containerd that works.
    pub containerd: &'static str,
    /// Whether conda-forge has it.
    pub conda_forge: bool,
}

/// The supported releases, oldest first. Each says what changed since the one before. To support a
/// new one, add it here, test it, and record the result in docs/reference/support.md.
pub static RELEASES: [Release; 8] = [V31, V32, V33, V34, V35, V36, V37, V38];

/// The newest release that was tested successfully: see docs/reference/support.md.
pub(crate) const LATEST_TESTED: u64 = 37;

const V31: Release = Release {
    minor: 31,
    // It has the paths `/livez` and `/readyz`: <https://github.com/kubernetes/kubernetes/pull/124465>.
    etcd: "3.5.11",
    containerd: "1.6.0",
    conda_forge: true,
};
const V32: Release = Release { minor: 32, ..V31 };
const V33: Release = Release { minor: 33, ..V32 };
const V34: Release = Release { minor: 34, ..V33 };
const V35: Release = Release {
    minor: 35,
    conda_forge: false,
    ..V34
};
const V36: Release = Release {
    minor: 36,
    // It has the option `--feature-gates`: <https://github.com/kubernetes/kubernetes/pull/135701>.
    etcd: "3.6.0",
    ..V35
};
const V37: Release = Release { minor: 37, ..V36 };
const V38: Release = Release {
    minor: 38,
    containerd: "2.0.0",
    ..V37
};

impl Release {
    /// The release that a version belongs to, if it is supported.
    pub fn of(version: &Version) -> Option<&'static Self> {
        RELEASES
            .iter()
            .find(|release| (1, release.minor) == (version.major, version.minor))
    }

    /// The release that can be upgraded to this one, if it is supported.
    pub fn before(&self) -> Option<&'static Self> {
        RELEASES
            .iter()
            .find(|release| release.minor + 1 == self.minor)
    }

    /// The newest proven release for which a condition holds.
    pub fn newest(condition: impl Fn(&Self) -> bool) -> &'static Self {
        let mut proven = RELEASES
            .iter()
            .rev()
            .filter(|release| release.minor <= LATEST_TESTED);
        proven
            .find(|release| condition(release))
            .unwrap_or(&RELEASES[0])
    }

    /// The problem with a version that Quorate does not support.
    pub fn unsupported(version: impl fmt::Display) -> Problem {
        let [oldest, .., newest] = &RELEASES;
        let fix = format!("use Kubernetes {oldest} to {newest}");
        Problem {
            what: format!("Quorate does not support Kubernetes {version}"),
            fix,
        }
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1.{}", self.minor)
    }
}

/// A version of Kubernetes that a user asks for: an exact one, such as `1.34.3`, or the newest
/// patch release of `1.34`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KubernetesVersion {
    /// The minor release that it belongs to.
    pub release: &'static Release,
    /// The exact version, if the user named one.
    pub exact: Option<Version>,
}

impl KubernetesVersion {
    /// The version that this one is upgraded to: the wanted one if kubeadm allows that, by default
    /// the next minor release.
    pub fn upgrade(&self, wanted: Option<&Self>) -> Result<Self, Problem> {
        let next = format!("1.{}", self.release.minor + 1);
        let Some(to) = wanted else {
            return next.parse();
        };
        let is_patch = to.release == self.release && self.exact.is_some() && self.exact < to.exact;
        if is_patch || to.release.before() == Some(self.release) {
            return Ok(to.clone());
        }
        let fix = format!(
            "upgrade to {next}, or name two patch releases, such as {0}.1 and {0}.2",
            self.release
        );
        Err(Problem {
            what: format!("cannot upgrade Kubernetes from {self} to {to}"),
            fix,
        })
    }

    /// Whether this version is what the user asked for.
    pub fn accepts(&self, version: &Version) -> bool {
        match &self.exact {
            Some(exact) => exact == version,
            None => Release::of(version) == Some(self.release) && version.pre.is_empty(),
        }
    }
}

impl FromStr for KubernetesVersion {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let exact = Version::parse(text).ok();
        let version = exact.clone().or_else(|| {
            Version::parse(&format!("{text}.0"))
                .ok()
                .filter(|it| it.pre.is_empty())
        });
        let Some(version) = version.filter(|version| version.build.is_empty()) else {
            let newest = Release::newest(|_| true);
            let fix = format!("write it like {newest}.2, or {newest} for its newest patch release");
            return Err(Problem {
                what: format!("`{text}` is not a version of Kubernetes"),
                fix,
            });
        };
        let release = Release::of(&version).ok_or_else(|| Release::unsupported(text))?;
        Ok(Self { release, exact })
    }
}

impl From<Version> for KubernetesVersion {
    /// Other versions than the supported ones must be refused first.
    fn from(version: Version) -> Self {
        let release = Release::of(&version).expect("the version is supported");
        Self {
            release,
            exact: Some(version),
        }
    }
}

impl fmt::Display for KubernetesVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.exact {
            Some(version) => version.fmt(f),
            None => self.release.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_minor_version_accepts_its_patch_releases() {
        for (wanted, offered, accepted) in [
            ("1.31", "1.31.2", true),
            ("v1.31", "1.31.15", true),
            ("1.34", "1.33.4", false),
            ("v1.31.2", "1.31.2", true),
            ("1.31.2", "1.31.20", false),
            ("1.32", "1.32.0-rc.1", false),
            ("1.32.0-rc.1", "1.32.0-rc.1", true),
        ] {
            let wanted: KubernetesVersion = wanted.parse().unwrap();
            assert_eq!(
                wanted.accepts(&offered.parse().unwrap()),
                accepted,
                "{wanted} and {offered}"
            );
        }
    }

    #[test]
    fn other_versions_are_refused_with_a_fix() {
        let refusal = |text: &str| text.parse::<KubernetesVersion>().unwrap_err();
        for text in [
            "",
            "v",
            "1",
            "latest",
            "1.x",
            "1.31.2.1",
            "1.31.-2",
            "1.31.2-",
            "1.31.2-../..",
            "1.2/../..",
            "1.31-rc.1",
        ] {
            assert!(refusal(text).what.contains("is not a version"), "{text:?}");
        }
        for text in ["1.14.10", "1.29", "1.99", "2.1", "0.20.2"] {
            assert_eq!(refusal(text), Release::unsupported(text));
        }
        assert_eq!(refusal("1.25").fix, "use Kubernetes 1.31 to 1.38");
    }

    #[test]
    fn releases_are_in_order() {
        assert!(RELEASES.is_sorted_by_key(|release| release.minor));
    }
}
