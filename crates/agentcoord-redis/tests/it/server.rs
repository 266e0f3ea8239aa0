//! Fixtures: a private `redis-server` that's killed on drop, and a client for a namespace on it.

use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use agentcoord_core::agent::{Register, Registered, SessionKind};
use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Epoch, Id, RequestNo, Token};
use agentcoord_core::lock::{AcquireLock, LockPath, ReleaseLock};
use agentcoord_core::op::{Actor, Call, Op, Verb, answer};
use agentcoord_core::time::{Clock, Reading};
use agentcoord_core::{Error, Result};
use agentcoord_redis::{Admission, Deadlines, Meta, RedisEngine, RedisUrl, create_namespace, server_info};
use agentcoord_testkit::{TEST_TIMEOUT, wait};

/// Timeouts that only catch a hang. To reach one, a test pauses Tokio's clock.
pub(crate) const DEADLINES: Deadlines = Deadlines {
    connect: TEST_TIMEOUT,
    call: TEST_TIMEOUT,
};

/// A running server.
pub(crate) struct Server {
    child: Child,
    pub(crate) port: u16,
    directory: tempfile::TempDir,
}

impl Server {
    pub(crate) async fn start() -> Self {
        // Another process may take the port before the server binds it, so retry.
        for _ in 0..20 {
            let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
            let directory = tempfile::tempdir().unwrap();
            let mut server = Self {
                child: spawn_server(port, directory.path()),
                port,
                directory,
            };
            if server.wait_until_ready().await {
                return server;
            }
        }
        panic!("could not start redis-server: is it installed?");
    }

    /// Kills the server and starts it again on the same port, with the data that it has saved.
    pub(crate) async fn restart(&mut self) {
        self.kill();
        self.child = spawn_server(self.port, self.directory.path());
        assert!(self.wait_until_ready().await, "the server didn't restart");
    }

    pub(crate) fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    async fn wait_until_ready(&mut self) -> bool {
        let url = &self.url();
        wait::until_ok_async("Redis to start", || {
            let has_exited = self.child.try_wait().unwrap().is_some();
            async move {
                if has_exited {
                    return Ok(false);
                }
                server_info(url, "any", DEADLINES).await.map(|_| true)
            }
        })
        .await
    }

    pub(crate) fn url(&self) -> RedisUrl {
        RedisUrl::parse(&format!("redis://127.0.0.1:{}", self.port)).unwrap()
    }

    pub(crate) async fn connection(&self) -> redis::aio::MultiplexedConnection {
        let client = redis::Client::open(format!("redis://127.0.0.1:{}", self.port)).unwrap();
        // By default, the client only waits half a second for a reply.
        let config = redis::AsyncConnectionConfig::new()
            .set_connection_timeout(Some(TEST_TIMEOUT))
            .set_response_timeout(Some(TEST_TIMEOUT));
        client
            .get_multiplexed_async_connection_with_config(&config)
            .await
            .unwrap()
    }

    /// Runs a command, such as `["GET", "key"]`.
    pub(crate) async fn run<T: redis::FromRedisValue>(&self, args: &[&str]) -> T {
        let mut command = redis::cmd(args[0]);
        command.arg(&args[1..]);
        command.query_async(&mut self.connection().await).await.unwrap()
    }

    /// Returns how many commands the server has run, including those called by scripts.
    pub(crate) async fn command_count(&self) -> u64 {
        let stats: String = self.run(&["INFO", "commandstats"]).await;

        stats
            .lines()
            .filter_map(|line| line.strip_prefix("cmdstat_")?.split_once(":calls="))
            .filter(|(name, _)| !["fcall", "info", "hello", "client|setinfo"].contains(name))
            .filter_map(|(_, suffix)| suffix.split(',').next()?.parse::<u64>().ok())
            .sum()
    }

