//! Tests of clients and audits against fake stores that each misbehave in one way.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_model::event::{EventKind, Phase, WritesAudit};
use quorate_model::record::Recorder;
use quorate_model::{MachineName, Unknown};
use quorate_remote::process::Command;
use tempfile::TempDir;
use tokio::time::sleep;

use super::*;

type Numbers = Arc<Mutex<Vec<u64>>>;
/// Maps a written number to whether the store keeps it and to its response. `None` hangs.
type Behavior = fn(u64) -> (bool, Option<Outcome>);

const OK: Option<Outcome> = Some(Outcome::Acknowledged { primary: None });

struct Store {
    numbers: Numbers,
    behavior: Behavior,
}

impl Client for Store {
    async fn write(&mut self, number: u64) -> Outcome {
        let (is_kept, answer) = (self.behavior)(number);
        self.numbers
            .lock()
            .unwrap()
            .extend(is_kept.then_some(number));
        match answer {
            Some(answer) => answer,
            None => std::future::pending().await,
        }
    }

    async fn read(&mut self) -> Result<Vec<u64>, ReadError> {
        Ok(self.numbers.lock().unwrap().clone())
    }
}

fn store(numbers: &Numbers, behavior: Behavior) -> Factory {
    let numbers = Arc::clone(numbers);
    Factory::new(move |_| Store {
        numbers: Arc::clone(&numbers),
        behavior,
    })
}

struct Bench {
    application: Application,
    recorder: Recorder,
    directory: TempDir,
}

impl Bench {
    /// Creates one client per factory, on worker1, worker2 and so on.
    fn new(factories: &[Factory], rate: u32) -> Self {
        Self::with_readers(factories, &[], rate)
    }

