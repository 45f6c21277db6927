//! An HTTP proxy that sends every request to one site's address, whatever its host name.
//!
//! A journey therefore uses the site's real URLs, cookies and certificates. It cannot reach the
//! production servers to which DNS resolves the same names.

use std::io;

use http::Uri;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::TcpStream;

use crate::probe::entrance::{Entrance, default_port};

/// The maximum size of a request's line and headers, in bytes.
const MAX_HEAD: u64 = 1 << 20;

/// Serves one connection. On an error, it closes the connection, because a tool could take any
/// response, even a 502, for an answer of the site.
pub(super) async fn serve(entrance: Entrance, client: TcpStream) -> io::Result<(u64, u64)> {
    let mut client = BufReader::new(client);
    let mut head = (&mut client).take(MAX_HEAD);
    let mut request = String::new();
    head.read_line(&mut request).await?;
    let [method, target, version] = request.split(' ').collect::<Vec<_>>()[..] else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    let uri: Uri = target.parse().map_err(io::Error::other)?;

    let mut headers = Vec::new();
    loop {
        let mut line = Vec::new();
        head.read_until(b'\n', &mut line).await?;
        if line.trim_ascii().is_empty() {
            break;
        }
        let name = line.split(|byte| *byte == b':').next().unwrap_or_default();
        if !matches!(
            &name.to_ascii_lowercase()[..],
            b"connection" | b"proxy-connection"
        ) {
            headers.extend(line);
        }
    }

    let port = uri.port_u16();
    let port = port.unwrap_or(default_port(uri.scheme_str() == Some("https")));
    let mut server = entrance.connect(Some(port)).await?;
    if method == "CONNECT" {
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    } else {
        // A second request on this connection would reach the server without being rewritten.
        let path = uri.path_and_query().map_or("/", |path| path.as_str());
        let start = format!("{method} {path} {version}Connection: close\r\n");
        let head = [start.as_bytes(), &headers, b"\r\n"].concat();
        server.write_all(&head).await?;
    }
    copy_bidirectional(&mut client, &mut server).await
}
