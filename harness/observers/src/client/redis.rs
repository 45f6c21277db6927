//! The client of Redis and Valkey: each number is appended to one key.

use std::io;

use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, ConnectionAddr, ConnectionInfo, RedisConnectionInfo, RedisResult, Value,
    cmd,
};

use super::{Client, Endpoint, Outcome, ReadError};

/// The errors with which a server rejects a command without running it.
const REFUSALS: [&str; 7] = [
    "READONLY",
    "LOADING",
    "MASTERDOWN",
    "NOREPLICAS",
    "MISCONF",
    "NOAUTH",
    "OOM",
];

pub(super) struct Redis {
    info: ConnectionInfo,
    endpoint: Endpoint,
    /// The name of the primary, if the endpoint is a Sentinel.
    sentinel: Option<String>,
    key: String,
    connection: Option<Connection>,
}

struct Connection {
    commands: MultiplexedConnection,
    /// The address of the server, as it sees itself.
    server: Option<String>,
}

impl Redis {
    pub(super) fn new(
        info: ConnectionInfo,
        sentinel: Option<String>,
        endpoint: Endpoint,
        key: String,
    ) -> Self {
        let mut login = info.redis_settings().clone();
        if let Some(password) = &endpoint.password {
            login = login.set_password(password);
        }
        Self {
            info: info.set_redis_settings(login),
            endpoint,
            sentinel,
            key,
            connection: None,
        }
    }

    /// The open connection, or a new one. The caller gives it back unless it fails.
    async fn connection(&mut self) -> RedisResult<Connection> {
        match self.connection.take() {
            Some(connection) => Ok(connection),
            None => self.connect().await,
        }
    }

    async fn connect(&self) -> RedisResult<Connection> {
        let mut commands = match &self.sentinel {
            Some(name) => self.primary(name).await?,
            None => open(self.info.clone(), &self.endpoint).await?,
        };
        // Proxies and old servers lack this command.
        let about: RedisResult<String> = cmd("CLIENT").arg("INFO").query_async(&mut commands).await;
        let about = about.unwrap_or_default();
        let server = about.split(' ').find_map(|it| it.strip_prefix("laddr="));
        Ok(Connection {
            commands,
            server: server.map(str::to_owned),
        })
    }

    /// Connects to the primary that Sentinel names.
    /// Source: <https://redis.io/docs/latest/develop/reference/sentinel-clients/>
    async fn primary(&self, name: &str) -> RedisResult<MultiplexedConnection> {
        // A Sentinel has no databases, and may have no password although the servers do.
        let address = match self
            .ask_sentinel(name, RedisConnectionInfo::default())
            .await
        {
            Err(error) if error.code() == Some("NOAUTH") => {
                self.ask_sentinel(name, self.info.redis_settings().clone().set_db(0))
                    .await
            }
            answer => answer,
        };
        let (host, port) =
            address?.ok_or_else(|| io::Error::other(format!("Sentinel does not know `{name}`")))?;
        let mut commands = open(self.info.clone(), &self.endpoint.other(&host, port)?).await?;
        let role: Vec<Value> = cmd("ROLE").query_async(&mut commands).await?;
        if role.first() != Some(&Value::BulkString(b"master".into())) {
            return Err(
                io::Error::other(format!("Sentinel names {host}, which is not a primary")).into(),
            );
        }
        Ok(commands)
    }

    async fn ask_sentinel(
        &self,
        name: &str,
        login: RedisConnectionInfo,
    ) -> RedisResult<Option<(String, u16)>> {
        let mut sentinel =
            open(self.info.clone().set_redis_settings(login), &self.endpoint).await?;
        cmd("SENTINEL")
            .arg("get-master-addr-by-name")
            .arg(name)
            .query_async(&mut sentinel)
            .await
    }
}

async fn open(info: ConnectionInfo, endpoint: &Endpoint) -> RedisResult<MultiplexedConnection> {
    // The caller has the time limit.
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(None)
        .set_response_timeout(None);
    let address = ConnectionAddr::Tcp(endpoint.host.clone(), endpoint.port);
    let client = redis::Client::open(info.set_addr(address))?;
    client
        .get_multiplexed_async_connection_with_config(&config)
        .await
}

impl Client for Redis {
    async fn write(&mut self, number: u64) -> Outcome {
        let mut connection = match self.connection().await {
            Ok(connection) => connection,
            Err(error) => return Outcome::Refused(error.to_string()),
        };
        let mut append = cmd("APPEND");
        append.arg(&self.key).arg(format!("{number} "));
        match append.exec_async(&mut connection.commands).await {
            Ok(()) => {
                let primary = connection.server.clone();
                self.connection = Some(connection);
                Outcome::Acknowledged { primary }
            }
            Err(error) if error.code().is_some_and(|code| REFUSALS.contains(&code)) => {
                Outcome::Refused(error.to_string())
            }
            Err(error) => Outcome::Unknown(error.to_string()),
        }
    }

    async fn read(&mut self) -> Result<Vec<u64>, ReadError> {
        let mut connection = self.connection().await?;
        let numbers: Option<String> = cmd("GET")
            .arg(&self.key)
            .query_async(&mut connection.commands)
            .await?;
        self.connection = Some(connection);
        let numbers = numbers.unwrap_or_default();
        let numbers = numbers.split_whitespace().map(str::parse);
        Ok(numbers.collect::<Result<_, _>>()?)
    }

    async fn clean_up(&mut self) -> Result<(), ReadError> {
        let mut commands = self.connect().await?.commands;
        Ok(cmd("DEL").arg(&self.key).exec_async(&mut commands).await?)
    }
}
