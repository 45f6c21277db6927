//! Tests that start machines. They are one program, because each program takes seconds to link.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod application;
mod attach;
mod balancer;
mod broken;
mod bugs;
mod by_hand;
mod calico;
mod client_trait;
mod clients;
mod evidence;
mod faults;
mod handover;
mod images;
mod interrupt;
mod kubeadm;
mod library;
mod meddling;
mod negative;
mod operations;
mod patroni;
mod reasons;
mod secrets;
mod series;
mod workload;
