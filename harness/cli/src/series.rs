//! `quorate series`: shows the page of a series, or of several parts together.

use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_model::problem::Problem;
use quorate_reports::report::html::PAGE;
use quorate_runner::series;

use crate::Exit;

/// Show the page of a series of runs, or merge several into one
///
/// A series is what one `quorate explore` does, or one `quorate run` with several runs.
#[derive(Debug, clap::Args)]
#[command(after_long_help = "\
Examples:
  quorate series                            # the newest series on this host
  quorate series artifacts/ --out merged    # all series and runs below a folder")]
pub(crate) struct Args {
    /// Series: its id or the beginning of it, `last`, or a folder with series or runs below it
    #[arg(value_name = "SERIES", default_value = "last")]
    parts: Vec<String>,
    /// Print the page in this format
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// Also write it into this folder, as HTML, Markdown and JSON
    #[arg(long, value_name = "FOLDER")]
    out: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// For terminals
    #[default]
    Text,
    /// For the summary page of a CI job
    #[value(alias = "md")]
    Markdown,
    /// For programs; `quorate schema series` describes it
    Json,
    /// For browsers. Links to runs only work in the current folder
    Html,
}

/// The exit code does not depend on the verdicts of the runs.
pub(crate) fn run(args: &Args) -> Exit {
    let folders: Result<Vec<_>, _> = args.parts.iter().map(|it| find(it)).collect();
    let folders = folders?;
    let base = args.out.as_deref().unwrap_or(Path::new("."));
    let resolved = std::fs::create_dir_all(base).and_then(|()| base.canonicalize());
    let base = resolved.map_err(|error| format!("cannot create {}: {error}", base.display()))?;
    let page = quorate_reports::series::merge(&folders, &base)?;
    let mut written = match &folders[..] {
        [folder] if series::all().contains(folder) => Some(folder),
        _ => None,
    };
    if let Some(out) = &args.out {
        page.write(out)?;
        written = Some(out);
    }
    crate::print_text(&match args.format {
        Format::Text => {
            let lines = page.lines(written.map(PathBuf::as_path)).join("\n");
            let file = written.map(|it| format!("\n\nthe page: {}", it.join(PAGE).display()));
            lines + &file.unwrap_or_default() + "\n"
        }
        Format::Markdown => page.markdown(),
        Format::Json => page.json()?,
        Format::Html => page.html()?,
    })
}

/// The folder that a word of the command line stands for. Of several series, it is the newest.
fn find(word: &str) -> Result<PathBuf, Box<dyn Error>> {
    if Path::new(word).is_dir() {
        return Ok(word.into());
    }
    let is_meant = |folder: &PathBuf| {
        let id = folder.file_name().unwrap_or_default().to_string_lossy();
        word == "last" || id.starts_with(word)
    };
    let problem = match word {
        "last" => "there is no series yet".to_owned(),
        _ => format!("`{word}` is neither a series nor a folder"),
    };
    let fix = "`quorate run --suite` starts a series, and ends with the path of its page";
    let found = series::all().into_iter().rfind(is_meant);
    Ok(found.ok_or(Problem::new(problem, fix))?)
}
