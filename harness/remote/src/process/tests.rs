use std::sync::Mutex;
use std::time::Instant;

use super::*;

fn sh(script: &str) -> Command {
    Command::new("sh").args(["-c", script])
}

fn run(command: &Command) -> Result<Output, ProcessError> {
    command.run(&CancellationToken::new())
}

/// Whether a process ends soon. A zombie counts as ended.
fn ends(pid: &str) -> bool {
    let asked = Instant::now();
    while asked.elapsed() < GRACE {
        let status = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        if status
            .rsplit_once(") ")
            .is_none_or(|(_, rest)| rest.starts_with(['Z', 'X']))
        {
            return true;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    false
}

#[test]
fn a_successful_program_returns_its_output() {
    let output = run(&sh("echo out; echo err >&2")).unwrap();
    assert_eq!(
        (output.stdout.as_str(), output.stderr.as_str()),
        ("out\n", "err\n")
    );
    assert_eq!(run(&Command::new("cat").stdin("in")).unwrap().stdout, "in");
}

#[test]
fn arguments_directory_and_environment_reach_the_program_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path().canonicalize().unwrap();
    let command = sh(r#"printf '%s|%s|%s' "$1" "$NAME" "$PWD""#)
        .args(["sh", "a 'b' $c"])
        .env("NAME", "x y");
    let output = run(&command.dir(&directory)).unwrap();
    assert_eq!(
        output.stdout,
        format!("a 'b' $c|x y|{}", directory.display())
    );
}

#[test]
fn a_missing_program_is_reported_as_missing() {
    for name in ["no-such-program", "/no/such/program"] {
        let error = run(&Command::new(name)).unwrap_err();
        let expected = |source: &std::io::Error| source.kind() == std::io::ErrorKind::NotFound;
        assert!(
            matches!(&error, ProcessError::Start { program, source } if program == name && expected(source))
        );
    }
}

#[test]
fn a_failure_shows_the_status_the_last_lines_and_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("deep/down.log");
    let error = run(&sh("seq 30; echo; echo reason >&2; exit 7")
        .log(&log)
        .label("counting"))
    .unwrap_err();
    let ProcessError::Status { status, tail, .. } = &error else {
        panic!("{error:?}")
    };
    assert_eq!(status.code(), Some(7));
    assert_eq!(
        (tail.len(), tail[0].as_str(), tail[TAIL - 1].as_str()),
        (TAIL, "20", "reason")
    );
    let text = error.to_string();
    assert!(
        text.starts_with("`counting` failed (exit status: 7):\n    20\n"),
        "{text}"
    );
    assert!(
        text.ends_with(&format!("(full output: {})", log.display())),
        "{text}"
    );
    assert_eq!(std::fs::read_to_string(log).unwrap().lines().count(), 32);
}

#[test]
fn a_signal_is_reported() {
    assert!(
        run(&sh("kill -KILL $$"))
            .unwrap_err()
            .to_string()
            .contains("signal: 9")
    );
}

#[test]
fn a_deadline_stops_a_program() {
    let started = Instant::now();
    let error =
        run(&sh("echo begun; exec sleep 1000").deadline(Duration::from_millis(500))).unwrap_err();
    assert!(matches!(error, ProcessError::Deadline { .. }), "{error:?}");
    assert!(started.elapsed() < GRACE, "SIGTERM is enough");
}

#[test]
fn a_program_that_ignores_sigterm_is_killed() {
    let cancel = CancellationToken::new();
    let stop = cancel.clone();
    let command =
        sh("trap '' TERM; echo begun; while :; do sleep 0.1; done").on_line(move |_| stop.cancel());
    let started = Instant::now();
    assert!(command.run(&cancel).unwrap_err().is_cancelled());
    assert!(started.elapsed() >= GRACE);
}

#[test]
fn cancelling_stops_grandchildren_too() {
    let cancel = CancellationToken::new();
    let seen = Arc::new(Mutex::new(String::new()));
    let stop = cancel.clone();
    let pid = Arc::clone(&seen);
    let command = sh("sh -c 'echo $$; exec sleep 1000' & wait").on_line(move |line| {
        line.clone_into(&mut pid.lock().unwrap());
        stop.cancel();
    });
    assert!(command.run(&cancel).unwrap_err().is_cancelled());
    let pid = seen.lock().unwrap().clone();
    assert!(pid.parse::<u32>().is_ok(), "{pid}");
    assert!(ends(&pid), "the grandchild {pid} is still running");
}

#[tokio::test]
async fn a_program_ends_when_nobody_waits_for_it_any_more() {
    let (send, pid) = std::sync::mpsc::channel();
    let command =
        sh("echo $$; exec sleep 1000").on_line(move |line| send.send(line.to_owned()).unwrap());
    let cancel = CancellationToken::new();
    let run = command.run_async(&cancel);
    assert!(
        tokio::time::timeout(Duration::from_secs(2), run)
            .await
            .is_err()
    );
    assert!(ends(&pid.recv().unwrap()));
}

/// Starts a script, and drops its future once it has printed a line. Returns that line.
async fn abandon(script: &str) -> String {
    let (send, mut lines) = tokio::sync::mpsc::unbounded_channel();
    let command = sh(script).on_line(move |line| drop(send.send(line.to_owned())));
    tokio::select! {
        ended = command.output() => panic!("{ended:?}"),
        line = lines.recv() => line.unwrap(),
    }
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
}

#[tokio::test]
async fn an_abandoned_program_that_ignores_sigterm_is_killed_and_reaped() {
    let pid = abandon("trap '' TERM; echo $$; exec sleep 1000").await;
    let abandoned = Instant::now();
    while Path::new("/proc").join(&pid).exists() {
        assert!(abandoned.elapsed() < GRACE * 3, "{pid} is still there");
        sleep(Duration::from_millis(100)).await;
    }
    assert!(abandoned.elapsed() >= GRACE);
}

#[test]
fn a_program_may_clean_up_when_its_runtime_ends() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("cleaned");
    let script = format!(
        "trap 'sleep 0.5; echo once >> {}; exit' TERM; echo begun; sleep 1000 & wait",
        file.display()
    );
    runtime().block_on(abandon(&script));
    assert_eq!(std::fs::read_to_string(file).unwrap(), "once\n");
}

