//! Evidence of a race in which a process does not end: enough to explain it without another run.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use agentcoord::core::agent::AgentRegistry;
use agentcoord::core::lock::FileLocks;

use super::Worker;

/// The time limit for reading the store.
const LOOK: Duration = Duration::from_secs(60);

/// Saves the locks with their waiters, the agents, the stacks of the processes, and the directory of the race with its
/// histories. Returns the path of the directory.
pub(super) fn save(test: &str, worker: &Worker, running: &[(Worker, Child)]) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}-{}", test.replace("::", "-"), worker.seed));
    fs::create_dir_all(&dir).unwrap();
    for (worker, child) in running {
        fs::write(dir.join(format!("process-{}.txt", worker.process)), stacks(child.id())).unwrap();
    }
    let looker = worker.clone();
    let store =
        std::thread::spawn(move || looker.work(async |worker| tokio::time::timeout(LOOK, stored(worker)).await));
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
async fn stored(worker: Worker) -> String {
    let store = worker.session().await.store().await.unwrap();
    let (locks, agents) = (FileLocks::list(&store).await, AgentRegistry::list(&store, true).await);
    format!("{locks:#?}\n{agents:#?}\n")
}

/// Returns the stacks of the threads of a process from gdb if it is installed, else what the kernel reports about the
/// threads.
fn stacks(pid: u32) -> String {
    let by_gdb = Command::new("gdb")
        .args(["-p", &pid.to_string(), "-batch", "-ex", "thread apply all backtrace"])
        .output();
    if let Ok(output) = by_gdb
        && output.status.success()
    {
        return String::from_utf8_lossy(&output.stdout).into_owned();
    }
    let mut told = String::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten()
    {
        for file in ["comm", "wchan", "syscall", "stack"] {
            let text = fs::read_to_string(thread.path().join(file)).unwrap_or_default();
            told.push_str(&format!("{file}: {}\n", text.trim()));
        }
    }
    told
}

#[test]
fn what_is_saved_names_the_locks_and_the_histories() {
    let place = crate::place::Place::files();
    let crowd = super::Crowd::new("saved", &place, 7, Duration::ZERO);
    let worker = crowd.next.clone();
    fs::write(super::histories(&worker.dir).join("1"), "a history").unwrap();
    let child = Command::new("sleep").arg("1000").spawn().unwrap();
    let mut running = vec![(worker.clone(), child)];
    let kept = worker.work(async |worker| {
        let session = worker.session().await;
        let lock = session.lock_file("src/held.rs").await.unwrap();
        let kept = tokio::task::spawn_blocking(move || {
            let kept = save("saved", &worker, &running);
            running[0].1.kill().unwrap();
            running[0].1.wait().unwrap();
            kept
        });
        let kept = kept.await.unwrap();
        lock.release().await.unwrap();
        kept
    });
    assert!(
        fs::read_to_string(kept.join("store.txt"))
            .unwrap()
            .contains("src/held.rs")
    );
    assert_eq!(fs::read_to_string(kept.join("race/histories/1")).unwrap(), "a history");
    assert!(!fs::read_to_string(kept.join("process-1.txt")).unwrap().is_empty());
    fs::remove_dir_all(kept).unwrap();
}
