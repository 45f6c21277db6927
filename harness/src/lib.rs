//! Quorate: does failover of your highly available Kubernetes still work?

#![allow(
    missing_docs,
    reason = "only tests use this library, and a comment that repeats a name helps nobody"
)]
#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

mod artifact;
mod attach;
mod balance;
mod check;
mod cli;
mod cluster;
mod compare;
mod engine;
mod event;
mod fault;
mod haproxy;
mod history;
mod machine;
mod member;
mod model;
mod output;
mod paths;
mod plan;
mod probe;
mod problem;
mod process;
mod provision;
mod record;
mod report;
mod run;
mod scenario;
mod schema;
mod syntax;
mod template;
pub mod testing;
pub mod written;

pub use cli::main;
