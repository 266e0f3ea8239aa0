//! The server's address and timeouts.
//!
//! The two client crates accept different URL dialects, so [`RedisUrl`] parses the URL once and builds both
//! configurations. `Debug` and `Display` never show a password.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use agentcoord_core::{Error, Result, redact};
use fred::prelude::{Config as FredConfig, ServerConfig};
use fred::types::config::{Server, TlsConnector};
use redis::{ConnectionAddr, ConnectionInfo, IntoConnectionInfo, ProtocolVersion, RedisConnectionInfo};
use url::Url;

use crate::error::Fault;
use crate::memory::{BUDGET_PARAMETER, parse_budget};
use crate::tls::{CERTIFICATE_PARAMETERS, Certificates, VERIFY_PARAMETER};

/// The address of a Redis or Valkey server (`redis://`, `rediss://` or `unix://`), or of its sentinels.
#[derive(Clone)]
pub struct RedisUrl {
    info: ConnectionInfo,
    /// The address that the user gave, which stays the same after a redirect.
    configured_address: String,
    /// `None` without TLS.
    certificates: Option<Certificates>,
    sentinels: Option<Sentinels>,
    namespace: Option<String>,
    memory_budget: Option<u64>,
    /// The URL without its credentials.
    redacted: String,
}

/// The sentinels that know the address of a server.
#[derive(Clone)]
struct Sentinels {
    urls: Vec<RedisUrl>,
    /// The primary's name in the sentinels' configuration.
    primary: String,
}

/// The accepted URL forms, for error messages.
const URL_FORMS: &str = "redis://[user:password@]host[:port][/db], rediss://..., unix:///path/to/socket or \
                         redis+sentinel://[user:password@]host[:port],host[:port]/name-of-the-primary[/db]";
const DEFAULT_SENTINEL_PORT: &str = ":26379";
/// The hint about characters that must be percent-encoded in credentials.
const ENCODING_HINT: &str = "in the user and password, write / as %2F, # as %23, ? as %3F and % as %25";

impl RedisUrl {
    /// Parses a URL without connecting to it.
    ///
    /// # Errors
    /// `Invalid` if the URL isn't in one of the accepted forms. The message never includes the password.
    pub fn parse(text: &str) -> Result<Self> {
        let text = text.trim();
        let url = match text.split_once("+sentinel://") {
            Some((scheme, rest)) => Self::parse_sentinels(scheme, rest)?,
            None => Self::parse_server(text)?,
        };

        url.ok_or_else(|| {
            let forms = if text.contains('@') {
                format!("{URL_FORMS}; {ENCODING_HINT}")
            } else {
                URL_FORMS.to_owned()
            };
            Error::invalid("redis url", redact::url(text).to_string(), forms)
        })
    }

    /// Parses the URL of a single server. Returns `None` for any other form.
    fn parse_server(text: &str) -> Result<Option<Self>> {
        let Some(mut url) = redis::parse_redis_url(text) else {
            return Ok(None);
        };

        let has_tls = matches!(url.scheme(), "rediss" | "valkeys");
        let certificates = if has_tls {
            Some(Certificates::from_url(&url)?)
        } else {
            None
        };
        // This crate encrypts the connection itself.
        if has_tls && url.set_scheme("redis").is_err() {
            return Ok(None);
        }

        let Ok(info) = url.clone().into_connection_info() else {
            return Ok(None);
        };
        // With RESP3, a client learns that its connection has closed without having to send anything.
        let settings = info.redis_settings().clone().set_protocol(ProtocolVersion::RESP3);
        let info = info.set_redis_settings(settings);

        let db = info.redis_settings().db();
        let redacted = match info.addr() {
            ConnectionAddr::Tcp(host, _) if host.contains(',') || has_truncated_login(&url) => return Ok(None),
            ConnectionAddr::Tcp(host, port) => {
                let scheme = scheme(has_tls);
                let address = format_address(host, *port);
                let db = if db == 0 { String::new() } else { format!("/{db}") };
                format!("{scheme}://{address}{db}{}", saved_query(&url))
            }
            _ if db == 0 => format!("unix://{}", url.path()),
            _ => format!("unix://{}?db={db}", url.path()),
        };

        let namespace = url
            .query_pairs()
            .find(|(key, _)| key == "namespace")
            .map(|(_, name)| name.into_owned());
        Ok(Some(Self {
            configured_address: info.addr().to_string(),
            info,
            certificates,
            sentinels: None,
            namespace,
            memory_budget: parse_budget(&url)?,
            redacted,
        }))
    }

