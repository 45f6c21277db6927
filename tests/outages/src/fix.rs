//! Applies a fix as Quorate prints it.

use serde_json::Value;

use crate::manifests::{Manifests, Place};
use crate::outage::Outage;

/// Precedes the name of the list into which a fix inserts items.
const LIST: &str = " at the start of the pod's `";
const PLACES: [(&str, Place); 2] = [
    (" in the workload's `spec`", Place::Workload),
    (" in the Service's `spec`", Place::Service),
];

/// The settings that the text of a fix names.
#[derive(Debug, Default, PartialEq)]
pub struct Fix {
    settings: Vec<(Place, Value)>,
    server_options: Vec<String>,
}

impl Fix {
    /// Returns `None` if the text names no setting, and an error if a setting is not a YAML mapping.
    pub fn parse(text: &str) -> Result<Option<Self>, String> {
        let mut fix = Self::default();
        let text = text.replace("Set `", "set `").replace("nsert `", "set `");
        for part in text.split("set `").skip(1) {
            let Some((snippet, rest)) = part.split_once('`') else {
                continue;
            };
            let (place, yaml) = if let Some(list) = rest.strip_prefix(LIST) {
                let name = list.split('`').next().unwrap_or_default();
                (Place::PodList, format!("{name}: [{snippet}]"))
            } else if rest.starts_with(" in each container's `lifecycle`") {
                (Place::Container, format!("lifecycle: {{ {snippet} }}"))
            } else if let Some((_, place)) = PLACES.iter().find(|it| rest.starts_with(it.0)) {
                (*place, snippet.to_owned())
            } else {
                if rest.starts_with(" on each `server` line") {
                    fix.server_options.push(snippet.to_owned());
                }
                continue;
            };
            let mapping = serde_saphyr::from_str(&yaml)
                .map_err(|error| format!("`{yaml}` is not a YAML mapping: {error}"))?;
            fix.settings.push((place, Value::Object(mapping)));
        }
        Ok((fix != Self::default()).then_some(fix))
    }

    /// Merges the settings into the Deployment and the Service `name`. Returns whether they exist.
    pub fn merge_into(&self, manifests: &mut Manifests, name: &str) -> bool {
        let mut settings = self.settings.iter();
        settings.all(|(place, setting)| manifests.set(name, *place, setting))
    }

    /// Returns `None` if the fix is for a workload, and the planted thing is not one.
    pub fn apply(&self, outage: &Outage) -> Option<Outage> {
        let mut fixed = outage.clone();
        fixed
            .scenario
            .server_options
            .extend(self.server_options.clone());
        self.merge_into(&mut fixed.manifests, &outage.answer.planted)
            .then_some(fixed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_merged_into_the_planted_workload() {
        let text = "set `replicas: 7` in the workload's `spec`, and \
                    insert `{key: a}, {key: b}` at the start of the pod's `tolerations`";
        let fix = Fix::parse(text).expect("valid YAML").expect("two settings");
        let own = Fix::parse("insert `{key: own}` at the start of the pod's `tolerations`");
        let own = own.expect("valid YAML").expect("a setting");
        let outage = own.apply(&Outage::new(0)).expect("a workload");
        let fixed = fix.apply(&outage).expect("a workload");
        let list: Value = serde_json::from_str(&fixed.manifests.text()).expect("JSON");
        let items = list["items"].as_array().expect("a list");
        let changed: Vec<_> = items
            .iter()
            .filter(|it| it["spec"]["replicas"] == 7)
            .collect();
        assert_eq!(changed.len(), 1);
        assert_eq!(changed[0]["metadata"]["name"], *fixed.answer.planted);
        let tolerations = &changed[0]["spec"]["template"]["spec"]["tolerations"];
        assert_eq!(tolerations[1]["key"], "b");
        assert_eq!(tolerations[2]["key"], "own");
    }

    #[test]
    fn advice_is_skipped_and_a_broken_snippet_is_an_error() {
        assert_eq!(Fix::parse("set `replicas` higher"), Ok(None));
        assert!(Fix::parse("set `a: [` in the workload's `spec`").is_err());
    }
}