    fn with_readers(factories: &[Factory], readers: &[Factory], rate: u32) -> Self {
        let spec = ClientSpec {
            name: "db".to_owned(),
            kind: Kind::Command(String::new(), ".".into()),
            address: None,
            site: None,
            read_address: None,
            from: Vec::new(),
            rate,
            timeout: Duration::from_secs(10),
            password: None,
        };
        let recorder = Recorder::unwritten();
        let writer = |(index, factory): (u32, &Factory)| {
            let node = Some(MachineName::from(format!("worker{index}")));
            let endpoint = Endpoint {
                password: Some("sesame".to_owned()),
                ..Endpoint::default()
            };
            Writer::new(&spec, node, factory.clone(), endpoint, &recorder)
        };
        let writers = (1..).zip(factories).map(writer).collect();
        Self {
            application: Application::new("db", writers, &Arc::new(AtomicU64::new(1)), &recorder)
                .read_by((1..).zip(readers).map(writer).collect()),
            recorder,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    async fn start(&self) -> Result<(), String> {
        let span = self.recorder.span(Phase::BringUp, "start");
        let limit = Duration::from_secs(60);
        let start = self.application.start(self.directory.path(), &span);
        let started = tokio::time::timeout(limit, start).await;
        started.unwrap_or_else(|_| Err(span.overdue(limit)))
    }

    async fn audit(&self) -> Result<WritesAudit, Unknown> {
        self.application.audit(|_| false).await
    }
}

async fn audit_after(
    seconds: u64,
    rate: u32,
    numbers: &Numbers,
    behavior: Behavior,
) -> WritesAudit {
    let bench = Bench::new(&[store(numbers, behavior), store(numbers, behavior)], rate);
    bench.start().await.unwrap();
    sleep(Duration::from_secs(seconds)).await;
    bench.audit().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn audit_finds_one_lost_write_in_ten_thousand() {
    let drops = |number| (number % 10_000 != 0, OK);
    let audit = audit_after(30, 200, &Numbers::default(), drops).await;
    assert!(audit.acknowledged > 11_000, "{audit:?}");
    assert_eq!(audit.lost, 1);
    assert_eq!(audit.examples, ["write 10000"]);
    assert!(
        (24.0..26.0).contains(&audit.losses[0].start.since_start()),
        "{audit:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn audit_ignores_timeouts_and_unknown_outcomes() {
    let hangs = |number| match number % 10 {
        6 => (true, None),
        7 => (false, None),
        8 => (true, Some(Outcome::Unknown(String::new()))),
        9 => (false, Some(Outcome::Refused(String::new()))),
        _ => (true, OK),
    };
    let audit = audit_after(300, 4, &Numbers::default(), hangs).await;
    assert!(audit.acknowledged > 50, "{audit:?}");
    assert_eq!((audit.lost, audit.rejected_present), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn audit_finds_a_refused_write_that_was_stored() {
    let lies = |number| match number {
        20 => (true, Some(Outcome::Refused(String::new()))),
        _ => (true, OK),
    };
    let audit = audit_after(10, 4, &Numbers::default(), lies).await;
    assert_eq!((audit.lost, audit.rejected_present), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn audit_finds_losses_despite_numbers_from_an_earlier_run() {
    let numbers = Arc::new(Mutex::new((1..=1000).collect()));
    let audit = audit_after(10, 4, &numbers, |number| (number % 1000 != 20, OK)).await;
    assert_eq!(audit.examples, ["write 1020"]);
}

#[tokio::test(start_paused = true)]
async fn audit_is_inconclusive_while_an_old_primary_acknowledges() {
    let numbers = Numbers::default();
    let stale = |number| (!(100..300).contains(&number), OK);
    let bench = Bench::new(
        &[store(&numbers, stale), store(&numbers, |_| (true, OK))],
        4,
    );
    bench.start().await.unwrap();
    sleep(Duration::from_secs(20)).await;
    let unknown = bench.audit().await.unwrap_err();
    assert!(unknown.reason.ends_with("worker1"));
    // If the client's node stays disconnected, its losses so far count.
    let without = bench.application.audit(|node| node == "worker1");
    assert!(without.await.unwrap().lost > 0);
    sleep(Duration::from_secs(20)).await;
    let audit = bench.audit().await.unwrap();
    assert!((95..105).contains(&audit.lost), "{audit:?}");
    assert_eq!(audit.losses.len(), 1);
    assert_eq!(audit.losses[0].writes, audit.lost);
}

#[tokio::test(start_paused = true)]
async fn audit_counts_the_last_writes_of_a_stuck_client_as_lost() {
    let ends = |number| (number < 20, if number < 23 { OK } else { None });
    let bench = Bench::new(&[store(&Numbers::default(), ends)], 4);
    bench.start().await.unwrap();
    sleep(Duration::from_secs(10)).await;
    for _ in 0..20 {
        if let Ok(audit) = bench.audit().await {
            return assert_eq!(audit.lost, 3);
        }
    }
    panic!("no audit was conclusive");
}

#[tokio::test(start_paused = true)]
async fn audit_tolerates_twenty_seconds_of_replication_lag() {
    struct Lagging(Numbers);
    impl Client for Lagging {
        async fn write(&mut self, number: u64) -> Outcome {
            let numbers = Arc::clone(&self.0);
            tokio::spawn(async move {
                sleep(Duration::from_secs(20)).await;
                numbers.lock().unwrap().push(number);
            });
            Outcome::Acknowledged { primary: None }
        }

        async fn read(&mut self) -> Result<Vec<u64>, ReadError> {
            Ok(self.0.lock().unwrap().iter().copied().collect())
        }
    }
    let numbers = Numbers::default();
    let bench = Bench::new(&[Factory::new(move |_| Lagging(Arc::clone(&numbers)))], 4);
    bench.start().await.unwrap();
    for _ in 0..6 {
        if let Ok(audit) = bench.audit().await {
            return assert_eq!(audit.lost, 0);
        }
    }
    panic!("no audit was conclusive");
}

#[tokio::test(start_paused = true)]
async fn final_audit_waits_for_a_late_write() {
    let cases: [(Behavior, _); 2] = [
        (|number| (number != 20, OK), 0),
        (
            |number| match number {
                ..20 => (true, OK),
                _ => (false, Some(Outcome::Refused(String::new()))),
            },
            1,
        ),
    ];
    for (behavior, rejected_present) in cases {
        let numbers = Numbers::default();
        let bench = Bench::new(&[store(&numbers, behavior)], 4);
        bench.start().await.unwrap();
        sleep(Duration::from_secs(10)).await;
        tokio::spawn(async move {
            sleep(Duration::from_secs(20)).await;
            numbers.lock().unwrap().push(20);
        });
        let audit = bench.application.final_audit(|_| false).await.unwrap();
        assert_eq!((audit.lost, audit.rejected_present), (0, rejected_present));
    }
}

#[tokio::test(start_paused = true)]
async fn audit_is_inconclusive_if_clients_see_different_data() {
    let apart = [(); 2].map(|()| store(&Numbers::default(), |_| (true, OK)));
    let bench = Bench::new(&apart, 4);
    bench.start().await.unwrap();
    bench.audit().await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn start_fails_if_a_client_cannot_write_or_read_back() {
    let behaviors: [Behavior; 3] = [
        |_| (false, Some(Outcome::Refused("no table".into()))),
        |_| (false, OK),
        |_| panic!("a bug"),
    ];
    let mut errors = Vec::new();
    for behavior in behaviors {
        let bench = Bench::new(&[store(&Numbers::default(), behavior)], 4);
        errors.push(bench.start().await.unwrap_err());
    }
    insta::assert_snapshot!(errors.join("\n"), @"
    timed out after 1m: the client of db on worker1 cannot write: no table
    timed out after 1m: the client of db on worker1 cannot read back its own writes, such as write 1
    the client of db on worker1 crashed: the client panicked
    ");
}

#[tokio::test(start_paused = true)]
async fn writer_logs_every_write_but_samples_events() {
    let bench = Bench::new(&[store(&Numbers::default(), |_| (true, OK))], 200);
    let mut events = bench.recorder.follow();
    bench.start().await.unwrap();
    sleep(Duration::from_secs(10)).await;
    let events = std::iter::from_fn(|| events.try_recv().ok());
    let events = events.filter(|event| matches!(event.kind, EventKind::ClientWrite { .. }));
    assert!((40..60).contains(&events.count()));
    let log = bench.directory.path().join("logs/writes-db-worker1.log");
    assert!(std::fs::read_to_string(log).unwrap().lines().count() > 1900);
}

#[tokio::test(start_paused = true)]
async fn new_clients_keep_starting_while_one_hangs() {
    static CLIENTS: AtomicU64 = AtomicU64::new(0);
    let numbers = Numbers::default();
    // Every other connection leads to a server that does not answer.
    let factory = Factory::new(move |_| Store {
        numbers: Arc::clone(&numbers),
        behavior: match CLIENTS.fetch_add(1, Ordering::Relaxed) {
            started @ 5.. if started % 2 == 0 => |_| (false, None),
            _ => |_| (true, OK),
        },
    });
    let mut bench = Bench::new(&[factory], 4);
    bench.application = bench.application.with_new_clients(true);
    bench.start().await.unwrap();
    sleep(Duration::from_secs(20)).await;
    let started = CLIENTS.load(Ordering::Relaxed);
    // More than if each waited for the previous one, but fewer than one per second.
    assert!((11..18).contains(&started), "{started}");
}

#[tokio::test(start_paused = true)]
async fn writer_omits_loopback_addresses_as_primary_names() {
    fn acknowledged_by(name: &str) -> (bool, Option<Outcome>) {
        let primary = Some(name.to_owned());
        (true, Some(Outcome::Acknowledged { primary }))
    }
    let cases: [(Behavior, _); 2] = [
        (|_| acknowledged_by("db-1"), Some("db-1")),
        (|_| acknowledged_by("127.0.0.1:40001"), None),
    ];
    for (behavior, expected) in cases {
        let bench = Bench::new(&[store(&Numbers::default(), behavior)], 4);
        let mut events = bench.recorder.follow();
        bench.start().await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let mut events = std::iter::from_fn(|| events.try_recv().ok());
        let server = events.find_map(|event| match &event.kind {
            EventKind::ClientWrite { server, .. } => Some(server.clone()),
            _ => None,
        });
        assert_eq!(server.unwrap().as_deref(), expected);
    }
}

/// A client program that runs these shell commands for `write` and `read` requests.
fn program(directory: &TempDir, write: &str, read: &str) -> Factory {
    let script = format!(
        "touch all; while read -r verb n; do if [ $verb = write ]; then {write}; else {read}; fi; \
         done"
    );
    on_host(
        Command::new("bash")
            .args(["-c", &script])
            .dir(directory.path()),
    )
}

#[tokio::test]
async fn program_writes_and_reads_over_the_line_protocol() {
    let directory = tempfile::tempdir().unwrap();
    let write = "echo $n >> all; echo ok one";
    let bench = Bench::new(&[program(&directory, write, "cat all; echo ok")], 50);
    bench.start().await.unwrap();
    let audit = bench.audit().await.unwrap();
    assert!(audit.acknowledged > 0 && audit.lost == 0, "{audit:?}");
}

#[tokio::test]
async fn program_crashes_on_exit_or_protocol_violation() {
    let mut errors = Vec::new();
    for (write, read) in [
        ("echo oops >&2; exit 3", "echo ok"),
        ("exit 0", "echo ok"),
        ("sleep 600 2>&- & echo oops >&2; exit 3", "echo ok"),
        ("printf 'unknown\\nok\\n'", "echo ok"),
        ("echo $PASSWORD", "echo ok"),
        ("echo okay", "echo ok"),
        ("echo ok", "echo ok 1 2"),
        ("echo ok", "echo 1, 2"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let bench = Bench::new(&[program(&directory, write, read)], 4);
        errors.push(bench.start().await.unwrap_err());
    }
    insta::assert_snapshot!(errors.join("\n"));
}

#[tokio::test(start_paused = true)]
async fn audit_finds_duplicates_only_from_this_run() {
    let numbers = Arc::new(Mutex::new(vec![1, 1]));
    let bench = Bench::new(
        &[
            store(&numbers, |_| (true, OK)),
            store(&numbers, |_| (true, OK)),
        ],
        4,
    );
    bench.start().await.unwrap();
    assert_eq!(bench.audit().await.unwrap().repeated, 0);
    numbers.lock().unwrap().extend([3, 3]);
    assert_eq!(bench.audit().await.unwrap().repeated_examples, ["write 3"]);
}

#[tokio::test(start_paused = true)]
async fn reader_reports_only_missing_acknowledged_writes() {
    let clients = [store(&Numbers::default(), |number| match number {
        10 => (false, Some(Outcome::Unknown(String::new()))),
        _ => (number < 20, OK),
    })];
    let bench = Bench::with_readers(&clients, &clients, 4);
    let mut events = bench.recorder.follow();
    bench.start().await.unwrap();
    sleep(Duration::from_secs(15)).await;
    let history =
        quorate_model::history::History::from_events(&Vec::from_iter(std::iter::from_fn(|| {
            events.try_recv().ok()
        })));
    assert!(
        history
            .clients
            .stale_reads()
            .iter()
            .all(|read| read.write == 20)
    );
    assert!(
        (9.5..11.0).contains(
            &history
                .clients
                .stale_reads()
                .last()
                .unwrap()
                .age()
                .as_secs_f64()
        )
    );
}

#[tokio::test(start_paused = true)]
async fn start_fails_if_a_reader_uses_another_store() {
    let [written, other] = [(); 2].map(|()| store(&Numbers::default(), |_| (true, OK)));
    let error = Bench::with_readers(&[written], &[other], 4)
        .start()
        .await
        .unwrap_err();
    insta::assert_snapshot!(error, @"timed out after 1m: the client of db on worker1 cannot read back its own writes, such as write 1");
}

#[tokio::test(start_paused = true)]
async fn audit_is_inconclusive_after_a_client_crash() {
    let crashes = |number| {
        assert!(number < 20);
        (true, OK)
    };
    let bench = Bench::new(&[store(&Numbers::default(), crashes)], 4);
    bench.start().await.unwrap();
    sleep(Duration::from_secs(10)).await;
    assert!(bench.audit().await.unwrap_err().reason.contains("crashed"));
}