    /// Parses what follows `redis+sentinel://` in a URL. Returns `None` if it's malformed.
    ///
    /// For example, `ann:pw@one,two:7000/main/2` has the login `ann:pw`, the sentinels `one` and `two:7000`, the
    /// primary `main` and the database 2. Each sentinel becomes an ordinary URL, such as `redis://ann:pw@one:26379/2`.
    fn parse_sentinels(scheme: &str, rest: &str) -> Result<Option<Self>> {
        let Some((authority, path)) = rest.split_once('/') else {
            return Ok(None);
        };

        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let (primary, db) = path.split_once('/').unwrap_or((path, ""));

        let mut urls = Vec::new();
        for host in hosts.split(',') {
            // The colons inside an IPv6 address such as `[::1]` don't introduce a port.
            let has_port = host.rsplit(']').next().is_some_and(|end| end.contains(':'));
            let port = if has_port { "" } else { DEFAULT_SENTINEL_PORT };
            let text = format!("{scheme}://{login}@{host}{port}/{db}?{query}");
            let Some(sentinel) = Self::parse_server(&text)? else {
                return Ok(None);
            };
            urls.push(sentinel);
        }

        if primary.is_empty() || primary.contains('@') {
            return Ok(None);
        }
        let Some(first) = urls.first().cloned() else {
            return Ok(None);
        };

        let addresses: Vec<String> = urls
            .iter()
            .map(Self::host_and_port)
            .map(|(host, port)| format_address(host, port))
            .collect();
        // Every sentinel has the same database and certificate files, so take what follows the first one's address.
        let suffix = first
            .redacted
            .split_once("://")
            .and_then(|(_, redacted)| redacted.strip_prefix(&addresses[0]));
        let redacted = format!(
            "{scheme}+sentinel://{}/{primary}{}",
            addresses.join(","),
            suffix.unwrap_or_default()
        );

        Ok(Some(Self {
            sentinels: Some(Sentinels {
                urls,
                primary: primary.to_owned(),
            }),
            redacted,
            ..first
        }))
    }

    /// Returns the URL of another server, with the same credentials and options.
    pub(crate) fn with_address(&self, host: &str, port: u16) -> Self {
        // A cluster node that doesn't know its own address reports an empty host.
        let host = if host.is_empty() { self.host_and_port().0 } else { host };
        let info = self.info.clone().set_addr(ConnectionAddr::Tcp(host.to_owned(), port));
        let redacted = format!(
            "{}://{}",
            scheme(self.certificates.is_some()),
            format_address(host, port)
        );

        Self {
            info,
            sentinels: None,
            redacted,
            ..self.clone()
        }
    }

    /// Returns the URL without the user, password and database.
    pub(crate) fn without_login(&self) -> Self {
        let settings = RedisConnectionInfo::default().set_protocol(ProtocolVersion::RESP3);
        Self {
            info: self.info.clone().set_redis_settings(settings),
            ..self.clone()
        }
    }

    /// Returns the URL without the database.
    pub(crate) fn without_database(&self) -> Self {
        let settings = self.info.redis_settings().clone().set_db(0);
        Self {
            info: self.info.clone().set_redis_settings(settings),
            ..self.clone()
        }
    }

    /// Returns the sentinels and their primary's name, or `None` if the URL points directly at a server.
    pub(crate) fn sentinels(&self) -> Option<(Vec<Self>, &str)> {
        self.sentinels
            .as_ref()
            .map(|sentinels| (sentinels.urls.clone(), sentinels.primary.as_str()))
    }