#[test]
fn grandchildren_that_ignore_sigterm_do_not_outlive_the_runtime() {
    let script = r#"sh -c 'trap "" TERM; echo $$; exec sleep 1000' & wait"#;
    let pid = runtime().block_on(abandon(script));
    assert!(ends(&pid), "the grandchild {pid} is still running");
}

#[test]
fn several_runtimes_run_programs_at_once_and_in_turn() {
    let run_many = || {
        for number in 0..20 {
            let output = runtime().block_on(sh(&format!("echo {number}")).output());
            assert_eq!(output.unwrap().stdout, format!("{number}\n"));
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(run_many);
        }
    });
}

#[tokio::test]
async fn a_program_goes_on_while_its_future_is_not_polled() {
    let (send, mut lines) = tokio::sync::mpsc::unbounded_channel();
    let command = sh("seq 100000").on_line(move |line| send.send(line.to_owned()).unwrap());
    let mut run = pin!(command.deadline(Duration::MAX).output());
    assert!(futures::poll!(&mut run).is_pending());
    while lines.recv().await.unwrap() != "100000" {}
    assert_eq!(run.await.unwrap().stdout.lines().count(), 100_000);
}

#[test]
fn a_deadline_stops_a_program_that_never_stops_printing() {
    let error = run(&sh("exec yes").deadline(Duration::from_millis(200))).unwrap_err();
    assert!(matches!(error, ProcessError::Deadline { .. }), "{error:?}");
}

#[test]
fn a_deadline_stops_a_program_that_has_closed_its_output() {
    let command = sh("printf begun; exec sleep 1000 >&- 2>&-").deadline(Duration::from_secs(1));
    let error = run(&command).unwrap_err();
    assert!(matches!(error, ProcessError::Deadline { .. }), "{error:?}");
    assert_eq!(error.tail(), ["begun"]);
}

#[test]
fn an_incomplete_last_line_is_passed_on() {
    let (send, lines) = std::sync::mpsc::channel();
    let command = sh("printf 'one\\ntwo'; setsid sleep 20 &").kill_leftovers();
    run(&command.on_line(move |line| send.send(line.to_owned()).unwrap())).unwrap();
    assert_eq!(Vec::from_iter(lines), ["one", "two"]);
}

