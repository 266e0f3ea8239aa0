//! A workspace of its own: a scratch directory, and optionally a private Redis.

use agentcoord::{BackendChoice, Config, CoordinationClient, SessionBuilder};
use agentcoord_testkit::redis_server::RedisServer;

/// The namespace of workspaces that several hosts may share.
pub(crate) const SHARED: &str = "shared";

pub(crate) struct Place {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) redis_url: Option<String>,
    pub(crate) backend: BackendChoice,
    /// Killed with the place. A static server would outlive the tests.
    _server: Option<RedisServer>,
}

impl Place {
    pub(crate) fn files() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            redis_url: None,
            backend: BackendChoice::Files,
            _server: None,
        }
    }

    /// Creates a workspace with its own Redis.
    pub(crate) fn redis() -> Self {
        let server = RedisServer::start();
        let url = server.url();
        Self {
            _server: Some(server),
            ..Self::on(&url)
        }
    }

    /// Creates a workspace on a Redis that several hosts may share.
    pub(crate) fn shared() -> Self {
        Self {
            backend: BackendChoice::Redis,
            ..Self::redis()
        }
    }

    pub(crate) fn on(url: &str) -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            redis_url: Some(url.to_owned()),
            backend: BackendChoice::Auto,
            _server: None,
        }
    }

    pub(crate) fn config(&self) -> Config {
        let mut config = Config::new(self.dir.path(), self.dir.path().join("state"));
        config.redis_url.clone_from(&self.redis_url);
        config.backend = self.backend;
        config.namespace = (self.backend == BackendChoice::Redis).then(|| SHARED.to_owned());
        config
    }

    pub(crate) fn session(&self, name: &str) -> SessionBuilder {
        let builder = CoordinationClient::session(name)
            .role("Engineer")
            .dir(self.dir.path())
            .state_dir(self.dir.path().join("state"))
            .backend(self.backend);
        let builder = if self.backend == BackendChoice::Redis {
            builder.namespace(SHARED)
        } else {
            builder
        };
        match &self.redis_url {
            Some(url) => builder.redis_url(url),
            None => builder,
        }
    }
}
