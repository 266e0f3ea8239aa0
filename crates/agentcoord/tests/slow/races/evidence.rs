//! Saves enough evidence about a hung race to explain it without another run.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use agentcoord::core::agent::AgentRegistry;
use agentcoord::core::lock::FileLocks;
use tempfile::TempDir;

use super::Worker;

const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Saves the locks and their waiters, the agents, each process's stacks, and the race's directory with its histories.
/// Returns where they were saved.
pub(super) fn save(test: &str, worker: &Worker, running: &[(Worker, Child)]) -> PathBuf {
    let prefix = format!("{}-{}-", test.replace("::", "-"), worker.seed);
    let dir = TempDir::with_prefix_in(prefix, env!("CARGO_TARGET_TMPDIR"))
        .unwrap()
        .keep();

    for (worker, child) in running {
        fs::write(
            dir.join(format!("process-{}.txt", worker.process)),
            dump_stacks(child.id()),
        )
        .unwrap();
    }

    let reader = worker.clone();
    let store = std::thread::spawn(move || {
        reader.work(async |worker| tokio::time::timeout(READ_TIMEOUT, dump_state(worker)).await)
    });
    fs::write(dir.join("store.txt"), store.join().unwrap().unwrap_or_default()).unwrap();

    let copied = Command::new("cp")
        .arg("-a")
        .arg(&worker.dir)
        .arg(dir.join("race"))
        .status();
    assert!(copied.unwrap().success());
    dir
}

/// Returns the locks, their waiters and the agents.
async fn dump_state(worker: Worker) -> String {
    let store = worker.session().await.store().await.unwrap();
    let locks = FileLocks::list(&store).await;
    let agents = AgentRegistry::list(&store, true).await;
    format!("{locks:#?}\n{agents:#?}\n")
}

/// Returns a process's stack traces from gdb. Without gdb, it returns what the kernel reports about each thread.
fn dump_stacks(pid: u32) -> String {
    let gdb = Command::new("gdb")
        .args(["-p", &pid.to_string(), "-batch", "-ex", "thread apply all backtrace"])
        .output();
    if let Ok(output) = gdb
        && output.status.success()
    {
        return String::from_utf8_lossy(&output.stdout).into_owned();
    }

    let mut report = String::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten()
    {
        for file in ["comm", "wchan", "syscall", "stack"] {
            let text = fs::read_to_string(thread.path().join(file)).unwrap_or_default();
            report.push_str(&format!("{file}: {}\n", text.trim()));
        }
    }
    report
}

#[test]
fn evidence_includes_the_locks_and_the_histories() {
    let env = crate::support::test_env::TestEnv::sqlite();
    let pool = super::ProcessPool::new("saved", &env, 7, Duration::ZERO);
    let worker = pool.next.clone();
    fs::write(super::history_dir(&worker.dir).join("1"), "a history").unwrap();
    let child = Command::new("sleep").arg("1000").spawn().unwrap();
    let mut running = vec![(worker.clone(), child)];

    let saved = worker.work(async |worker| {
        let session = worker.session().await;
        let lock = session.lock_file("src/held.rs").await.unwrap();
        let saved = tokio::task::spawn_blocking(move || {
            let saved = save("saved", &worker, &running);
            running[0].1.kill().unwrap();
            running[0].1.wait().unwrap();
            saved
        });
        let saved = saved.await.unwrap();
        lock.release().await.unwrap();
        saved
    });

    assert!(
        fs::read_to_string(saved.join("store.txt"))
            .unwrap()
            .contains("src/held.rs")
    );
    assert_eq!(fs::read_to_string(saved.join("race/histories/1")).unwrap(), "a history");
    assert!(!fs::read_to_string(saved.join("process-1.txt")).unwrap().is_empty());

    fs::remove_dir_all(saved).unwrap();
}