    /// Returns the digest of all data in the server.
    pub(crate) async fn digest(&self) -> String {
        self.run(&["DEBUG", "DIGEST"]).await
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn spawn_server(port: u16, directory: &Path) -> Child {
    Command::new("redis-server")
        .args(["--port", &port.to_string()])
        .args(["--bind", "127.0.0.1"])
        .args(["--save", ""])
        .args(["--appendonly", "yes"])
        .args(["--appendfsync", "always"])
        .args(["--enable-debug-command", "local"])
        .args(["--databases", "400"])
        .arg("--dir")
        .arg(directory)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("redis-server must be installed to run these tests")
}

/// A boot clock that only advances when a test says so. Wall-clock time comes from the server.
#[derive(Debug, Default)]
pub(crate) struct BootClock(AtomicU64);

impl BootClock {
    pub(crate) fn advance(&self, millis: u64) {
        self.0.fetch_add(millis, Ordering::SeqCst);
    }
}

impl Clock for BootClock {
    fn read(&self) -> Reading {
        Reading {
            wall: 0,
            own_wall: 0,
            boot_id: "boot".to_owned(),
            boot: self.0.load(Ordering::SeqCst),
        }
    }
}

/// A client of a namespace.
pub(crate) struct Client {
    pub(crate) engine: RedisEngine,
    pub(crate) namespace: String,
    pub(crate) admission: Admission,
    pub(crate) id: Id,
    pub(crate) boot: Arc<BootClock>,
    next_request: AtomicU64,
}

impl Client {
    /// Creates a namespace and returns a client for it.
    pub(crate) async fn create(server: &Server) -> Self {
        Self::create_at(server.url()).await
    }

    /// Like [`Self::create`], but connects to the given URL.
    pub(crate) async fn create_at(url: RedisUrl) -> Self {
        let namespace = format!("ns-{}", Id::random());
        let meta = Meta::new(Epoch(7), Id::random().to_string(), "1", "owner");
        let meta = create_namespace(&url, &namespace, &meta, DEADLINES).await.unwrap();

        let run_id = server_info(&url, &namespace, DEADLINES).await.unwrap().run_id;
        let admission = Admission {
            run_id,
            instance: meta.instance,
            epoch: meta.epoch,
            generation: meta.generation,
            owner: meta.owner,
        };

        Self::open_at(url, &namespace, admission)
    }

    /// Returns another client for an existing namespace.
    pub(crate) fn open(server: &Server, namespace: &str, admission: Admission) -> Self {
        Self::open_at(server.url(), namespace, admission)
    }

    /// Like [`Self::open`], but connects to the given URL.
    pub(crate) fn open_at(url: RedisUrl, namespace: &str, admission: Admission) -> Self {
        let boot = Arc::new(BootClock::default());
        let engine = RedisEngine::new(url, namespace, admission.clone(), DEADLINES, boot.clone()).unwrap();

        Self {
            engine,
            namespace: namespace.to_owned(),
            admission,
            id: Id::random(),
            boot,
            next_request: AtomicU64::new(1),
        }
    }

    pub(crate) fn encode<V: Verb>(&self, actor: &Actor, body: V) -> Call {
        let op = Op {
            epoch: self.admission.epoch,
            client: self.id.clone(),
            request: RequestNo(self.next_request.fetch_add(1, Ordering::SeqCst)),
            actor: actor.clone(),
            fence: None,
            body,
        };
        Call::encode(&op).unwrap()
    }

    pub(crate) async fn send<V: Verb>(&self, actor: &Actor, body: V) -> Result<V::Reply> {
        answer::<V>(&self.engine.step(self.encode(actor, body)).await?)
    }

    pub(crate) fn meta_key(&self) -> String {
        format!("ac:{{{}}}:meta", self.namespace)
    }

    /// Returns the full name of a key in the namespace's first generation.
    pub(crate) fn key(&self, suffix: &str) -> String {
        format!("ac:{{{}}}:1:{suffix}", self.namespace)
    }

    pub(crate) async fn register(&self, name: &str) -> (Actor, Registered) {
        let registered = self.send(&Actor::System, register(name)).await.unwrap();
        (Actor::Session(registered.session.clone()), registered)
    }
}

pub(crate) fn register(name: &str) -> Register {
    Register {
        agent: Id::random(),
        session: Id::random(),
        name: name.to_owned(),
        key: String::new(),
        role: "Engineer".to_owned(),
        working_on: None,
        capabilities: Vec::new(),
        host: "host".to_owned(),
        process: None,
        kind: SessionKind::Process,
        ttl: 30_000,
        parent: None,
        resume: false,
        metadata: None,
        is_generated: false,
        former_name: None,
    }
}

pub(crate) fn acquire(path: &str) -> AcquireLock {
    AcquireLock::new(vec![LockPath::parse(path).unwrap()])
}

/// Builds a request that releases all of a grant's paths.
pub(crate) fn release(number: Token) -> ReleaseLock {
    ReleaseLock {
        number,
        paths: Vec::new(),
    }
}

/// Asserts that the result is an `Unavailable` error, and returns its reason.
pub(crate) fn expect_unavailable<T: std::fmt::Debug>(result: Result<T>) -> String {
    match result {
        Err(Error::Unavailable { reason, .. }) => reason,
        other => panic!("expected Unavailable, not {other:?}"),
    }
}
