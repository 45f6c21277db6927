//! Records the host's CPU and I/O pressure, so that an overloaded host can be detected. See
//! <https://docs.kernel.org/accounting/psi.html>.

use std::time::{Duration, Instant};

use quorate_model::event::{EventKind, PRESSURE_INTERVAL};

use super::ObserverContext;

/// The cumulative time since boot during which at least one task was stalled.
struct StallTimes {
    at: Instant,
    cpu: Duration,
    io: Duration,
}

impl StallTimes {
    fn now() -> Option<Self> {
        Some(Self {
            at: Instant::now(),
            cpu: read_total_stall_time(&std::fs::read_to_string("/proc/pressure/cpu").ok()?)?,
            io: read_total_stall_time(&std::fs::read_to_string("/proc/pressure/io").ok()?)?,
        })
    }

    fn pressure_since(&self, before: &Self) -> EventKind {
        let elapsed = self.at - before.at;
        let [cpu, io] = [
            self.cpu.saturating_sub(before.cpu),
            self.io.saturating_sub(before.io),
        ]
        .map(|waited| {
            (100.0 * waited.div_duration_f64(elapsed))
                .round()
                .min(100.0) as u8
        });
        EventKind::Pressure { cpu, io }
    }
}

/// Records the pressure until canceled.
pub(super) async fn record(context: ObserverContext) {
    let mut before = None;
    while let Some(now) = StallTimes::now() {
        if let Some(before) = &before {
            context.recorder.record(now.pressure_since(before));
        }
        before = Some(now);
        let pause = tokio::time::sleep(PRESSURE_INTERVAL);
        if context.cancel.run_until_cancelled(pause).await.is_none() {
            return;
        }
    }
    context
        .recorder
        .notice("this kernel has no /proc/pressure, so Quorate cannot detect an overloaded host");
}

fn read_total_stall_time(file: &str) -> Option<Duration> {
    let line = file.lines().find(|line| line.starts_with("some "))?;
    let (_, microseconds) = line.split_once("total=")?;
    microseconds.parse().ok().map(Duration::from_micros)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_reads_the_some_line() {
        let file = "some avg10=1.00 total=2000000\nfull avg10=0.00 total=7\n";
        assert_eq!(read_total_stall_time(file), Some(Duration::from_secs(2)));
        assert_eq!(read_total_stall_time(""), None);
    }
}
