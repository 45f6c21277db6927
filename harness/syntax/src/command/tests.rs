use std::path::Path;

use quorate_model::source::Source;

use super::*;
use crate::Value;

/// Decodes a machine command, and returns each diagnostic as `LINE:COLUMN MESSAGE`.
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
fn decode_accepts_valid_commands() {
    for command in [
        "for master in $MASTERS; do ping -c 1 $master; done",
        "cat <<'END'\nit's\nEND",
        "ls !(a)",
    ] {
        assert_eq!(problems(command), [""; 0], "{command}");
    }
}

#[test]
fn decode_reports_position_of_errors() {
    for (command, expected) in [
        ("./missing.sh", "1:1 script `./missing.sh` not found"),
        ("true\n  fi\ntrue", "2:3 invalid Bash syntax"),
        ("if true", "1:1 invalid Bash syntax"),
        ("echo \"a", "1:1 invalid Bash syntax"),
    ] {
        let found = problems(command);
        assert!(
            matches!(&found[..], [only] if only.starts_with(expected)),
            "{command}: {found:?}"
        );
    }
}

#[test]
fn decode_never_executes_command() {
    let directory = tempfile::tempdir().unwrap();
    let touch = format!("touch {}/ran", directory.path().display());
    problems(&format!(
        "set +n\n{touch}\necho $({touch}) <({touch}) ${{a[`{touch}`]}}"
    ));
    assert!(!directory.path().join("ran").exists());
}
