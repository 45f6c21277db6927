//! Quorate: does failover of your highly available Kubernetes still work?

pub mod artifact;
mod attach;
mod balance;
pub mod check;
pub mod cli;
pub mod cluster;
pub mod compare;
pub mod event;
pub mod fault;
mod haproxy;
pub mod history;
pub mod machine;
mod member;
pub mod model;
mod output;
pub mod paths;
pub mod plan;
pub mod probe;
pub mod process;
mod provision;
pub mod record;
pub mod report;
pub mod run;
pub mod scenario;
mod schema;
mod syntax;
mod template;
