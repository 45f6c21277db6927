//! Rejects a test that needs a database driver whose Cargo feature is disabled.

use quorate_engine::scenario::LoadedScenario;
use quorate_model::problem::Problem;
use quorate_observers::client::Driver;
use quorate_syntax::Problems;

/// Returns the scenario unchanged if `drivers` supports all of its database clients.
pub(crate) fn check(
    loaded: LoadedScenario,
    drivers: &[Driver],
) -> Result<LoadedScenario, Problems> {
    let yaml = &loaded.scenario.written;
    let mut problems = Problems::default();
    for spec in &loaded.scenario.clients {
        if let Some(protocol) = spec.kind.protocol()
            && let Err(Problem { message: what, fix }) = protocol.driver(drivers)
        {
            let node = yaml
                .get("clients")
                .and_then(|clients| clients.get(&spec.name));
            problems.error(&node.unwrap_or(yaml).place, what).fix(fix);
        }
    }
    if problems.has_errors() {
        return Err(problems);
    }
    Ok(loaded)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_builder::topology::LoadOptions;
    use quorate_engine::scenario::{LoadedScenario, load_text};
    use quorate_syntax::Rendering;

    use super::check;

    fn redis_scenario() -> LoadedScenario {
        let text = "name: cache\ntopology: single\nclients: { db: { redis: 'redis://master1' } }\nsteps: [hold: 1s]\n";
        let (path, directory) = (Path::new("cache.yaml"), Path::new(""));
        load_text(text, path, directory, &LoadOptions::default()).unwrap()
    }

    #[test]
    fn check_reports_line_and_feature_of_missing_driver() {
        let problems = check(redis_scenario(), &[]).unwrap_err();
        let message = problems.render(Rendering::Plain);
        assert!(message.contains("cache.yaml:3:"), "{message}");
        assert!(message.contains("\"redis\""), "{message}");
    }

    #[test]
    fn check_accepts_driver_only_if_feature_is_enabled() {
        let checked = check(redis_scenario(), quorate_databases::DRIVERS);
        assert_eq!(checked.is_ok(), cfg!(feature = "redis"));
    }
}
