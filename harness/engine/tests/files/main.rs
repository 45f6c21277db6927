//! Tests that read whole scenario files.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod bad_files;
mod overrides;
mod own_files;
mod scenario_properties;
