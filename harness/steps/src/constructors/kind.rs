//! Marker types that determine which methods a builder has. You rarely need to name them.

/// Requests or writes to the Kubernetes API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Api {}

/// HTTP requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Http {}

/// TCP connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tcp {}

/// Requests to every site.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sites {}

/// The executions of a journey.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Journey {}

/// DNS lookups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lookup {}

/// The writes of all clients of an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Application {}

/// The writes of the clients on some nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SomeClients {}

/// A threshold on the requests or writes of clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Clients {}

/// A user-defined command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {}

/// A Kubernetes upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Upgrade {}

/// The kinds of requests that can reuse a connection.
pub trait Connected {}

impl Connected for Api {}
impl Connected for Http {}

/// The kinds of requests whose origin and rate can be set.
pub trait Configurable {}

impl Configurable for Api {}
impl Configurable for Http {}
impl Configurable for Tcp {}
impl Configurable for Lookup {}
impl Configurable for Journey {}

/// The kinds of writes that can be read back.
pub trait AllWrites {}

impl AllWrites for Api {}
impl AllWrites for Application {}
