//! TLS: which certificates are trusted, and which one is sent. Both client crates get the same configuration.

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

/// The parameters of a URL that name certificate files. They are the options of redis-cli.
pub(crate) const PARAMETERS: [&str; 3] = ["cacert", "cert", "key"];

/// The authorities that this machine trusts.
static SYSTEM: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    // A machine without them can still use a private authority.
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

/// The certificate files of a URL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Certificates {
    /// The authorities to trust instead of those of the system.
    authorities: Option<PathBuf>,
    /// The certificate of this client, and its key.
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
            // The URL is remembered, and later commands run in other directories.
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
                    "both, or none",
                ));
            }
        };
        Ok(Self {
            authorities: authorities?,
            own,
        })
    }

    /// Reads the files.
    pub(crate) fn load(&self) -> Result<ClientConfig, Fault> {
        let wrong = |error: &dyn Display| Fault::tls(format!("the certificates in the Redis URL do not work: {error}"));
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
        pem::Error::NoItemsFound => "it has none in PEM format".to_owned(),
        other => other.to_string(),
    };
    Fault::tls(format!(
        "{}, which the Redis URL names for TLS, cannot be read: {reason}",
        file.display()
    ))
}
