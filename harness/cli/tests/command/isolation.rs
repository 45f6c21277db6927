//! Checks that nextest hides the host from the tests that need no machines.

use quorate_model::paths;

#[test]
fn tests_see_neither_the_routes_nor_the_runs_of_the_host() {
    // Only nextest uses `tests/isolated/run`.
    if std::env::var_os("NEXTEST").is_none() {
        return;
    }
    let routes = duct::cmd!("ip", "-json", "route", "show", "table", "all");
    assert_eq!(routes.read().unwrap(), "[]");
    assert!(!paths::state().exists() && !paths::cache().exists());
    assert_eq!(std::env::var_os("QUORATE_PROVIDER"), None);
}
