//! Discovers the sites of a cluster from its snapshot, and decides how to probe each of them
//! without doing harm. The runner sends the requests.
//!
//! This crate is internal to Quorate and has no stable API.

mod approach;
mod coverage;
mod discovery;
mod doubt;
mod fragile;
mod planned;
mod selection;

pub use approach::Approach;
pub use coverage::{Coverage, nothing_to_probe};
pub use discovery::{Discovered, Discovery, discover, gap_id};
pub use doubt::{Doubt, Hindrance};
pub use fragile::Fragile;
pub use planned::{PlannedSites, planned_sites};
pub use selection::{backends, names_sites, probe_of, require_address, route_of, select};
