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
    pub fn generate() -> Self {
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
        let ca_cert = self.certificate();
        let key = self.file("authority.key");
        let alt_name = format!("subjectAltName=DNS:{host}");
        let leaf = "basicConstraints=critical,CA:false";

        self.sign(
            host,
            &["-CA", &ca_cert, "-CAkey", &key, "-addext", &alt_name, "-addext", leaf],
        );
        (self.file(&format!("{host}.crt")), self.file(&format!("{host}.key")))
    }

    /// Returns the paths to the CA certificate, which is self-signed and has no hostname, and its key.
    #[must_use]
    pub fn self_signed_files(&self) -> (String, String) {
        (self.certificate(), self.file("authority.key"))
    }

    /// Issues an X.509 version 1 certificate, which has no hostnames, and returns the paths to the certificate and its
    /// key.
    #[must_use]
    pub fn issue_version_1(&self) -> (String, String) {
        let (ca_cert, ca_key) = self.self_signed_files();
        let cert = self.file("old.crt");
        let key = self.file("authority.key");
        let request = self.file("old.csr");

        run_openssl(&["req", "-new", "-key", &key, "-subj", "/CN=old", "-out", &request]);
        run_openssl(&[
            "x509",
            "-req",
            "-in",
            &request,
            "-CA",
            &ca_cert,
            "-CAkey",
            &ca_key,
            "-set_serial",
            "1",
            "-out",
            &cert,
        ]);
        (cert, key)
    }

    fn sign(&self, name: &str, options: &[&str]) {
        let subject = format!("/CN={name}");
        let cert = format!("{name}.crt");
        let key = format!("{name}.key");

        let new_key = [
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:prime256v1",
            "-nodes",
        ];
        let files = ["-out", &self.file(&cert), "-keyout", &self.file(&key)];
        run_openssl(&[&new_key[..], &["-days", "2", "-subj", &subject], &files, options].concat());
    }

    fn file(&self, name: &str) -> String {
        let path: PathBuf = self.0.path().join(name);
        path.display().to_string()
    }
}

fn run_openssl(args: &[&str]) {
    let output = Command::new("openssl")
        .args(args)
        .output()
        .expect("openssl must be installed to run this test");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