    /// Returns whether the URL points directly at the server rather than at its sentinels.
    #[must_use]
    pub fn is_direct(&self) -> bool {
        self.sentinels.is_none()
    }

    /// Returns the namespace given in the URL, as in `redis://host/0?namespace=shop`.
    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Returns whether both URLs name the same database of the same server, whatever their credentials and options.
    ///
    /// A server is identified by its address, or by its name in Sentinel. Nothing that it reports would do, because a
    /// server that has lost its data must still count as the same one.
    #[doc(hidden)]
    #[must_use]
    pub fn is_same_server(&self, other: &Self) -> bool {
        let is_same_address = match (&self.sentinels, &other.sentinels) {
            (Some(own), Some(other)) => own.primary == other.primary,
            (None, None) => self.info.addr() == other.info.addr(),
            _ => false,
        };
        is_same_address && self.database() == other.database()
    }

    /// Returns whether the server is on this machine, at a Unix socket or a loopback address.
    #[must_use]
    pub fn is_local(&self) -> bool {
        let (host, _) = self.host_and_port();
        let is_loopback = |ip: IpAddr| ip.is_loopback();
        let is_local_host =
            host.is_empty() || host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(is_loopback);
        // Local sentinels may point to a remote server.
        is_local_host && self.sentinels.is_none()
    }

    pub(crate) fn connection_info(&self) -> &ConnectionInfo {
        &self.info
    }

    /// Returns the server's host and port. The host is empty for a Unix socket.
    pub(crate) fn host_and_port(&self) -> (&str, u16) {
        match self.info.addr() {
            ConnectionAddr::Tcp(host, port) => (host, *port),
            _ => ("", 0),
        }
    }

    pub(crate) fn configured_address(&self) -> &str {
        &self.configured_address
    }

    pub(crate) fn memory_budget(&self) -> Option<u64> {
        self.memory_budget
    }

    pub(crate) fn certificates(&self) -> Option<&Certificates> {
        self.certificates.as_ref()
    }

    /// Returns the configuration for `fred`, which makes the blocking calls on a dedicated connection. It connects to
    /// `address` if one is given, and otherwise resolves the host name. The database is left out, because `fred` only
    /// supports the first 256.
    pub(crate) fn fred_config(&self, address: Option<IpAddr>) -> Result<FredConfig, Fault> {
        let settings = self.info.redis_settings();
        let server = match (self.info.addr(), self.host_and_port()) {
            // On other platforms, the `redis` crate rejects such a URL.
            #[cfg(unix)]
            (ConnectionAddr::Unix(path), _) => ServerConfig::Unix { path: path.clone() },
            (_, (host, port)) => {
                let server = match address {
                    Some(address) => Server::new_with_tls(address.to_string(), port, Some(host.to_owned())),
                    None => Server::new_with_tls(host, port, None),
                };
                ServerConfig::Centralized { server }
            }
        };

        let tls = self.certificates.as_ref().map(Certificates::load).transpose()?;
        Ok(FredConfig {
            username: settings.username().map(str::to_owned),
            password: settings.password().map(str::to_owned),
            server,
            tls: tls.map(|config| TlsConnector::from(config).into()),
            ..FredConfig::default()
        })
    }

    pub(crate) fn database(&self) -> i64 {
        self.info.redis_settings().db()
    }
}

/// Returns whether an unencoded character cut the URL's credentials short, so that part of the password was parsed as
/// the port.
fn has_truncated_login(url: &Url) -> bool {
    url.path().contains('@')
        || url.query_pairs().any(|(name, _)| name.contains('@'))
        || url.fragment().is_some_and(|fragment| fragment.contains('@'))
}

fn scheme(has_tls: bool) -> &'static str {
    if has_tls { "rediss" } else { "redis" }
}

