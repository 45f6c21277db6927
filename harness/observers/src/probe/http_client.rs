//! The HTTP client of applications, over new connections or over one that stays open.

use http::{HeaderMap, Uri};
use quorate_connector::{Connector, HttpConnection, RequestError};
use quorate_model::Probe;
use quorate_model::slowness::slowness;
use quorate_remote::access;
use quorate_remote::access::AccessError;

use super::ANSWER_TIMEOUT;
use crate::Relay;

/// A request, and the way to its server.
pub(super) struct HttpClient {
    connector: Connector,
    path: String,
    headers: HeaderMap,
    /// The connection that is reused.
    open: Option<HttpConnection>,
}

impl HttpClient {
    /// A client for a URL without names of machines.
    pub(super) fn new(
        url: &str,
        probe: &Probe,
        relay: Option<&Relay>,
    ) -> Result<Self, AccessError> {
        let direct = access::connector_for(url)?;
        let uri = url.parse::<Uri>().unwrap_or_default();
        let headers = probe
            .headers
            .iter()
            .filter_map(|(name, header)| Some((name.parse().ok()?, header.value.parse().ok()?)));
        Ok(Self {
            connector: relay.map(|it| it.carry(&direct)).unwrap_or(direct),
            path: uri
                .path_and_query()
                .map_or("/", |path| path.as_str())
                .to_owned(),
            headers: headers.collect(),
            open: None,
        })
    }

    /// Sends the request over a new connection, and returns the status.
    pub(super) async fn ask_once(&self) -> Result<u16, RequestError> {
        let mut connection = self.connector.connect().await?;
        let head = connection.ask(&self.path, &self.headers).await?;
        Ok(head.finish().await?.0.as_u16())
    }

    /// Sends the request over the open connection, and waits for as long as that lasts. Like other
    /// clients, it repeats the request if an old connection has ended without a response.
    pub(super) async fn retry_request(&mut self) -> Result<u16, RequestError> {
        if let Some(connection) = &mut self.open
            && let Ok(head) = connection.ask(&self.path, &self.headers).await
        {
            return Ok(head.finish().await?.0.as_u16());
        }
        self.open = None;
        let connection = self.open.insert(self.connect().await?);
        let head = connection.ask(&self.path, &self.headers).await?;
        Ok(head.finish().await?.0.as_u16())
    }

    /// Replaces a connection that the server has closed. One must be open when a fault begins.
    pub(super) async fn stay_connected(&mut self) -> Result<(), RequestError> {
        if let Some(connection) = &mut self.open
            && !connection.is_reusable().await
        {
            self.open = None;
            self.open = Some(self.connect().await?);
        }
        Ok(())
    }

    async fn connect(&self) -> Result<HttpConnection, RequestError> {
        let connected = tokio::time::timeout(ANSWER_TIMEOUT * slowness(), self.connector.connect());
        connected.await.map_err(|_| RequestError::ConnectTimeout)?
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::sync::mpsc;

    use quorate_model::Destination;

    use super::*;

    /// Starts a server that closes each connection after some responses. It reports each request
    /// with the number of its connection.
    fn serve(
        rest: &'static str,
        responses: usize,
    ) -> (HttpClient, mpsc::Receiver<(usize, Vec<String>)>) {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/", server.local_addr().unwrap());
        let (report, requests) = mpsc::channel();
        std::thread::spawn(move || {
            for (number, connection) in server.incoming().flatten().enumerate() {
                for _ in 0..responses {
                    let lines = BufReader::new(&connection).lines().map_while(Result::ok);
                    let _ = report.send((number, lines.take_while(|it| !it.is_empty()).collect()));
                    let _ = write!(&connection, "HTTP/1.1 200 OK\r\n{rest}");
                }
            }
        });
        let mut probe = Probe::to(Destination::Http(url.clone()));
        probe.set_header("Host", "shop.example.com");
        (HttpClient::new(&url, &probe, None).unwrap(), requests)
    }

    #[tokio::test]
    async fn a_connection_is_reused_until_it_ends_and_carries_the_given_host() {
        let (mut client, requests) = serve("Content-Length: 0\r\n\r\n", 2);
        for expected in [0, 0, 1, 1, 2] {
            assert_eq!(client.retry_request().await.unwrap(), 200);
            let (connection, mut lines) = requests.recv().unwrap();
            lines.retain(|it| it.starts_with("host:"));
            assert_eq!(
                (connection, lines.concat().as_str()),
                (expected, "host: shop.example.com")
            );
            client.stay_connected().await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_response_that_breaks_off_fails_over_new_and_reused_connections() {
        for (rest, is_complete) in [
            ("Content-Length: 2\r\n\r\nok", true),
            ("\r\nends with the connection", true),
            ("Content-Length: 3\r\n\r\nok", false),
            ("Content-Ty", false),
            ("Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n", false),
        ] {
            let (mut client, _) = serve(rest, 1);
            assert_eq!(client.ask_once().await.is_ok(), is_complete, "{rest}");
            assert_eq!(client.retry_request().await.is_ok(), is_complete, "{rest}");
        }
    }
}
