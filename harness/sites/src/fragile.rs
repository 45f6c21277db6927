//! Recognizes the servers that even a connection could harm.

/// A server that locks out the clients of a host whose connections end before a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fragile {
    /// MySQL or MariaDB, with `max_connect_errors`.
    MySql,
    /// OpenSSH, with `PerSourcePenalties`.
    OpenSsh,
}

impl Fragile {
    /// Recognizes a server by the first bytes that it sends.
    pub fn of_greeting(greeting: &[u8]) -> Option<Self> {
        match greeting {
            // The first packet has a short length and the number 0. It holds either the protocol
            // version 10, or an error.
            [_, _, 0, 0, 10 | 0xff, ..] => Some(Self::MySql),
            _ if greeting.starts_with(b"SSH-2.0-OpenSSH") => Some(Self::OpenSsh),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn greeting_reveals_a_fragile_server() {
        for (greeting, expected) in [
            (
                &b"c\0\0\0\n5.5.5-10.11.14-MariaDB\0"[..],
                Some(Fragile::MySql),
            ),
            (b"E\0\0\0\xffj\x04Host is not allowed", Some(Fragile::MySql)),
            (b"SSH-2.0-OpenSSH_10.0p2\r\n", Some(Fragile::OpenSsh)),
            (b"SSH-2.0-Go\r\n", None),
            (b"220 mail.example.com ESMTP\r\n", None),
            (b"", None),
        ] {
            assert_eq!(Fragile::of_greeting(greeting), expected, "{greeting:?}");
        }
    }
}
