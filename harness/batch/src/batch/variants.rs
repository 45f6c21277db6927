//! The strategy for comparing variants: alternates between them, using a new cluster for each run.

use std::error::Error;
use std::time::Duration;

use super::Batch;
use super::strategy::{Context, RunSpec, Strategy, fingerprint};
use crate::plan::{BatchKind, Partition, Plan, Task, by_variant};
use crate::variants::Variants;

/// The time limit for a comparison without a fixed number of runs.
const TIME_LIMIT: Duration = Duration::from_secs(2 * 60 * 60);

impl Batch {
    /// Plans a comparison of two or more variants, with one entry per variant in `names` and
    /// `specs`. Each variant runs `count` times, or by default until the result is conclusive.
    pub fn variants(
        names: Vec<String>,
        specs: Vec<RunSpec>,
        count: Option<usize>,
        partition: Partition,
    ) -> Self {
        let variants = Variants {
            scenario: specs[0].scenario.name.clone(),
            names,
            count,
        };
        let plan = Plan {
            kind: BatchKind::Variants(variants.clone()),
            partition,
            fingerprint: fingerprint(&specs),
            skipped: Vec::new(),
        };
        Self::new(
            plan,
            Comparison { variants, specs },
            count.is_none().then_some(TIME_LIMIT),
        )
    }
}

struct Comparison {
    variants: Variants,
    specs: Vec<RunSpec>,
}

impl Strategy for Comparison {
    fn specs(&self) -> Vec<&RunSpec> {
        self.specs.iter().collect()
    }

    fn next(&mut self, context: &Context<'_>) -> Result<Option<(Task, RunSpec)>, Box<dyn Error>> {
        let next = self
            .variants
            .next(&by_variant(&self.variants, context.done));
        Ok(next.map(|index| (Task::Variant(index), self.specs[index].clone())))
    }
}
