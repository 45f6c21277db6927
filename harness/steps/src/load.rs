//! `load`: what keeps the cluster busy while the steps run.

use std::fmt;

use quorate_syntax::{Field, Node, Problems, Scope, Table, number, number_schema};
use serde_json::json;

use crate::constructors;

/// What keeps a cluster busy while the steps run.
#[derive(Debug, Clone, Copy, Default)]
pub struct Load {
    /// Writes per second through the balancer.
    pub writes: Option<u32>,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.writes {
            Some(writes) => write!(f, "{writes} writes to the API per second"),
            None => Ok(()),
        }
    }
}

/// The keys of `load`.
pub static LOAD: Table = Table {
    what: "`load`",
    fields: &[Field::optional(
        "writes: 200",
        "Writes to the API per second, through the balancer, besides the four that Quorate checks. At most 100 on your own cluster",
        || number_schema(1, 2000),
    )],
};

/// Reads `load`.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Load> {
    let fields = LOAD.open(node, problems)?;
    // etcd keeps the earlier values for some minutes, so many writes make its database grow.
    let most = if scope.is_existing_cluster { 100 } else { 2000 };
    let writes = fields.read("writes", problems, |node, problems| {
        number(node, 1, most, problems)
    });
    Some(Load { writes })
}

impl constructors::Load {
    /// Sends 1 to 2000 writes a second to the API, besides the four that Quorate checks. On your
    /// own cluster, the limit is 100.
    ///
    /// YAML: `writes: 200`
    pub fn writes(rate: constructors::Rate) -> Self {
        Self(json!({ "writes": rate }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::tests::assert_documented;
    use crate::constructors::{Load, Rate};

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [Load::writes(Rate::per_second(200))];
        assert_documented(include_str!("load.rs"), &values);
    }
}
