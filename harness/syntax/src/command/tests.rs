use std::path::Path;

use quorate_model::source::Source;

use super::*;
use crate::Value;

/// The problems of a command for a machine, each as `LINE:COLUMN MESSAGE`.
fn problems(command: &str) -> Vec<String> {
    let source = Source::new(Path::new("x.yaml"), command);
    let place = Place::new(&source, 0, command.len());
    let node = Node {
        place,
        value: Value::Scalar(command.to_owned()),
    };
    let mut problems = Problems::default();
    decode(&node, CommandLocation::OnMachines, &mut problems);
    let describe = |problem: &crate::Diagnostic| {
        let (line, column) = problem.position().unwrap();
        format!("{line}:{column} {}", problem.message())
    };
    problems.iter().map(describe).collect()
}

#[test]
fn a_good_command_has_no_problems() {
    for command in [
        "for master in $MASTERS; do ping -c 1 $master; done",
        "cat <<'END'\nit's\nEND",
        "ls !(a)",
    ] {
        assert_eq!(problems(command), [""; 0], "{command}");
    }
}

#[test]
fn a_mistake_is_reported_where_it_is() {
    for (command, expected) in [
        ("./missing.sh", "1:1 there is no file `./missing.sh`"),
        ("true\n  fi\ntrue", "2:3 Bash cannot read this command"),
        ("if true", "1:1 Bash cannot read this command"),
        ("echo \"a", "1:1 Bash cannot read this command"),
    ] {
        let found = problems(command);
        assert!(
            matches!(&found[..], [only] if only.starts_with(expected)),
            "{command}: {found:?}"
        );
    }
}

#[test]
fn nothing_of_a_command_runs() {
    let directory = tempfile::tempdir().unwrap();
    let touch = format!("touch {}/ran", directory.path().display());
    problems(&format!(
        "set +n\n{touch}\necho $({touch}) <({touch}) ${{a[`{touch}`]}}"
    ));
    assert!(!directory.path().join("ran").exists());
}
