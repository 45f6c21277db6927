//! The PostgreSQL driver. Each write inserts its number as a row into a dedicated table.

use kube::client::ConfigExt;
use quorate_observers::client::{
    Client, Database, Driver, Endpoint, Factory, Outcome, Protocol, ReadError,
};
use quorate_observers::probe::chain;
use tokio::net::TcpStream;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Config, Error, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

pub(crate) const DRIVER: Driver = Driver {
    protocol: Protocol::Postgres,
    factory: |database, table| {
        Factory::new(move |endpoint| Postgres::new(&database, endpoint, table.clone()))
    },
};

/// Errors that guarantee that the row was not inserted. After any other error, the row may have
/// been committed. For example, a server that shuts down while waiting for its standby returns an
/// error after the local commit.
const REFUSALS: [SqlState; 3] = [
    SqlState::READ_ONLY_SQL_TRANSACTION,
    SqlState::INSUFFICIENT_PRIVILEGE,
    SqlState::UNDEFINED_TABLE,
];

struct Postgres {
    config: Config,
    endpoint: Endpoint,
    table: String,
    connection: Option<Connection>,
}

struct Connection {
    client: tokio_postgres::Client,
    /// Aborts the connection task on drop. Otherwise a hung connection would stay open.
    _task: AbortOnDropHandle<Result<(), Error>>,
}

impl Postgres {
    fn new(database: &Database, endpoint: Endpoint, table: String) -> Self {
        let mut config = Config::new();
        config.dbname(&database.name);
        if let Some(user) = &database.user {
            config.user(user);
        }
        if let Some(password) = endpoint.password.as_ref().or(database.password.as_ref()) {
            config.password(password);
        }
        Self {
            config,
            endpoint,
            table,
            connection: None,
        }
    }

    /// Takes the open connection, or opens a new one. The caller puts it back on success.
    async fn connection(&mut self) -> Result<Connection, ReadError> {
        match self.connection.take() {
            Some(connection) => Ok(connection),
            None => self.connect().await,
        }
    }

    async fn connect(&self) -> Result<Connection, ReadError> {
        let Endpoint { host, port, .. } = &self.endpoint;
        let stream = TcpStream::connect((host.as_str(), *port)).await?;
        stream.set_nodelay(true)?;
        // Like libpq by default, this encrypts but accepts any certificate.
        let mut tls = kube::Config::new(http::Uri::default());
        tls.accept_invalid_certs = true;
        tls.root_cert = Some(Vec::new());
        let mut tls = MakeRustlsConnect::new(tls.rustls_client_config()?);
        let tls = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut tls, host)?;
        let (client, connection) = self.config.connect_raw(stream, tls).await?;
        Ok(Connection {
            client,
            _task: AbortOnDropHandle::new(tokio::spawn(connection)),
        })
    }

    async fn insert(&self, connection: &Connection, number: u64) -> Result<Option<String>, Error> {
        let table = &self.table;
        let insert =
            format!("INSERT INTO {table} VALUES ({number}) RETURNING host(inet_server_addr())");
        match connection.query_value(&insert).await {
            // This is the first write, or a failover has lost the table.
            Err(error) if is_missing_table(&error) => {
                let create =
                    format!("CREATE TABLE IF NOT EXISTS {table} (number bigint PRIMARY KEY)");
                connection.query_value(&create).await?;
                connection.query_value(&insert).await
            }
            inserted => inserted,
        }
    }
}

impl Connection {
    /// Runs a statement and returns its first value. Uses the simple query protocol, because
    /// connection poolers may not support prepared statements.
    async fn query_value(&self, statement: &str) -> Result<Option<String>, Error> {
        let messages = self.client.simple_query(statement).await?;
        Ok(messages.iter().find_map(|message| match message {
            SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
            _ => None,
        }))
    }
}

fn is_missing_table(error: &Error) -> bool {
    error.code() == Some(&SqlState::UNDEFINED_TABLE)
}

impl Client for Postgres {
    async fn write(&mut self, number: u64) -> Outcome {
        let connection = match self.connection().await {
            Ok(connection) => connection,
            Err(error) => return Outcome::Refused(chain(&*error)),
        };
        match self.insert(&connection, number).await {
            Ok(primary) => {
                self.connection = Some(connection);
                Outcome::Acknowledged { primary }
            }
            Err(error) if error.code().is_some_and(|code| REFUSALS.contains(code)) => {
                Outcome::Refused(chain(&error))
            }
            Err(error) => Outcome::Unknown(chain(&error)),
        }
    }

    async fn read(&mut self) -> Result<Vec<u64>, ReadError> {
        let select = format!("SELECT string_agg(number::text, ' ') FROM {}", self.table);
        let connection = self.connection().await?;
        let numbers = match connection.query_value(&select).await {
            Err(error) if is_missing_table(&error) => None,
            numbers => numbers?,
        };
        self.connection = Some(connection);
        let numbers = numbers.unwrap_or_default();
        let numbers = numbers.split_whitespace().map(str::parse);
        Ok(numbers.collect::<Result<_, _>>()?)
    }

    async fn clean_up(&mut self) -> Result<(), ReadError> {
        let drop = format!("DROP TABLE IF EXISTS {}", self.table);
        self.connect().await?.query_value(&drop).await?;
        Ok(())
    }
}
