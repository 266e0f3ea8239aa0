//! Detects connections that fail because the URL has the wrong scheme. A TLS server drops a plaintext connection, and a
//! plaintext server never replies to a TLS handshake, so both look like an outage.

use std::sync::Arc;
use std::time::Duration;

use redis::RedisError;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::Error as TlsError;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::config::RedisUrl;
use crate::error::Fault;
use crate::names;
use crate::tls::Certificates;

/// Given the `error` from logging in, returns a fault if the URL asks for plaintext but the server expects TLS.
pub(crate) async fn detect_tls_server(url: &RedisUrl, error: &RedisError) -> Option<Fault> {
    if url.certificates().is_some() || !error.is_connection_dropped() {
        return None;
    }

    let (host, port) = url.host_and_port();
    let name = ServerName::try_from(host.to_owned()).ok()?;
    let connector = TlsConnector::from(Arc::new(Certificates::default().load().ok()?));

    let socket = names::connect(host, port).await.ok()?;
    let has_tls = match connector.connect(name, socket).await {
        Ok(_) => true,
        // These errors show that the server speaks TLS, even if this client doesn't trust it.
        Err(error) => matches!(
            error.get_ref().and_then(|cause| cause.downcast_ref()),
            Some(TlsError::InvalidCertificate(_) | TlsError::AlertReceived(_))
        ),
    };
    if !has_tls {
        return None;
    }

    let reason = format!("{url} expects TLS: start the URL with `rediss`, not `redis`");
    Some(Fault::wrong_address(reason))
}

/// Returns a fault if the URL asks for TLS but the server speaks plaintext. Waits for `delay` first, by which time
/// most servers have completed the handshake and don't need probing.
pub(crate) async fn detect_plaintext_server(url: &RedisUrl, delay: Duration) -> Option<Fault> {
    tokio::time::sleep(delay).await;

    let (host, port) = url.host_and_port();
    let mut socket = names::connect(host, port).await.ok()?;
    socket.write_all(b"PING\r\n").await.ok()?;

    // Either a reply or an error, such as "authentication required".
    if !matches!(socket.read_u8().await.ok()?, b'+' | b'-') {
        return None;
    }

    let reason = format!("{url} does not use TLS: start the URL with `redis`, not `rediss`");
    Some(Fault::wrong_address(reason))
}