#[test]
fn a_program_that_starts_after_cancellation_is_stopped_at_once() {
    let cancel = CancellationToken::new();
    cancel.cancel();
    let started = Instant::now();
    assert!(
        sh("exec sleep 1000")
            .run(&cancel)
            .unwrap_err()
            .is_cancelled()
    );
    assert!(started.elapsed() < GRACE);
}

#[test]
fn a_deadline_stops_background_processes_that_hold_the_output_open() {
    for streamed in [true, false] {
        let command = sh("sleep 1000 & echo $!").deadline(Duration::from_secs(5));
        let command = if streamed {
            command.on_line(|_| {})
        } else {
            command
        };
        let error = run(&command).unwrap_err();
        assert!(matches!(error, ProcessError::Deadline { .. }), "{error:?}");
        assert!(ends(&error.tail()[0]), "streamed: {streamed}");
    }
}

#[test]
fn a_deadline_does_not_wait_for_a_daemon_that_holds_the_output_open() {
    for streamed in [true, false] {
        let command = sh("setsid sleep 20 & echo begun").deadline(Duration::from_secs(1));
        let command = if streamed {
            command.on_line(|_| {})
        } else {
            command
        };
        let started = Instant::now();
        let error = run(&command).unwrap_err();
        assert!(matches!(error, ProcessError::Deadline { .. }), "{error:?}");
        assert_eq!(error.tail(), ["begun"]);
        assert!(
            started.elapsed() < Duration::from_secs(10),
            "streamed: {streamed}, {:?}",
            started.elapsed()
        );
    }
}

#[test]
fn a_process_id_is_not_reused_while_signals_may_be_sent_to_it() {
    let (send, pid) = std::sync::mpsc::channel();
    let command = sh("echo $$; setsid sleep 20 &").deadline(Duration::from_secs(3));
    let command = command.on_line(move |line| send.send(line.to_owned()).unwrap());
    let running = std::thread::spawn(move || run(&command));
    let pid = pid.recv().unwrap();
    assert!(ends(&pid));
    assert!(
        Path::new("/proc").join(&pid).exists(),
        "{pid} was reaped too early"
    );
    assert!(matches!(
        running.join().unwrap(),
        Err(ProcessError::Deadline { .. })
    ));
    assert!(
        !Path::new("/proc").join(&pid).exists(),
        "{pid} was never reaped"
    );
}

#[test]
fn leftovers_are_killed() {
    let left = Arc::new(Mutex::new(String::new()));
    let pid = Arc::clone(&left);
    let command = sh("sleep 1000 & echo $!")
        .deadline(Duration::from_secs(60))
        .kill_leftovers();
    run(&command.on_line(move |line| line.clone_into(&mut pid.lock().unwrap()))).unwrap();
    assert!(ends(&left.lock().unwrap()));
}

#[test]
fn a_program_does_not_wait_for_a_daemon_that_it_leaves_behind() {
    let started = Instant::now();
    let output = run(&sh("setsid sleep 20 & echo done").kill_leftovers()).unwrap();
    assert_eq!(output.stdout, "done\n");
    assert!(
        started.elapsed() < Duration::from_secs(10),
        "{:?}",
        started.elapsed()
    );
}

#[test]
fn standard_output_is_written_to_a_file_byte_for_byte() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("bytes");
    run(&sh(r"printf '\000\377\n'; echo noise >&2").stdout_to(&file)).unwrap();
    assert_eq!(std::fs::read(file).unwrap(), [0, 255, b'\n']);
}

#[test]
fn errors_of_vagrant_leave_out_the_standard_output_of_the_failed_tool() {
    let script = "echo; echo 'Command: [\"docker\"]'; echo 'Stderr: no such network'; echo 'see the log'; \
                  echo 'Stdout: ['; for line in $(seq 40); do echo \"$line\"; done; exit 1";
    let error = run(&sh(script)).unwrap_err();
    assert_eq!(
        error.tail(),
        [
            "Command: [\"docker\"]",
            "Stderr: no such network",
            "see the log"
        ]
    );
}
