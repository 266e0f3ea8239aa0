//! Adds outcomes to a workspace's event log, as hooks and landings do.

use std::path::Path;

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::core::op::Actor;
use agentcoord::monitoring::outcome::{self, Outcome};
use tokio::runtime::{Builder, Runtime};

pub(crate) struct Recorder {
    connection: Connection,
    runtime: Runtime,
}

impl Recorder {
    /// Opens the SQLite backend of the repository at `root`.
    pub(crate) fn open(root: &Path) -> Self {
        Self::open_with(root, |config| config.backend = BackendChoice::Sqlite)
    }

    pub(crate) fn open_with(root: &Path, configure: impl FnOnce(&mut Config)) -> Self {
        let mut config = Config::new(root, root.join(".git/agentcoord"));
        configure(&mut config);

        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let connection = runtime
            .block_on(Connection::open(config, ProcessLifetime::OneShot))
            .unwrap();
        Self { connection, runtime }
    }

    pub(crate) fn record(&self, agent: &str, outcome: Outcome) {
        let who = format!("agent:{agent}");
        self.runtime
            .block_on(outcome::record(&self.connection, &Actor::System, &who, outcome));
    }
}
