//! Server certificates: which ones are accepted besides those issued by a trusted CA, and what to suggest when one is
//! rejected.

use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, Error as TlsError, SignatureScheme};

/// A verifier that accepts two more kinds of server than the standard one:
///
/// - One that presents one of the trusted CA certificates itself, such as a self-signed one. Whoever holds a CA's key
///   can issue a certificate for any server, so checking the name would prove nothing more.
/// - One that we were sent to by its IP address, with a certificate for the host in the URL. Cluster nodes and
///   sentinels usually only know each other's IP addresses.
#[derive(Debug)]
pub(crate) struct Verifier {
    pub(crate) inner: Arc<WebPkiServerVerifier>,
    pub(crate) authorities: Vec<CertificateDer<'static>>,
    pub(crate) configured_host: Option<ServerName<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        let verify = |name| {
            self.inner
                .verify_server_cert(end_entity, intermediates, name, ocsp_response, now)
        };
        let result = match (name, &self.configured_host) {
            (ServerName::IpAddress(_), Some(host)) => verify(name).or_else(|_| verify(host)),
            _ => verify(name),
        };

        match result {
            // Any other problem, such as an expired certificate, is still an error.
            Err(TlsError::InvalidCertificate(error))
                if is_wrong_name_or_purpose(&error)
                    && self.authorities.iter().any(|authority| authority == end_entity) =>
            {
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.inner.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

/// A verifier for URLs that turn verification off. The connection is encrypted, but anyone could be at the other end.
#[derive(Debug)]
pub(crate) struct AnyCertificate(pub(crate) WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

/// Returns whether a certificate was rejected only because it was issued for another purpose or name.
fn is_wrong_name_or_purpose(error: &CertificateError) -> bool {
    matches!(
        error,
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
    ) || matches!(webpki_error(error), Some(webpki::Error::CaUsedAsEndEntity))
}

fn webpki_error(error: &CertificateError) -> Option<&webpki::Error> {
    let CertificateError::Other(other) = error else {
        return None;
    };
    other.0.downcast_ref()
}

/// Explains why a certificate was rejected, and how to fix it.
pub(crate) fn describe_rejection(error: &CertificateError) -> String {
    match (error, webpki_error(error)) {
        (CertificateError::UnknownIssuer, _) => {
            "has a certificate from an unknown issuer: specify the CA certificate with `?cacert=/path`, or if your \
             provider has none, turn verification off with `?ssl_cert_reqs=none`"
                .to_owned()
        }
        (_, Some(webpki::Error::CaUsedAsEndEntity)) => {
            "has a self-signed certificate: trust it by passing its file as `?cacert=/path`".to_owned()
        }
        (_, Some(webpki::Error::UnsupportedCertVersion)) => {
            "has an X.509 version 1 certificate, which can't name a server: issue a version 3 certificate for its host \
             name, for example with `openssl x509 -req -extfile`"
                .to_owned()
        }
        _ => format!("has an invalid certificate: {error}"),
    }
}
