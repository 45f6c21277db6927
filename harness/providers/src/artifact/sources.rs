//! Parses `--source` and `QUORATE_SOURCE`, which select the sources for each component.

use quorate_model::problem::Problem;

use super::source::SoftwareSource;

const VARIABLE: &str = "QUORATE_SOURCE";

/// The sources for each component, in the order to try them. An empty list selects the defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sources {
    /// The sources of Kubernetes.
    pub kubernetes: Vec<SoftwareSource>,
    /// The sources of etcd.
    pub etcd: Vec<SoftwareSource>,
    /// The sources of containerd.
    pub containerd: Vec<SoftwareSource>,
    /// The sources of CoreDNS.
    pub coredns: Vec<SoftwareSource>,
    /// The sources of crictl. Debian has no crictl package, so `Debian` selects Quorate's shim.
    pub crictl: Vec<SoftwareSource>,
    /// The sources of Calico.
    pub calico: Vec<SoftwareSource>,
}

impl Sources {
    /// Reads `QUORATE_SOURCE`, then applies the `--source` values in `options`, which take
    /// precedence for the components that they name.
    pub fn chosen(options: &[String]) -> Result<Self, Problem> {
        let mut sources = Self::default();
        sources
            .replace(&std::env::var(VARIABLE).unwrap_or_default())
            .map_err(|problem| {
                Problem::new(format!("{VARIABLE}: {}", problem.message), problem.fix)
            })?;
        for option in options {
            sources.replace(option)?;
        }
        Ok(sources)
    }

    /// Converts the sources back to `--source` values.
    pub fn into_options(mut self) -> Vec<String> {
        let mut options = Vec::new();
        for (name, sources) in self.components() {
            if !sources.is_empty() {
                let sources: Vec<_> = sources.iter().map(ToString::to_string).collect();
                options.push(format!("{name}={}", sources.join(",")));
            }
        }
        options
    }

    /// Replaces the sources of each component named in `text`, such as
    /// `kubernetes=cache,upstream,etcd=debian`.
    fn replace(&mut self, text: &str) -> Result<(), Problem> {
        let mut component = "";
        for mut item in text.split_terminator(',') {
            // An `=` after a colon is part of a path or URL.
            if let Some((name, source)) =
                item.split_once('=').filter(|(name, _)| !name.contains(':'))
            {
                (component, item) = (name, source);
                self.component_mut(component)?.clear();
            }
            self.component_mut(component)?.push(item.parse()?);
        }
        Ok(())
    }

    fn component_mut(&mut self, component: &str) -> Result<&mut Vec<SoftwareSource>, Problem> {
        let names = self.components().map(|(name, _)| name).join(", ");
        let found = self
            .components()
            .into_iter()
            .find(|(name, _)| *name == component);
        found.map(|(_, sources)| sources).ok_or_else(|| {
            Problem::new(
                format!("expected `COMPONENT=SOURCE`, where COMPONENT is one of: {names}"),
                "for example, write `kubernetes=upstream`",
            )
        })
    }

    fn components(&mut self) -> [(&'static str, &mut Vec<SoftwareSource>); 6] {
        [
            ("kubernetes", &mut self.kubernetes),
            ("etcd", &mut self.etcd),
            ("containerd", &mut self.containerd),
            ("coredns", &mut self.coredns),
            ("crictl", &mut self.crictl),
            ("calico", &mut self.calico),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replace_changes_only_the_named_components() {
        let mut sources = Sources::default();
        sources
            .replace("kubernetes=cache,directory:/a=b,etcd=debian")
            .unwrap();
        sources.replace("etcd=upstream").unwrap();
        assert_eq!(
            sources.into_options(),
            ["kubernetes=cache,directory:/a=b", "etcd=upstream"]
        );
    }

    #[test]
    fn replace_requires_a_valid_component_and_source() {
        for text in ["upstream", "etc=cache", "etcd=", "etcd=nowhere"] {
            assert!(Sources::default().replace(text).is_err(), "{text}");
        }
    }
}