fn format_address(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Returns the URL's query string, keeping only the parameters about certificates and memory.
fn saved_query(url: &Url) -> String {
    let is_kept = |part: &&str| {
        let name = part.split('=').next().unwrap_or_default();
        CERTIFICATE_PARAMETERS.contains(&name) || [VERIFY_PARAMETER, BUDGET_PARAMETER].contains(&name)
    };
    let kept: Vec<&str> = url.query().unwrap_or_default().split('&').filter(is_kept).collect();
    if kept.is_empty() {
        String::new()
    } else {
        format!("?{}", kept.join("&"))
    }
}

impl fmt::Display for RedisUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.redacted)
    }
}

impl fmt::Debug for RedisUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RedisUrl({self})")
    }
}

/// Timeouts for talking to the server. Each is measured from the connection's last progress, so a call that's large, or
/// queued behind others, may take longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    /// The timeout for opening a connection, which takes two to four round trips, and for each call that inspects the
    /// server.
    pub connect: Duration,
    /// The timeout for the reply to a single call.
    pub call: Duration,
}

impl Deadlines {
    /// Returns the timeout for looking up a host name, which comes before `connect`. By default, that outlasts the 5 s
    /// after which a resolver repeats a lost query.
    pub(crate) fn lookup(self) -> Duration {
        6 * self.connect
    }
}

