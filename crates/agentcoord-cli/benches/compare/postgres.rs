//! A private PostgreSQL server with default settings, for DBOS.

use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::Outcome;
use crate::programs::run;

/// The user to run as instead of root, which PostgreSQL refuses.
const NOBODY: u32 = 65_534;

/// A server that's stopped on drop.
pub(crate) struct Postgres {
    programs: PathBuf,
    dir: TempDir,
    port: u16,
}

impl Postgres {
    pub(crate) fn start() -> Outcome<Self> {
        let found = Command::new("pg_config").arg("--bindir").output();
        let found = found.map_err(|error| format!("this measurement needs PostgreSQL to be installed: {error}"))?;
        let server = Self {
            programs: String::from_utf8(found.stdout)?.trim().into(),
            dir: tempfile::tempdir()?,
            port: TcpListener::bind("127.0.0.1:0")?.local_addr()?.port(),
        };
        if server.dir.path().metadata()?.uid() == 0 {
            chown(&server.dir, Some(NOBODY), None)?;
        }

        server.control(&["init", "-o", "--username=bench --auth=trust --encoding=UTF8"])?;
        let address = format!("-h 127.0.0.1 -p {} -k ''", server.port);
        server.control(&["start", "--log=log", "-o", &address])?;
        Ok(server)
    }

    pub(crate) fn url(&self) -> String {
        format!("postgresql://bench@127.0.0.1:{}/postgres", self.port)
    }

    fn control(&self, arguments: &[&str]) -> Outcome<()> {
        let mut command = Command::new(self.programs.join("pg_ctl"));
        command.args(arguments).arg("--pgdata=data").current_dir(&self.dir);
        command.uid(self.dir.path().metadata()?.uid());
        run(command)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // This fails if the server never started.
        drop(self.control(&["stop", "--mode=immediate"]));
    }
}
