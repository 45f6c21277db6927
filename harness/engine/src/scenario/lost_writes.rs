//! Makes lost writes fail every scenario, unless the user accepts them.

use quorate_model::gap::{Gap, LOST_WRITES};
use quorate_steps::check::invariant::{DeclaredInvariant, Invariant, Traffic};

use super::Scenario;

/// Adds a `none-lost` invariant for each application, and for the API, that has none.
pub(super) fn forbid(scenario: &mut Scenario) {
    for traffic in undeclared(scenario) {
        if gap(scenario, &traffic).is_open() {
            let clients = scenario.written.get("clients");
            let entry = traffic.application().and_then(|name| clients?.get(name));
            scenario.always.push(DeclaredInvariant {
                invariant: Invariant::WritesNoneLost(traffic),
                line: entry.unwrap_or(&scenario.written).place.line_number(),
                known_failure: None,
                except: Vec::new(),
            });
        }
    }
}

/// Returns a gap for each application whose lost writes the user accepts.
pub(super) fn accepted(scenario: &Scenario) -> Vec<Gap> {
    let gaps = undeclared(scenario)
        .into_iter()
        .map(|traffic| gap(scenario, &traffic));
    gaps.filter(|gap| !gap.is_open()).collect()
}

/// Returns the writes that no `none-lost` invariant covers.
fn undeclared(scenario: &Scenario) -> Vec<Traffic> {
    let mut all = Vec::new();
    for (name, clients) in &scenario.scope.clients {
        all.push(Traffic::Application {
            name: name.clone(),
            label: name.clone(),
            clients: clients.clone(),
        });
    }
    all.push(Traffic::API_WRITES);
    all.retain(|traffic| {
        !scenario.always.iter().any(|always| {
            matches!(&always.invariant, Invariant::WritesNoneLost(declared) if declared.application() == traffic.application())
        })
    });
    all
}

fn gap(scenario: &Scenario, traffic: &Traffic) -> Gap {
    let name = traffic.application();
    scenario.accepted.apply(Gap::new(
        format!("{LOST_WRITES}{}", name.unwrap_or("kubernetes")),
        format!("lost writes to {}", name.unwrap_or("the API")),
        "the scenario allows them",
        "remove the entry from `accept`",
    ))
}
