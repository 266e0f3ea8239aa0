//! A certificate authority for test servers and clients, built on the `openssl` command.

use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

/// An authority that only its own test trusts.
#[derive(Debug)]
pub struct Authority(TempDir);

impl Authority {
    /// Creates a certificate authority.
    #[must_use]
    pub fn found() -> Self {
        let authority = Self(tempfile::tempdir().expect("a directory for certificates"));
        authority.sign("authority", &["-addext", "basicConstraints=critical,CA:true"]);
        authority
    }

    /// Returns the path to the CA certificate.
    #[must_use]
    pub fn certificate(&self) -> String {
        self.file("authority.crt")
    }

    /// Issues a certificate for a host and returns the paths to the certificate and its key.
    #[must_use]
    pub fn issue(&self, host: &str) -> (String, String) {
        let (own, key, name) = (
            self.certificate(),
            self.file("authority.key"),
            format!("subjectAltName=DNS:{host}"),
        );
        let leaf = "basicConstraints=critical,CA:false";
        self.sign(host, &["-CA", &own, "-CAkey", &key, "-addext", &name, "-addext", leaf]);
        (self.file(&format!("{host}.crt")), self.file(&format!("{host}.key")))
    }

    /// Returns the paths to the CA certificate, which is self-signed and has no hostname, and its key.
    #[must_use]
    pub fn own(&self) -> (String, String) {
        (self.certificate(), self.file("authority.key"))
    }

    /// Issues an X.509 version 1 certificate, which has no hostnames, and returns the paths to the certificate and its
    /// key.
    #[must_use]
    pub fn issue_version_1(&self) -> (String, String) {
        let ((own, own_key), cert, key) = (self.own(), self.file("old.crt"), self.file("authority.key"));
        let request = self.file("old.csr");
        run(&["req", "-new", "-key", &key, "-subj", "/CN=old", "-out", &request]);
        run(&[
            "x509",
            "-req",
            "-in",
            &request,
            "-CA",
            &own,
            "-CAkey",
            &own_key,
            "-set_serial",
            "1",
            "-out",
            &cert,
        ]);
        (cert, key)
    }

    fn sign(&self, name: &str, options: &[&str]) {
        let (subject, cert, key) = (format!("/CN={name}"), format!("{name}.crt"), format!("{name}.key"));
        let new = [
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
            "-nodes",
        ];
        let files = ["-out", &self.file(&cert), "-keyout", &self.file(&key)];
        run(&[&new[..], &["-days", "2", "-subj", &subject], &files, options].concat());
    }

    fn file(&self, name: &str) -> String {
        let path: PathBuf = self.0.path().join(name);
        path.display().to_string()
    }
}

fn run(words: &[&str]) {
    let made = Command::new("openssl")
        .args(words)
        .output()
        .expect("openssl must be installed to run this test");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}
