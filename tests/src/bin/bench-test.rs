//! The Rust test that `ci/bench` times. Its argument is the number of steps.

use std::time::Duration;

use quorate::Check;

#[tokio::main(flavor = "current_thread")]
async fn main() -> quorate::Result {
    let steps: usize = std::env::args().nth(1).unwrap_or_default().parse()?;
    let test = quorate::test("single").run(async |cluster| {
        for _ in 0..steps {
            cluster
                .expect(Check::nodes_ready(), Duration::from_secs(60))
                .await?;
        }
        Ok(())
    });
    test.await
}
