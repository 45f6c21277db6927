//! `quorate scenarios`: lists the built-in scenarios, or prints one of them.

use std::io::Write;
use std::process::ExitCode;

use quorate_engine::scenario::{SCENARIOS, ShippedScenario};
use quorate_model::output;
use quorate_syntax::Problems;

use crate::Exit;

/// List the built-in scenarios, or print one
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Print this scenario's YAML, for example as a starting point for your own
    #[arg(value_name = "NAME")]
    name: Option<String>,
}

pub(crate) fn run(args: &Args) -> Exit {
    let Some(name) = &args.name else {
        return list();
    };
    let mut problems = Problems::default();
    match ShippedScenario::named(name, &mut problems) {
        Some(scenario) => crate::print_text(scenario.text()),
        None => Err(problems.into()),
    }
}

fn list() -> Exit {
    let mut out = output::stdout();
    for (title, scenarios) in &SCENARIOS {
        writeln!(out, "{title}")?;
        for ShippedScenario {
            name,
            question,
            minutes,
            in_suite,
            ..
        } in *scenarios
        {
            let mark = if *in_suite { '*' } else { ' ' };
            writeln!(out, "{mark} {name:<22}  {minutes} min  {question}")?;
        }
        writeln!(out)?;
    }
    write!(
        out,
        "\
quorate run NAME                    run a scenario
quorate run --suite                 run all scenarios marked with *
quorate scenarios NAME > FILE.yaml  copy a scenario to customize it
"
    )?;
    Ok(ExitCode::SUCCESS)
}
