//! `quorate report --batch`: shows the page of a batch, or of several parts together.

use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_batch::{Report, store};
use quorate_model::problem::Problem;
use quorate_reports::report::html::HTML_FILE;

use super::Format;
use crate::Exit;

/// Prints the page of these batches, and also writes it into `out`.
pub(super) fn show(parts: &[String], format: Format, out: Option<&Path>) -> Exit {
    let directories: Result<Vec<_>, _> = parts.iter().map(|it| find(it)).collect();
    let directories = directories?;
    let base = out.unwrap_or(Path::new("."));
    let resolved = std::fs::create_dir_all(base).and_then(|()| base.canonicalize());
    let base = resolved.map_err(|error| format!("cannot create {}: {error}", base.display()))?;
    let results = quorate_batch::merge(&directories)?;
    let report = Report::of(&results, &base);
    let mut written = match &directories[..] {
        [directory] if store::all().contains(directory) => Some(directory.as_path()),
        _ => None,
    };
    if let Some(out) = out {
        report.write(out)?;
        written = Some(out);
    }
    crate::print_text(&match format {
        Format::Text => {
            let lines = report.lines(written).join("\n");
            let file = written.map(|it| format!("\n\nreport: {}", it.join(HTML_FILE).display()));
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
    })
}

/// The directory that a word of the command line stands for. Of several batches, it is the newest.
fn find(word: &str) -> Result<PathBuf, Box<dyn Error>> {
    if Path::new(word).is_dir() {
        return Ok(word.into());
    }
    let is_meant = |directory: &PathBuf| word == "last" || store::id(directory).starts_with(word);
    let problem = match word {
        "last" => "there is no batch yet".to_owned(),
        _ => format!("`{word}` is neither a batch nor a directory"),
    };
    let fix = "`quorate run --suite` starts a batch, and ends with the path of its page";
    let found = store::all().into_iter().rfind(is_meant);
    Ok(found.ok_or(Problem::new(problem, fix))?)
}
