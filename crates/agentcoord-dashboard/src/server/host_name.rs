//! Parses `--host`: the names that browsers use to reach the dashboard.

use std::net::SocketAddr;
use std::str::FromStr;

use axum::http::Uri;

/// The names that only ever refer to this machine.
pub(super) const LOOPBACK_HOSTS: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

/// A name for the server, such as `desk.example`, `desk.example:8443` or `https://desk.example`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostName {
    scheme: Option<String>,
    host: String,
    /// `None` if no port was given, or if it's the default for the scheme.
    port: Option<u16>,
}

impl FromStr for HostName {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || "expected a host name or URL, such as desk.example or https://desk.example:8443".to_owned();
        let uri: Uri = text.parse().map_err(|_| invalid())?;
        let host = uri.host().filter(|host| !host.is_empty()).ok_or_else(invalid)?;

        let default_port = match uri.scheme_str() {
            None => None,
            Some("http") => Some(80),
            Some("https") => Some(443),
            Some(_) => return Err(invalid()),
        };

        let has_path = uri.path_and_query().is_some_and(|path| path.as_str() != "/");
        if has_path || text.contains('@') {
            return Err(invalid());
        }

        Ok(Self {
            scheme: uri.scheme_str().map(str::to_owned),
            host: host.to_ascii_lowercase(),
            port: uri.port_u16().filter(|port| Some(*port) != default_port),
        })
    }
}

impl HostName {
    pub(crate) fn localhost() -> Self {
        Self {
            scheme: None,
            host: "localhost".to_owned(),
            port: None,
        }
    }

    /// The `Origin` of a browser that opens this name, for a server that listens on `address`.
    pub(super) fn origin(&self, address: SocketAddr) -> String {
        // If only this machine can reach the server, any other name must belong to a proxy, which we assume uses TLS.
        let is_behind_proxy = address.ip().is_loopback() && !LOOPBACK_HOSTS.contains(&self.host.as_str());

        let (scheme, port) = match self.scheme.as_deref() {
            Some(scheme) => (scheme, self.port),
            None if is_behind_proxy => ("https", self.port),
            None => ("http", self.port.or(Some(address.port()))),
        };

        match port {
            Some(port) => format!("{scheme}://{}:{port}", self.host),
            None => format!("{scheme}://{}", self.host),
        }
    }

    /// The values that `Host` can have for this name. A proxy may keep the port, drop it, or use this server's.
    pub(super) fn host_headers(&self, address: SocketAddr) -> [String; 3] {
        let origin = self.origin(address);
        let authority = origin.split_once("://").map_or("", |(_, authority)| authority);

        [
            authority.to_owned(),
            self.host.clone(),
            format!("{}:{}", self.host, address.port()),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_is_the_one_that_browsers_open() {
        let local = SocketAddr::from(([127, 0, 0, 1], 7177));
        let open = SocketAddr::from(([0, 0, 0, 0], 7177));
        for (name, behind_proxy, direct) in [
            ("desk.example", "https://desk.example", "http://desk.example:7177"),
            (
                "Desk.example:8443",
                "https://desk.example:8443",
                "http://desk.example:8443",
            ),
            (
                "https://desk.example:443/",
                "https://desk.example",
                "https://desk.example",
            ),
            ("http://desk.lan", "http://desk.lan", "http://desk.lan"),
            ("localhost:8080", "http://localhost:8080", "http://localhost:8080"),
        ] {
            let name: HostName = name.parse().unwrap_or_else(|why| panic!("{name}: {why}"));
            assert_eq!(
                (name.origin(local), name.origin(open)),
                (behind_proxy.to_owned(), direct.to_owned())
            );
        }
    }

    #[test]
    fn invalid_names_are_rejected() {
        for text in [
            "",
            "https://",
            "ftp://desk.example",
            "desk.example/page",
            "ann:secret@desk.example",
            "a b",
        ] {
            assert!(text.parse::<HostName>().is_err(), "{text}");
        }
    }
}
