//! The Redis and Valkey driver. Each write appends its number to a single string key.

use std::io;

use quorate_observers::client::{
    Client, Database, Driver, Endpoint, Factory, Outcome, Protocol, ReadError,
};
use redis::aio::MultiplexedConnection;
use redis::{
    AsyncConnectionConfig, IntoConnectionInfo, RedisConnectionInfo, RedisResult, Value, cmd,
};

pub(crate) const DRIVER: Driver = Driver {
    protocol: Protocol::Redis,
    factory: |database, key| {
        Factory::new(move |endpoint| Redis::new(&database, endpoint, key.clone()))
    },
};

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

struct Redis {
    login: RedisConnectionInfo,
    endpoint: Endpoint,
    /// The name of the primary, if the endpoint is a Sentinel.
    sentinel: Option<String>,
    key: String,
    connection: Option<Connection>,
}

struct Connection {
    commands: MultiplexedConnection,
    /// The server's local address for this connection, which identifies the primary.
    server: Option<String>,
}

impl Redis {
    fn new(database: &Database, endpoint: Endpoint, key: String) -> Self {
        // `Database::parse` has checked the number.
        let number = database.name.parse().unwrap_or_default();
        let mut login = RedisConnectionInfo::default().set_db(number);
        if let Some(user) = &database.user {
            login = login.set_username(user);
        }
        if let Some(password) = endpoint.password.as_ref().or(database.password.as_ref()) {
            login = login.set_password(password);
        }
        Self {
            login,
            endpoint,
            sentinel: database.sentinel.clone(),
            key,
            connection: None,
        }
    }

    /// Takes the open connection, or opens a new one. The caller puts it back on success.
    async fn connection(&mut self) -> RedisResult<Connection> {
        match self.connection.take() {
            Some(connection) => Ok(connection),
            None => self.connect().await,
        }
    }

    async fn connect(&self) -> RedisResult<Connection> {
        let mut commands = match &self.sentinel {
            Some(name) => self.connect_to_primary(name).await?,
            None => open(self.login.clone(), &self.endpoint).await?,
        };
        // Proxies and old servers lack this command.
        let info: RedisResult<String> = cmd("CLIENT").arg("INFO").query_async(&mut commands).await;
        let info = info.unwrap_or_default();
        let server = info
            .split(' ')
            .find_map(|field| field.strip_prefix("laddr="));
        Ok(Connection {
            commands,
            server: server.map(str::to_owned),
        })
    }

    /// Connects to the primary that Sentinel reports.
    /// Source: <https://redis.io/docs/latest/develop/reference/sentinel-clients/>
    async fn connect_to_primary(&self, name: &str) -> RedisResult<MultiplexedConnection> {
        // A Sentinel has no databases, and may have no password although the servers do.
        let address = match self
            .ask_sentinel(name, RedisConnectionInfo::default())
            .await
        {
            Err(error) if error.code() == Some("NOAUTH") => {
                self.ask_sentinel(name, self.login.clone().set_db(0)).await
            }
            answer => answer,
        };
        let (host, port) = address?.ok_or_else(|| {
            io::Error::other(format!(
                "Sentinel does not monitor a primary named `{name}`"
            ))
        })?;
        let mut commands = open(self.login.clone(), &self.endpoint.other(&host, port)?).await?;
        let role: Vec<Value> = cmd("ROLE").query_async(&mut commands).await?;
        if role.first() != Some(&Value::BulkString(b"master".into())) {
            return Err(io::Error::other(format!(
                "Sentinel reports {host} as the primary, but that server has another role"
            ))
            .into());
        }
        Ok(commands)
    }

    async fn ask_sentinel(
        &self,
        name: &str,
        login: RedisConnectionInfo,
    ) -> RedisResult<Option<(String, u16)>> {
        let mut sentinel = open(login, &self.endpoint).await?;
        cmd("SENTINEL")
            .arg("get-master-addr-by-name")
            .arg(name)
            .query_async(&mut sentinel)
            .await
    }
}

async fn open(
    login: RedisConnectionInfo,
    endpoint: &Endpoint,
) -> RedisResult<MultiplexedConnection> {
    // The caller enforces the timeout.
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(None)
        .set_response_timeout(None);
    let server = (endpoint.host.as_str(), endpoint.port).into_connection_info()?;
    let client = redis::Client::open(server.set_redis_settings(login))?;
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
