//! The drivers behind the built-in database clients, each enabled by a Cargo feature.
//!
//! The tester parses a database URL without a driver. The entry points pass [`DRIVERS`] to each run,
//! so no other crate depends on a database library.
//!
//! This crate is internal to Quorate and has no stable API. Write your own tests with `quorate`.

#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "redis")]
mod redis;

use quorate_observers::client::Driver;

/// The drivers that were compiled in.
pub const DRIVERS: &[Driver] = &[
    #[cfg(feature = "postgres")]
    postgres::DRIVER,
    #[cfg(feature = "redis")]
    redis::DRIVER,
];
