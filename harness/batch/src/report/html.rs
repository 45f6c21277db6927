//! Renders a batch report as a single HTML file without scripts or external resources.

use std::collections::BTreeMap;

use minijinja::{Value, context};

use super::{Report, finding_path};
use quorate_reports::report::html::{STYLE, environment, value};

impl Report {
    /// Renders the report as HTML.
    pub fn html(&self) -> Result<String, minijinja::Error> {
        let mut environment = environment()?;
        environment.add_filter("file", |name: &str| finding_path(name));
        let rows = self.rows.iter();
        let links: BTreeMap<_, _> = rows.map(|row| (&row.run, &row.link)).collect();
        let style = [STYLE, include_str!("batch.css")].concat();
        let variables = context! {
            report => value(self),
            nothing_found => self.nothing_found(),
            links => value(&links),
            style => Value::from_safe_string(style),
        };
        environment.add_template("batch.html", include_str!("batch.html"))?;
        environment.get_template("batch.html")?.render(variables)
    }
}
