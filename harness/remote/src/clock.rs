//! The clock of a machine, compared with the clock of the host.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::error::MachineError;
use crate::ssh::Ssh;

/// How far a machine's clock is from the host's.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Clock {
    /// How many seconds it is ahead of the host's clock.
    pub ahead: f64,
    /// The measurement error in seconds: half of the round-trip time.
    error: f64,
}

impl Clock {
    fn new(theirs: f64, asked: f64, answered: f64) -> Self {
        Self {
            ahead: theirs - f64::midpoint(asked, answered),
            error: (answered - asked) / 2.0,
        }
    }

    /// Reads the clock of a machine.
    pub(crate) async fn read(ssh: &Ssh, cancel: &CancellationToken) -> Result<Self, MachineError> {
        let asked = now();
        let output = ssh.command(["date", "+%s.%N"]).run_async(cancel).await?;
        let answered = now();
        let date = output.stdout.trim();
        let theirs = date.parse().map_err(|_| {
            MachineError::new(
                format!("`date` printed `{date}`, not a time"),
                "check `date` on the machine",
            )
        })?;
        Ok(Self::new(theirs, asked, answered))
    }

    /// Sets the clock of a machine to the host's time if it is more than a second behind.
    pub(crate) async fn synchronize(
        ssh: &Ssh,
        cancel: &CancellationToken,
    ) -> Result<(), MachineError> {
        let clock = Self::read(ssh, cancel).await?;
        if clock.ahead < 0.0 && clock.is_wrong(Duration::from_secs(1)) {
            Self::set(ssh, cancel).await?;
        }
        Ok(())
    }

    /// Sets the clock of a machine to the host's time.
    pub async fn set(ssh: &Ssh, cancel: &CancellationToken) -> Result<(), MachineError> {
        let date = ssh.command(["date", "--set", &format!("@{:.3}", now())]);
        date.run_async(cancel).await?;
        Ok(())
    }

    /// Whether it differs from the host's clock by more than allowed, even after subtracting the
    /// measurement error.
    pub fn is_wrong(self, allowed: Duration) -> bool {
        self.ahead.abs() - self.error > allowed.as_secs_f64()
    }
}

impl fmt::Display for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let direction = if self.ahead < 0.0 {
            "behind"
        } else {
            "ahead of"
        };
        write!(f, "{:.1} s {direction} the host's", self.ahead.abs())
    }
}

/// Seconds since the epoch by the host's clock.
fn now() -> f64 {
    Timestamp::now().as_duration().as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_wrong_only_if_a_slow_answer_cannot_explain_the_difference() {
        let allowed = Duration::from_secs(5);
        for (theirs, answered, ahead, wrong) in [
            (100.5, 101.0, "0.0 s ahead of the host's", false),
            (94.0, 101.0, "6.5 s behind the host's", true),
            (700.5, 101.0, "600.0 s ahead of the host's", true),
            // The request took from 100 to 120, and the machine may have read its clock at any
            // time in between.
            (118.0, 120.0, "8.0 s ahead of the host's", false),
            (126.0, 120.0, "16.0 s ahead of the host's", true),
        ] {
            let clock = Clock::new(theirs, 100.0, answered);
            assert_eq!(
                (clock.to_string().as_str(), clock.is_wrong(allowed)),
                (ahead, wrong),
                "{theirs} {answered}"
            );
        }
    }
}
