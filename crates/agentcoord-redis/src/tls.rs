//! TLS configuration: which certificates to trust and which one to present. Both client crates share it.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use agentcoord_core::{Error, Result};
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use url::Url;

use crate::certificate::OrAuthority;
use crate::error::Fault;

/// The URL parameters that specify certificate files. They're named after redis-cli's options.
pub(crate) const PARAMETERS: [&str; 3] = ["cacert", "cert", "key"];

/// The CAs that this machine trusts.
static SYSTEM: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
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
    own: Option<(PathBuf, PathBuf)>,
}

impl Certificates {
    /// Reads the parameters of a URL.
    pub(crate) fn of(url: &Url) -> Result<Self> {
        let [authorities, cert, key] = PARAMETERS.map(|name| {
            let path = url
                .query_pairs()
                .find(|(given, _)| given == name)
                .map(|(_, path)| path.into_owned());
            // The URL is saved, and later commands may run in other directories.
            let absolute = |path: String| match Path::new(&path) {
                file if file.is_absolute() => Ok(file.to_owned()),
                _ => Err(Error::invalid(
                    "certificate file in the redis url",
                    path,
                    "an absolute path",
                )),
            };
            path.map(absolute).transpose()
        });
        let own = match (cert?, key?) {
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
            own,
        })
    }

    /// Loads the files and builds the client configuration.
    pub(crate) fn load(&self) -> Result<ClientConfig, Fault> {
        let wrong =
            |error: &dyn Display| Fault::tls(format!("could not use the certificates in the Redis URL: {error}"));
        // This only warns in users' builds, which may pick a newer rustls than our lock file does.
        #[allow(
            deprecated,
            reason = "ring is already a dependency, and the alternative is a large C library"
        )]
        let provider = Arc::new(ring::default_provider());
        let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| wrong(&error))?;
        let config = match &self.authorities {
            Some(file) => {
                let (mut roots, authorities) = (RootCertStore::empty(), chain(file)?);
                for authority in &authorities {
                    roots.add(authority.clone()).map_err(|error| wrong(&error))?;
                }
                let issued = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
                let issued = issued.map_err(|error| wrong(&error))?;
                config
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::new(OrAuthority { issued, authorities }))
            }
            None => config.with_root_certificates(Arc::clone(&SYSTEM)),
        };
        match &self.own {
            Some((cert, key)) => {
                let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| unreadable(key, &error))?;
                config
                    .with_client_auth_cert(chain(cert)?, secret)
                    .map_err(|error| wrong(&error))
            }
            None => Ok(config.with_no_client_auth()),
        }
    }
}

fn chain(file: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let certificates = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match certificates {
        Ok(certificates) if certificates.is_empty() => Err(unreadable(file, &pem::Error::NoItemsFound)),
        other => other.map_err(|error| unreadable(file, &error)),
    }
}

fn unreadable(file: &Path, error: &pem::Error) -> Fault {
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
