//! The certificate of a server: which one is accepted beside those that its authority has issued, and what to do about
//! one that is not.

use std::sync::Arc;

use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{CertificateError, DigitallySignedStruct, Error as TlsError, SignatureScheme};

/// Accepts also a server that shows one of the authorities themselves, such as a self-signed certificate.
///
/// The owner of an authority's key can issue a certificate for any server, so it proves no more to ask whether this one
/// is for this server.
#[derive(Debug)]
pub(crate) struct OrAuthority {
    pub(crate) issued: Arc<WebPkiServerVerifier>,
    pub(crate) authorities: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for OrAuthority {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        match self
            .issued
            .verify_server_cert(shown, intermediates, name, ocsp_response, now)
        {
            // All other faults still count, such as a past date.
            Err(TlsError::InvalidCertificate(fault))
                if is_for_others(&fault) && self.authorities.iter().any(|authority| authority == shown) =>
            {
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.issued.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        self.issued.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.issued.supported_verify_schemes()
    }
}

/// Returns whether a certificate is refused only because it is for other uses or names.
fn is_for_others(fault: &CertificateError) -> bool {
    matches!(
        fault,
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
    ) || matches!(cause(fault), Some(webpki::Error::CaUsedAsEndEntity))
}

fn cause(fault: &CertificateError) -> Option<&webpki::Error> {
    let CertificateError::Other(other) = fault else {
        return None;
    };
    other.0.downcast_ref()
}

/// Returns why a certificate is refused, and what to do.
pub(crate) fn refusal(fault: &CertificateError) -> String {
    match (fault, cause(fault)) {
        (CertificateError::UnknownIssuer, _) => {
            "has a certificate of an unknown issuer: name the file of its authority with `?cacert=/path`".to_owned()
        }
        (_, Some(webpki::Error::CaUsedAsEndEntity)) => {
            "has a self-signed certificate: name the file of this certificate with `?cacert=/path`".to_owned()
        }
        (_, Some(webpki::Error::UnsupportedCertVersion)) => {
            "has a certificate of X.509 version 1, which names no server: issue one of version 3 for its host name, as \
             `openssl x509 -req -extfile` does"
                .to_owned()
        }
        _ => format!("has an invalid certificate: {fault}"),
    }
}
