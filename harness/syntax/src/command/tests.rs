use std::path::Path;

use quorate_model::MachineName;

use super::*;
use crate::Value;

/// The problems of a command for a machine, each as `LINE:COLUMN MESSAGE`.
fn problems(command: &str) -> Vec<String> {
    let source = Source::new(Path::new("x.yaml"), command);
    let place = Place::new(&source, 0, command.len());
    let scope = Scope {
        machines: [(MachineName("master-1".to_owned()), None)].into(),
        complete: true,
        choices: vec![("victim".to_owned(), place.clone())],
        ..Scope::default()
    };
    let node = Node {
        place,
        value: Value::Scalar(command.to_owned()),
    };
    let mut problems = Problems::default();
    decode(
        &node,
        CommandLocation::OnMachines,
        &["ADDRESS"],
        &scope,
        &mut problems,
    );
    let describe = |problem: &crate::Diagnostic| {
        let (line, column) = problem.position().unwrap();
        format!("{line}:{column} {}", problem.message())
    };
    problems.iter().map(describe).collect()
}

#[test]
fn a_good_command_has_no_problems() {
    for command in [
        "echo $IP_MASTER_1 ${CHOSEN_VICTIM} $CHOSEN $INTERFACE $ADDRESS $HOME $1 $$x $? $@",
        "IP_OLD=1; x+=2; a[0]=3; echo $IP_OLD $x ${a[0]}",
        "for one in $MASTERS; do read -r a b; echo $one $a $b; done",
        "echo ${IP_MASTER4-} ${IP_MASTER5:-none} \\$IP_MASTER6 '$IP_MASTER7' # $IP_MASTER8",
        "echo \"$(jq '$name' <<< \"it's\")\" $'it\\'s $x'",
        "cat <<'END'\n$IP_MASTER4 it's\nEND\necho '$x'",
        "echo $((1 << 2))\necho '$x'",
        ". /etc/os-release; echo $VERSION",
        "ls !(a)",
    ] {
        assert_eq!(problems(command), [""; 0], "{command}");
    }
}

#[test]
fn a_mistake_is_reported_where_it_is() {
    for (command, expected) in [
        ("ping $IP_MASTER4", "1:6 `$IP_MASTER4` does not exist"),
        ("# it's\necho \"'${CHOSEN_X}'\"", "2:8 `$CHOSEN_X` does not"),
        ("echo '$IP_A' $IP_A $IP_A", "1:14 `$IP_A` does not exist"),
        ("cat <<END\nit's $IP_A\nEND", "2:6 `$IP_A` does not exist"),
        ("cat <<'END'\n'\nEND\necho $IP_A", "4:6 `$IP_A` does not"),
        ("ssh -F $SSH_CONFIG", "1:8 `$SSH_CONFIG` does not exist"),
        ("echo ä$TOKEN", "1:7 nothing sets `$TOKEN`"),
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
    let folder = tempfile::tempdir().unwrap();
    let touch = format!("touch {}/ran", folder.path().display());
    problems(&format!(
        "set +n\n{touch}\necho $({touch}) <({touch}) ${{a[`{touch}`]}}"
    ));
    assert!(!folder.path().join("ran").exists());
}
