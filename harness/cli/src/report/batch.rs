//! `quorate report --batch`: shows the report of a batch, or merges the parts of a sharded batch.

use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_batch::{Report, store};
use quorate_model::gap::Accepted;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_reports::report::html::HTML_FILE;

use super::Format;
use crate::Exit;

/// Prints the merged report of the batches in `parts`, and also writes it to `out` if given.
pub(super) fn show(
    parts: &[String],
    format: Format,
    out: Option<&Path>,
    accepted: &Accepted,
) -> Exit {
    let directories: Result<Vec<_>, _> = parts.iter().map(|part| resolve_batch(part)).collect();
    let directories = directories?;
    // Merge first, because a new, empty `out` among the hosts would look like a host without results.
    let results = quorate_batch::merge(&directories, accepted)?;
    let base = out.unwrap_or(Path::new("."));
    let resolved = std::fs::create_dir_all(base).and_then(|()| base.canonicalize());
    let base = resolved.map_err(|error| format!("cannot create {}: {error}", base.display()))?;
    if let Some(note) = results.unmatched_note(accepted) {
        output::say(note);
    }
    let report = Report::of(&results, &base);
    let mut report_directory = match &directories[..] {
        [directory] if store::all().contains(directory) => Some(directory.as_path()),
        _ => None,
    };
    if let Some(out) = out {
        report.write(out)?;
        report_directory = Some(out);
    }
    let text = match format {
        Format::Text => {
            let lines = report.lines(report_directory).join("\n");
            let file = report_directory
                .map(|directory| format!("\n\nreport: {}", directory.join(HTML_FILE).display()));
            lines + &file.unwrap_or_default() + "\n"
        }
        Format::Markdown => results.markdown(Some(report.markdown()))?,
        Format::Json => report.json()?,
        Format::Junit => {
            let mut xml = Vec::new();
            results.junit(&mut xml)?;
            String::from_utf8(xml)?
        }
        Format::Html => report.html()?,
    };
    if matches!(format, Format::Junit | Format::Html) {
        output::print_markup(&text)?;
    } else {
        crate::write_text(&text)?;
    }
    Ok(results.exit_code().into())
}

/// Resolves a directory, a batch ID prefix or `last`. If several batches match, returns the newest.
fn resolve_batch(reference: &str) -> Result<PathBuf, Box<dyn Error>> {
    if Path::new(reference).is_dir() {
        return Ok(reference.into());
    }
    let is_match =
        |directory: &PathBuf| reference == "last" || store::id(directory).starts_with(reference);
    let problem = match reference {
        "last" => "no batches have been run yet".to_owned(),
        _ => format!("`{reference}` is neither a batch ID nor a directory"),
    };
    let fix = "start a batch, for example with `quorate run --suite`, which prints the path of \
               its report";
    let found = store::all().into_iter().rfind(is_match);
    Ok(found.ok_or(Problem::new(problem, fix))?)
}
