//! Renders MiniJinja templates strictly: undefined values are errors, and errors have a position.

use minijinja::{Environment, Error, UndefinedBehavior, Value};

/// The execution budget, which keeps an untrusted template from running forever or exhausting
/// memory. The longest template within the file size limit needs a fifth of this.
const FUEL: u64 = 100_000;

/// Renders a template. The output ends with a newline.
pub fn render(template: &str, values: Value) -> Result<String, Error> {
    render_in(Environment::new(), template, values)
}

/// Like [`render`], but with only the filters, tests and functions defined in `environment`.
pub fn render_in(
    mut environment: Environment<'_>,
    template: &str,
    values: Value,
) -> Result<String, Error> {
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    // Debug mode adds exact positions to errors.
    environment.set_debug(true);
    environment.set_fuel(Some(FUEL));
    environment
        .render_str(template, values)
        .map(|text| text + "\n")
}

#[cfg(test)]
mod tests {
    use minijinja::{ErrorKind, context};

    use super::*;

    #[test]
    fn render_stops_runaway_templates() {
        let longest = "a".repeat(1 << 20);
        let loops = "{% for a in range(9999) %}{% for b in range(9999) %}{% endfor %}{% endfor %}";
        let grows = format!(
            "{{% set x = 'x' * 99999 %}}{}",
            "{% set x = x ~ x %}".repeat(30)
        );
        for (template, refused) in [
            (longest.as_str(), None),
            (loops, Some(ErrorKind::OutOfFuel)),
            (&grows, Some(ErrorKind::OutOfFuel)),
        ] {
            assert_eq!(
                render(template, context! {})
                    .err()
                    .map(|error| error.kind()),
                refused
            );
        }
    }
}
