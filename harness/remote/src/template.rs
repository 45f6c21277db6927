//! Renders templates. Missing values are errors, and errors have a position.

use minijinja::{Environment, Error, UndefinedBehavior, Value};

/// The limit for instructions and output: a template from a stranger must not run forever or fill
/// the memory. The longest template that fits into a file needs a fifth of this.
const FUEL: u64 = 100_000;

/// Renders a template. The last newline of its text is kept.
pub fn render(template: &str, values: Value) -> Result<String, Error> {
    render_in(Environment::new(), template, values)
}

/// The same with only the filters, tests and functions of this environment.
pub fn render_in(
    mut environment: Environment<'_>,
    template: &str,
    values: Value,
) -> Result<String, Error> {
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    // For exact positions in errors.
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
    fn a_template_that_runs_too_long_is_stopped() {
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
