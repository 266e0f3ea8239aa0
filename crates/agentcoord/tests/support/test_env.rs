//! An isolated workspace: a temporary directory, and optionally a private Redis.

use agentcoord::CoordinationClient;
use agentcoord::backend::{BackendChoice, Config, Connection};
use agentcoord::session::SessionBuilder;
use agentcoord_fs::{Namespace, StateDir};
use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;

/// The namespace for workspaces that several hosts share.
pub(crate) const SHARED: &str = "shared";

pub(crate) struct TestEnv {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) redis_url: Option<String>,
    pub(crate) backend: BackendChoice,
    /// Whether a slow reply from Redis is never taken for an outage.
    pub(crate) is_patient: bool,
    /// Killed on drop. A static server would outlive the tests.
    _server: Option<RedisServer>,
}

impl TestEnv {
    pub(crate) fn sqlite() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            redis_url: None,
            backend: BackendChoice::Sqlite,
            is_patient: false,
            _server: None,
        }
    }

    /// Creates a workspace with its own Redis.
    pub(crate) fn redis() -> Self {
        let server = RedisServer::start();
        let url = server.url();
        Self {
            _server: Some(server),
            ..Self::with_redis_at(&url).patient()
        }
    }

    /// Creates a workspace on a Redis that several hosts may share.
    pub(crate) fn shared() -> Self {
        Self {
            backend: BackendChoice::Redis,
            ..Self::redis()
        }
    }

    /// Creates a workspace that uses an existing Redis, and falls back to SQLite.
    pub(crate) fn with_redis_at(url: &str) -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            redis_url: Some(url.to_owned()),
            backend: BackendChoice::Auto,
            is_patient: false,
            _server: None,
        }
    }

    /// Creates one host of a workspace that's shared through an existing Redis.
    pub(crate) fn shared_at(url: &str) -> Self {
        Self {
            backend: BackendChoice::Redis,
            ..Self::with_redis_at(url)
        }
    }

    /// Waits for Redis however long it takes. Use this unless the test expects a failover or an error, because a busy
    /// machine can delay a reply for long enough to cause either.
    pub(crate) fn patient(self) -> Self {
        Self {
            is_patient: true,
            ..self
        }
    }

    pub(crate) fn config(&self) -> Config {
        let mut config = Config::new(self.dir.path(), self.dir.path().join("state"));
        config.redis_url.clone_from(&self.redis_url);
        config.backend = self.backend;
        config.namespace = (self.backend == BackendChoice::Redis).then(|| SHARED.to_owned());
        if self.is_patient {
            config.detection = TEST_TIMEOUT;
            config.patience = TEST_TIMEOUT;
        }
        config
    }

    pub(crate) fn session(&self, name: &str) -> SessionBuilder {
        let mut builder = CoordinationClient::session(name)
            .isolated()
            .role("Engineer")
            .dir(self.dir.path())
            .state_dir(self.dir.path().join("state"))
            .backend(self.backend);

        if self.backend == BackendChoice::Redis {
            builder = builder.namespace(SHARED);
        }
        if let Some(url) = &self.redis_url {
            builder = builder.redis_url(url);
        }
        if self.is_patient {
            builder = builder.detection(TEST_TIMEOUT).patience(TEST_TIMEOUT);
        }
        builder
    }
}

/// Opens a workspace's local state directly.
pub(crate) fn open_namespace(env: &TestEnv, connection: &Connection) -> Namespace {
    let state_dir = StateDir::open(env.dir.path().join("state")).unwrap();
    Namespace::open(&state_dir, connection.namespace()).unwrap()
}
