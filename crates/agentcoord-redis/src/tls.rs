//! TLS configuration: which certificates to trust and which one to present. Both client crates share it.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use agentcoord_core::{Error, Result};
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use url::Url;

use crate::certificate::{AnyCertificate, Verifier};
use crate::error::Fault;

/// The URL parameters that specify certificate files. They're named after redis-cli's options.
pub(crate) const CERTIFICATE_PARAMETERS: [&str; 3] = ["cacert", "cert", "key"];
/// The URL parameter that turns verification off. It's named after redis-py's option.
pub(crate) const VERIFY_PARAMETER: &str = "ssl_cert_reqs";

/// The CAs that this machine trusts.
static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    // A machine without any can still use a private CA.
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// The certificate files given in a URL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Certificates {
    /// The CAs to trust instead of the system's.
    authorities: Option<PathBuf>,
    /// The client certificate and its key.
    identity: Option<(PathBuf, PathBuf)>,
    /// Whether to accept any server certificate.
    skips_verification: bool,
    /// The host in the URL, which stays the same after a redirect.
    configured_host: Option<ServerName<'static>>,
}

impl Certificates {
    /// Reads the parameters of a URL.
    pub(crate) fn from_url(url: &Url) -> Result<Self> {
        let [authorities, cert, key] = CERTIFICATE_PARAMETERS.map(|name| path_parameter(url, name));

        let identity = match (cert?, key?) {
            (Some(cert), Some(key)) => Some((cert, key)),
            (None, None) => None,
            _ => {
                return Err(Error::invalid(
                    "redis url",
                    "only one of `cert` and `key`",
                    "both or neither",
                ));
            }
        };

        Ok(Self {
            authorities: authorities?,
            identity,
            skips_verification: skips_verification(url),
            configured_host: url.host_str().and_then(|host| host.to_owned().try_into().ok()),
        })
    }

    /// Loads the files and builds the client configuration.
    pub(crate) fn load(&self) -> Result<ClientConfig, Fault> {
        let tls_fault =
            |error: &dyn Display| Fault::tls(format!("could not use the certificates in the Redis URL: {error}"));

        // This only warns in users' builds, which may pick a newer rustls than our lock file does.
        #[allow(
            deprecated,
            reason = "ring is already a dependency, and the alternative is a large C library"
        )]
        let provider = Arc::new(ring::default_provider());
        let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| tls_fault(&error))?;

        let (roots, authorities) = match &self.authorities {
            _ if self.skips_verification => (Arc::new(RootCertStore::empty()), Vec::new()),
            Some(file) => {
                let authorities = read_certificates(file)?;
                let mut roots = RootCertStore::empty();
                for authority in &authorities {
                    roots.add(authority.clone()).map_err(|error| tls_fault(&error))?;
                }
                (Arc::new(roots), authorities)
            }
            None => (Arc::clone(&SYSTEM_ROOTS), Vec::new()),
        };

        let config = if self.skips_verification {
            let verifier = AnyCertificate(provider.signature_verification_algorithms);
            config.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
        } else if roots.is_empty() {
            // A verifier can't be built without a CA. This rejects every server for its unknown issuer.
            config.with_root_certificates(roots)
        } else {
            let inner = WebPkiServerVerifier::builder_with_provider(roots, provider).build();
            let verifier = Verifier {
                inner: inner.map_err(|error| tls_fault(&error))?,
                authorities,
                configured_host: self.configured_host.clone(),
            };
            config.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
        };

        match &self.identity {
            Some((cert, key)) => {
                let private_key = PrivateKeyDer::from_pem_file(key).map_err(|error| unreadable_file(key, &error))?;
                config
                    .with_client_auth_cert(read_certificates(cert)?, private_key)
                    .map_err(|error| tls_fault(&error))
            }
            None => Ok(config.with_no_client_auth()),
        }
    }
}

/// Returns whether the URL turns verification off, in redis-py's spelling or Celery's. Any other value leaves it on.
fn skips_verification(url: &Url) -> bool {
    url.query_pairs()
        .any(|(key, value)| key == VERIFY_PARAMETER && matches!(value.to_lowercase().as_str(), "none" | "cert_none"))
}

/// Returns the path in one of the URL's query parameters.
fn path_parameter(url: &Url, name: &str) -> Result<Option<PathBuf>> {
    let Some((_, path)) = url.query_pairs().find(|(key, _)| key == name) else {
        return Ok(None);
    };
    let path = path.into_owned();

    // The URL is saved, and later commands may run in other directories.
    if !Path::new(&path).is_absolute() {
        return Err(Error::invalid(
            "certificate file in the redis url",
            path,
            "an absolute path",
        ));
    }
    Ok(Some(path.into()))
}

fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let certificates = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match certificates {
        Ok(certificates) if certificates.is_empty() => Err(unreadable_file(file, &pem::Error::NoItemsFound)),
        other => other.map_err(|error| unreadable_file(file, &error)),
    }
}

fn unreadable_file(file: &Path, error: &pem::Error) -> Fault {
    let reason = match error {
        pem::Error::Io(error) => error.to_string(),
        pem::Error::NoItemsFound => "no certificate or key in PEM format was found".to_owned(),
        other => other.to_string(),
    };
    Fault::tls(format!(
        "could not read the TLS file {} from the Redis URL: {reason}",
        file.display()
    ))
}
