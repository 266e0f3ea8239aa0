//! The child process that [`ChildConfig::start`] starts.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::failpoint;
use agentcoord::core::lock::{LockMode, LockPath};
use agentcoord::core::task::NewTask;
use agentcoord::lock::FileLock;
use agentcoord_testkit::history::Recorder;
use agentcoord_testkit::history::locks::{Call, Outcome};
use agentcoord_testkit::{TEST_TIMEOUT, disturbance, wait};
use rustix::process::{Pid, Signal, getpid, kill_process};

use super::process::{
    CONFIG_VAR, ChildConfig, Fault, FaultKind, IDLE_ACK, IDLE_REQUEST, READY, RESUME, history_dir, own_lock_path,
    signal_file, with_test_timeouts,
};

/// The pause between rounds of work, like an agent's pause between requests.
const ROUND_INTERVAL: Duration = Duration::from_millis(20);
/// Added to a process's number for the history that records its death, because history numbers must be unique.
const DEATH_HISTORY_OFFSET: u32 = 1_000;

/// The state of this process's failpoint hook.
struct Hook {
    config: ChildConfig,
    fault: Fault,
    is_counting: AtomicBool,
    count: AtomicU32,
}

static HOOK: OnceLock<Hook> = OnceLock::new();

fn on_failpoint(failpoint: &'static str) {
    let Some(Hook {
        config,
        fault,
        is_counting,
        count,
    }) = HOOK.get()
    else {
        return;
    };

    if failpoint == fault.after && !is_counting.load(Ordering::SeqCst) {
        if fault.kills_redis {
            let pid = fs::read_to_string(config.dir.join("redis.pid"))
                .unwrap()
                .parse()
                .unwrap();
            kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
        }
        is_counting.store(true, Ordering::SeqCst);
        return;
    }

    if failpoint != fault.failpoint
        || !is_counting.load(Ordering::SeqCst)
        || count.fetch_add(1, Ordering::SeqCst) + 1 != fault.nth
    {
        return;
    }

    fs::write(signal_file(config, "reached"), failpoint).unwrap();
    if fault.kind != FaultKind::Kill {
        if fault.kind == FaultKind::Suspend {
            kill_process(getpid(), Signal::STOP).unwrap();
        }
        // The signal may stop another thread first, so this one has to wait explicitly.
        wait::until("the signal to resume", || signal_file(config, RESUME).exists());
        return;
    }

    Recorder::create(&history_dir(&config.dir), DEATH_HISTORY_OFFSET + config.process).invoke(Call::End {
        process: config.process,
    });
    kill_process(getpid(), Signal::KILL).unwrap();
}

/// Runs as a child process when started by [`ChildConfig::start`]. Otherwise, it does nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn child_process_runs_its_workload() {
    let Ok(config) = std::env::var(CONFIG_VAR) else { return };
    let config: ChildConfig = serde_json::from_str(&config).unwrap();
    disturbance::start(&config.dir.join("state"), config.process.into());

    if let Some(fault) = config.fault.clone() {
        let hook = Hook {
            config: config.clone(),
            is_counting: AtomicBool::new(fault.after.is_empty()),
            count: AtomicU32::new(0),
            fault,
        };
        assert!(HOOK.set(hook).is_ok());
        failpoint::hook(on_failpoint);
    }

    let request_log = OpenOptions::new()
        .create(true)
        .append(true)
        .open(signal_file(&config, "diary"))
        .unwrap();
    let recorder = Recorder::create(&history_dir(&config.dir), config.process);

    let session = CoordinationClient::session(format!("process-{}", config.process))
        .isolated()
        .role("Engineer");
    let session = session
        .dir(&config.dir)
        .state_dir(config.dir.join("state"))
        .redis_url(&config.redis_url);
    let session = with_test_timeouts(session).await.unwrap();
    fs::write(signal_file(&config, "client"), session.connection().client().as_str()).unwrap();

    let worker = Worker {
        config,
        session,
        request_log,
        recorder,
    };
    worker.run().await;
}

struct Worker {
    config: ChildConfig,
    session: CoordinationClient,
    request_log: File,
    recorder: Recorder,
}

impl Worker {
    async fn run(mut self) {
        let number = self.config.process;
        let own_lock = self.lock(own_lock_path(number)).await;
        let tag = format!("of-{number}");
        self.create_task(NewTask::titled(format!("claimed by {number}")).tag(&tag))
            .await;
        let claimed = self.session.claim_task(tag).await.unwrap().unwrap();

        fs::write(signal_file(&self.config, READY), "").unwrap();
        wait::until_async("the signal to start", async || self.config.dir.join("go").exists()).await;
        on_failpoint(READY);

        if self.config.switches_manually {
            self.session
                .connection()
                .switch(EngineKind::Sqlite, "human:eve")
                .await
                .unwrap();
        }
        if let Some(title) = self.config.first_task.clone() {
            self.create_task(NewTask::titled(title)).await;
        }

        for round in 0.. {
            if self.config.dir.join("stop").exists() {
                break;
            }

            self.idle_while_asked().await;
            self.create_task(NewTask::titled(format!("task {round} of {number}")))
                .await;
            let shared = self.lock(LockPath::parse("shared/x").unwrap()).await;
            self.release(shared, "shared/x").await;
            tokio::time::sleep(ROUND_INTERVAL).await;
        }

        claimed.complete(()).await.unwrap();
        self.release(own_lock, own_lock_path(number).as_str()).await;
        self.session.close().await.unwrap();
    }

    /// Holds nothing and sends no requests for as long as the test asks.
    async fn idle_while_asked(&self) {
        while signal_file(&self.config, IDLE_REQUEST).exists() {
            fs::write(signal_file(&self.config, IDLE_ACK), "").unwrap();
            tokio::time::sleep(ROUND_INTERVAL).await;
        }
    }

    async fn create_task(&mut self, task: NewTask) {
        let title = task.title.clone();
        self.request_log
            .write_all(format!("asked {title}\n").as_bytes())
            .unwrap();
        self.session.create_task(task).await.unwrap();
        self.request_log
            .write_all(format!("acknowledged {title}\n").as_bytes())
            .unwrap();
    }

    async fn lock(&mut self, path: LockPath) -> FileLock {
        lock(&self.session, &mut self.recorder, path).await
    }

    async fn release(&mut self, held: FileLock, path: &str) {
        release(&mut self.recorder, held, LockPath::parse(path).unwrap()).await;
    }
}

pub(super) async fn lock(session: &CoordinationClient, recorder: &mut Recorder, path: LockPath) -> FileLock {
    let call = Call::Acquire {
        paths: vec![path.clone()],
        mode: LockMode::Exclusive,
        owner: String::new(),
    };

    let call_id = recorder.invoke(call);
    let held = session.lock_file(path.as_str()).wait(TEST_TIMEOUT).await.unwrap();
    recorder.complete(call_id, Outcome::Granted(held.token()));
    held
}

pub(super) async fn release(recorder: &mut Recorder, held: FileLock, path: LockPath) {
    let call_id = recorder.invoke(Call::Release {
        paths: vec![path],
        token: held.token(),
    });
    held.release().await.unwrap();
    recorder.complete(call_id, Outcome::Released);
}
