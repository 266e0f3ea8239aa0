//! The names under which browsers open the page.

use std::net::SocketAddr;
use std::str::FromStr;

use axum::http::Uri;

/// A name of the server that a person has given, such as `desk.example`, `desk.example:8443` or
/// `https://desk.example`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Name {
    scheme: Option<String>,
    host: String,
    port: Option<u16>,
}

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let expected = || "expected what browsers open, such as desk.example or https://desk.example:8443".to_owned();
        let address: Uri = text.parse().map_err(|_| expected())?;
        let host = address.host().filter(|host| !host.is_empty()).ok_or_else(expected)?;
        let is_web = address
            .scheme_str()
            .is_none_or(|scheme| matches!(scheme, "http" | "https"));
        let is_whole = address.path_and_query().is_none_or(|path| path.as_str() == "/");
        if !is_web || !is_whole || text.contains('@') {
            return Err(expected());
        }
        let usual = if address.scheme_str() == Some("http") { 80 } else { 443 };
        let port = address
            .port_u16()
            .filter(|port| address.scheme().is_none() || *port != usual);
        Ok(Self {
            scheme: address.scheme_str().map(str::to_owned),
            host: host.to_ascii_lowercase(),
            port,
        })
    }
}

impl Name {
    /// Returns the address that browsers open, as in `Origin`.
    pub(super) fn origin(&self, address: SocketAddr) -> String {
        let Self { scheme, host, port } = self;
        // Only this machine can reach the server, so a name that others have is that of a proxy, which encrypts.
        let is_behind_proxy = address.ip().is_loopback() && !is_local(host);
        let scheme = scheme
            .as_deref()
            .unwrap_or(if is_behind_proxy { "https" } else { "http" });
        let port = port.or((self.scheme.is_none() && !is_behind_proxy).then_some(address.port()));
        format!(
            "{scheme}://{host}{}",
            port.map(|port| format!(":{port}")).unwrap_or_default()
        )
    }

    /// Returns the values of `Host` with this name: proxies add the port of this server, or leave it out.
    pub(super) fn hosts(&self, address: SocketAddr) -> [String; 3] {
        let origin = self.origin(address);
        let shown = origin.split_once("://").map_or("", |(_, host)| host).to_owned();
        [shown, self.host.clone(), format!("{}:{}", self.host, address.port())]
    }
}

/// Returns whether only this machine has the name.
fn is_local(host: &str) -> bool {
    matches!(host, "localhost" | "127.0.0.1" | "[::1]")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_the_one_that_browsers_open() {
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
            let name: Name = name.parse().unwrap_or_else(|why| panic!("{name}: {why}"));
            assert_eq!(
                (name.origin(local), name.origin(open)),
                (behind_proxy.to_owned(), direct.to_owned())
            );
        }
    }

    #[test]
    fn what_is_no_name_is_refused() {
        for text in [
            "",
            "https://",
            "ftp://desk.example",
            "desk.example/page",
            "ann:secret@desk.example",
            "a b",
        ] {
            assert!(text.parse::<Name>().is_err(), "{text}");
        }
    }
}