impl Default for Deadlines {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(1),
            call: Duration::from_secs(2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_is_identified_by_its_address_or_sentinel_name_and_its_database() -> Result<()> {
        for (one, two, is_same) in [
            ("redis://a", "rediss://me:secret@a:6379/0?namespace=x", true),
            ("redis://a", "redis://b", false),
            ("redis://a", "redis://a:6380", false),
            ("redis://a", "redis://a/1", false),
            ("redis+sentinel://a,b/shop", "redis+sentinel://c/shop", true),
            ("redis+sentinel://a/shop", "redis+sentinel://a/other", false),
            ("redis+sentinel://a/shop", "redis+sentinel://a/shop/1", false),
            ("redis+sentinel://a/shop", "redis://a:26379", false),
        ] {
            let saved = RedisUrl::parse(&RedisUrl::parse(two)?.to_string())?;
            assert_eq!(RedisUrl::parse(one)?.is_same_server(&saved), is_same, "{one} {two}");
        }
        Ok(())
    }

    #[test]
    fn password_is_never_displayed() {
        let url = RedisUrl::parse("redis://ann:s3cret@example.org:7000/2").expect("a URL");
        assert_eq!(url.to_string(), "redis://example.org:7000/2");
        assert!(!format!("{url:?}").contains("s3cret"));

        for text in [
            "http://ann:s3cret@example.org",
            "redis://:s3cret",
            "redis+sentinel://:s3cret@one",
        ] {
            let error = RedisUrl::parse(text).expect_err("an invalid URL");
            assert!(!format!("{error} {error:?}").contains("s3cret"), "{error}");
        }
    }

    #[test]
    fn both_clients_get_the_same_address_and_login() {
        let url = RedisUrl::parse("redis://ann:s3cret@example.org:7000/2").expect("a URL");
        let fred = url.fred_config(None).expect("a configuration");
        assert_eq!(fred.server, ServerConfig::new_centralized("example.org", 7000));

        let resolved = url
            .fred_config(Some(IpAddr::from([10, 0, 0, 7])))
            .expect("a configuration");
        assert_eq!(
            resolved.server.hosts(),
            [Server::new_with_tls("10.0.0.7", 7000, Some("example.org".to_owned()))]
        );
        assert_eq!(
            (fred.username.as_deref(), fred.password.as_deref()),
            (Some("ann"), Some("s3cret"))
        );
        assert_eq!((url.connection_info().redis_settings().db(), url.database()), (2, 2));
    }

    #[test]
    fn unencoded_password_is_rejected_with_a_hint() {
        for password in ["s3/cret", "s3#cret", "s3?cret", "63/79", "63#79", "63?79"] {
            for text in [
                format!("redis://ann:{password}@example.org"),
                format!("redis+sentinel://ann:{password}@one/main"),
            ] {
                let error = RedisUrl::parse(&text).expect_err(&text).to_string();
                assert!(
                    error.contains("write / as %2F, # as %23, ? as %3F and % as %25"),
                    "{error}"
                );
                assert!(
                    !error.contains("s3") && !error.contains("cret") && !error.contains("63"),
                    "{error}"
                );
            }
        }

        let url = RedisUrl::parse("redis://:a%2Fb%23c%25d%3Fe@example.org").expect("a URL");
        assert_eq!(url.connection_info().redis_settings().password(), Some("a/b#c%d?e"));

        for text in [
            "unix:///home/ann@work/redis.sock",
            "rediss://example.org/0?cacert=/home/ann@work/ca.pem",
        ] {
            assert!(RedisUrl::parse(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn namespace_is_parsed_but_not_displayed() {
        for (url, redacted) in [
            ("rediss://example.org/2?namespace=shop", "rediss://example.org:6379/2"),
            (
                "unix:///run/redis.sock?db=3&namespace=shop",
                "unix:///run/redis.sock?db=3",
            ),
        ] {
            let url = RedisUrl::parse(url).expect("a URL");
            assert_eq!((url.namespace(), url.to_string().as_str()), (Some("shop"), redacted));
        }

        assert_eq!(RedisUrl::parse("redis://example.org").expect("a URL").namespace(), None);
    }

    #[test]
    fn loopback_addresses_and_sockets_are_local() {
        for (url, is_local) in [
            ("redis://localhost:7000", true),
            ("redis://127.0.0.2", true),
            ("rediss://[::1]:6379", true),
            ("unix:///run/redis.sock", true),
            ("redis://10.0.0.7", false),
            ("redis://localhost.example.org", false),
            ("redis://192.168.1.7", false),
        ] {
            assert_eq!(RedisUrl::parse(url).expect(url).is_local(), is_local, "{url}");
        }
    }

    #[test]
    fn url_without_a_password_round_trips() {
        for url in [
            "redis://example.org:7000/2",
            "redis://[::1]:7000",
            "rediss://example.org:6379/1?cacert=/etc/my%20ca.pem&cert=/c.pem&key=/k.pem",
            "unix:///run/redis.sock?db=3",
            "redis+sentinel://one:26379,two:7000/main/2",
            "rediss+sentinel://[::1]:26379/main?cacert=/c.pem",
        ] {
            assert_eq!(RedisUrl::parse(url).expect(url).to_string(), url);
        }
    }

    #[test]
    fn sentinels_have_their_own_default_port() {
        let url = RedisUrl::parse("redis+sentinel://ann:s3cret@one,[::1],two:7000/main").expect("a URL");
        assert_eq!(url.to_string(), "redis+sentinel://one:26379,[::1]:26379,two:7000/main");
        assert_eq!(url.with_address("three", 1).to_string(), "redis://three:1");
    }

    #[test]
    fn sockets_and_tls_are_accepted_and_other_schemes_are_not() {
        assert_eq!(
            RedisUrl::parse("unix:///run/redis.sock").expect("a socket").to_string(),
            "unix:///run/redis.sock"
        );
        assert_eq!(
            RedisUrl::parse("rediss://example.org").expect("TLS").to_string(),
            "rediss://example.org:6379"
        );

        let invalid_urls = [
            "",
            "localhost:6379",
            "http://localhost",
            "redis://",
            "rediss://a?cacert=b",
            "rediss://a?key=/b",
        ];
        let invalid_hosts = [
            "redis://a,b",
            "redis://a:1,b:2",
            "redis+sentinel://a",
            "redis+sentinel://a,,b/main",
        ];
        for text in invalid_urls.into_iter().chain(invalid_hosts) {
            assert!(matches!(RedisUrl::parse(text), Err(Error::Invalid { .. })), "{text:?}");
        }
    }
}
