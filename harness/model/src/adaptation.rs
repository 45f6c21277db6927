//! What Quorate did with each setting in the user's own files, such as kubeadm's or a balancer's.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::source::Place;

/// A setting in one of the user's files, and what became of it.
///
/// People share plans and reports, so this never contains a secret. It names machines instead of
/// their addresses, which change when they move to another network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Adaptation {
    /// The path of the file.
    pub file: String,
    /// The line of the setting, from 1.
    pub line: u32,
    /// The setting, with its value unless that is a secret.
    pub setting: String,
    /// What Quorate did with it.
    #[serde(flatten)]
    pub treatment: Treatment,
}

/// What Quorate did with a setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "treatment", rename_all = "kebab-case")]
pub enum Treatment {
    /// The cluster has it as it is written.
    Taken,
    /// The cluster has another value.
    Replaced {
        /// That value in words, such as `the address of the balancer`.
        by: String,
    },
    /// The cluster does not have it.
    LeftOut {
        /// Why not.
        because: String,
    },
}

impl Adaptation {
    /// What became of the setting at this place.
    pub fn new(place: &Place, setting: impl Into<String>, treatment: Treatment) -> Self {
        Self {
            file: place.source.path.display().to_string(),
            line: place.line_number(),
            setting: setting.into(),
            treatment,
        }
    }

    /// The adaptations of each file, which follow each other in the list.
    pub fn by_file(all: &[Self]) -> impl Iterator<Item = (&str, &[Self])> {
        all.chunk_by(|one, next| one.file == next.file)
            .map(|of_file| (of_file[0].file.as_str(), of_file))
    }

    /// A line with the name of each file, and an indented line for each of its settings.
    pub fn lines(all: &[Self]) -> Vec<String> {
        let mut lines = Vec::new();
        for (file, of_file) in Self::by_file(all) {
            lines.push(format!("  {file}"));
            lines.extend(of_file.iter().map(|it| format!("  {:>5}  {it}", it.line)));
        }
        lines
    }

    /// One sentence for each file, which counts its settings.
    pub fn counts(all: &[Self]) -> Vec<String> {
        let sentence = |(file, of_file): (&str, &[Self])| {
            let counts = ["taken", "replaced", "left out"].map(|word| {
                let treated = of_file.iter().filter(|it| it.treatment.word() == word);
                format!("{} {word}", treated.count())
            });
            format!("{file}: {}", counts.join(", "))
        };
        Self::by_file(all).map(sentence).collect()
    }
}

impl Treatment {
    /// A setting was replaced by this.
    pub fn replaced(by: impl Into<String>) -> Self {
        Self::Replaced { by: by.into() }
    }

    /// A setting was left out for this reason.
    pub fn left_out(because: impl Into<String>) -> Self {
        Self::LeftOut {
            because: because.into(),
        }
    }

    fn word(&self) -> &'static str {
        match self {
            Self::Taken => "taken",
            Self::Replaced { .. } => "replaced",
            Self::LeftOut { .. } => "left out",
        }
    }
}

impl fmt::Display for Adaptation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<8}  {}", self.treatment.word(), self.setting)?;
        match &self.treatment {
            Treatment::Taken => Ok(()),
            Treatment::Replaced { by } => write!(f, " (by {by})"),
            Treatment::LeftOut { because } => write!(f, " ({because})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::source::Source;

    #[test]
    fn settings_are_listed_and_counted_by_file() {
        let one = Source::new(Path::new("one.yaml"), "a: 1\nb: 2\n");
        let other = Source::new(Path::new("other.cfg"), "c 3\n");
        let all = [
            Adaptation::new(&one.line(0), "a: 1", Treatment::Taken),
            Adaptation::new(&one.line(1), "b: 2", Treatment::replaced("the masters")),
            Adaptation::new(&other.line(0), "c 3", Treatment::left_out("it sends mail")),
        ];
        assert_eq!(
            Adaptation::lines(&all),
            [
                "  one.yaml",
                "      1  taken     a: 1",
                "      2  replaced  b: 2 (by the masters)",
                "  other.cfg",
                "      1  left out  c 3 (it sends mail)",
            ]
        );
        assert_eq!(
            Adaptation::counts(&all),
            [
                "one.yaml: 1 taken, 1 replaced, 0 left out",
                "other.cfg: 0 taken, 0 replaced, 1 left out",
            ]
        );
    }
}
