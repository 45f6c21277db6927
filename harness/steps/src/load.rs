//! `load`: what keeps the cluster busy while the steps run.

use std::fmt;

use quorate_model::text::format_size;
use quorate_syntax::{Field, Node, Problems, Scope, Table, number, number_schema, size};
use serde_json::json;

use crate::constructors;

/// What keeps a cluster busy while the steps run.
#[derive(Debug, Clone, Copy, Default)]
pub struct Load {
    /// Writes per second through the balancer.
    pub writes: Option<u32>,
    /// The size of etcd's database in bytes.
    pub database: Option<u64>,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let writes = self
            .writes
            .map(|writes| format!("{writes} writes to the API per second"));
        let database = self
            .database
            .map(|size| format!("a database of {}", format_size(size)));
        f.write_str(
            &writes
                .into_iter()
                .chain(database)
                .collect::<Vec<_>>()
                .join(", "),
        )
    }
}

/// The keys of `load`.
pub static LOAD: Table = Table {
    what: "`load`",
    fields: &[
        Field::optional(
            "writes: 200",
            "Writes to the API per second, through the balancer, besides the four that Quorate checks. At most 100 on your own cluster",
            || number_schema(1, 2000),
        ),
        Field::optional(
            "database: 1GiB",
            "Size of etcd's database, at most 1536MiB. Only for clusters that Quorate builds",
            size::schema,
        ),
    ],
};

/// etcd accepts no writes from 2 GiB on.
const LARGEST: u64 = 1536 << 20;

/// Reads `load`.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Load> {
    let fields = LOAD.open(node, problems)?;
    // etcd keeps the earlier values for some minutes, so many writes make its database grow.
    let most = if scope.attached { 100 } else { 2000 };
    let writes = fields.read("writes", problems, |n, p| number(n, 1, most, p));
    let database = fields.read("database", problems, |node, problems| {
        let size = size::decode(node, problems)?;
        if scope.attached {
            let problem = "Quorate does not fill the database of a cluster that it has not built";
            problems
                .error(&node.place, problem)
                .fix("remove `database`");
        }
        if size > LARGEST {
            let problem = format!(
                "a database of {} leaves no room for the scenario",
                format_size(size)
            );
            problems.error(&node.place, problem).fix(format!(
                "write at most `database: {}`",
                format_size(LARGEST)
            ));
        }
        Some(size)
    });
    Some(Load { writes, database })
}

impl constructors::Load {
    /// Sends 1 to 2000 writes a second to the API, besides the four that Quorate checks. On your
    /// own cluster, the limit is 100.
    ///
    /// YAML: `writes: 200`
    pub fn writes(rate: constructors::Rate) -> Self {
        Self(json!({ "writes": rate }))
    }

    /// Fills etcd's database to this size, at most 1536 MiB. Only
    /// for clusters that Quorate builds.
    ///
    /// YAML: `database: 1GiB`
    pub fn database(size: constructors::Size) -> Self {
        Self(json!({ "database": size }))
    }

    /// Combines two loads. If both set the same thing, the second one counts.
    ///
    /// YAML: `{ writes: 200, database: 1GiB }`
    pub fn and(self, other: Self) -> Self {
        Self(constructors::merged(self.0, other.0))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::tests::assert_documented;
    use crate::constructors::{Load, Rate, Size};

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Load::writes(Rate::per_second(200)),
            Load::database(Size::gib(1)),
            Load::writes(Rate::per_second(200)).and(Load::database(Size::gib(1))),
        ];
        assert_documented(include_str!("load.rs"), &values);
    }
}
