//! `demo --serve` plays its story with real operations, waits for a person, and leaves nothing behind.

use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::Signal;
use serde_json::{Value, json};
use walkdir::WalkDir;

use crate::support::http::Server;
use crate::support::terminal::{Repository, Terminal, named_pipe};

const WAITING: &str = "is waiting for you";
const OVER: &str = "The demo is over";

struct Demo {
    server: Server,
    /// The temporary directory that the demo was given.
    temp: tempfile::TempDir,
}

impl Demo {
    fn start(user: &Terminal) -> Self {
        let temp = tempfile::tempdir().unwrap();
        let user = user.clone().variable("TMPDIR", temp.path().to_str().unwrap());
        let server = Server::run(&user, &["demo", "--serve", "--fast", "--address", "127.0.0.1:0"]);

        Self { server, temp }
    }

    /// Starts the demo, and returns once it's checking code that contains `word`. That check continues when the file is
    /// dropped.
    fn start_until_check(repository: &Repository, word: &str) -> (Self, File) {
        let bin = repository.root();
        let gate = bin.join("gate");
        named_pipe(&gate);

        // The demo's check starts with `sleep`.
        let sleep = format!(
            "#!/bin/sh\nif grep -q {word} src/*.py; then cat '{}'; fi\n",
            gate.display()
        );
        std::fs::write(bin.join("sleep"), sleep).unwrap();
        std::fs::set_permissions(bin.join("sleep"), Permissions::from_mode(0o755)).unwrap();
        let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());

        let demo = Self::start(&repository.bare().variable("PATH", &path));
        let writer = File::options().write(true).open(&gate).unwrap();
        std::fs::remove_file(gate).unwrap();
        (demo, writer)
    }

    /// Opens a terminal in the demo's repository.
    fn terminal(&self, repository: &Repository) -> Terminal {
        let sandbox = std::fs::read_dir(self.temp.path())
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path();
        let home = sandbox.join("home");
        repository
            .bare()
            .directory(sandbox.join("shop"))
            .variable("HOME", home.to_str().unwrap())
            .variable("AGENTCOORD_STATE_DIR", sandbox.join("state").to_str().unwrap())
    }

    fn vote(&self, inside: &Terminal, action: &str, reason: &str) {
        let approval = inside.data(&["approvals"])["items"][0].take();
        let path = format!("/approvals/{}", approval["id"].as_str().unwrap());
        assert!(self.server.get(&path).body.contains("+TIMEOUT = 30"));

        let reply = self.server.post(
            &path,
            &json!({"action": action, "digest": approval["digest"], "text": reason}),
        );
        assert_eq!(reply.status, 200, "{}", reply.body);
    }

    /// Stops the demo, checks that nothing is left, and returns the exit code.
    fn stop(self, signal: Signal) -> i32 {
        let temp = self.temp.path().canonicalize().unwrap();
        #[cfg(target_os = "linux")]
        assert!(!processes_in(&temp).is_empty());

        let exit = self.server.stop(signal);

        assert_eq!(list_files(&temp), [temp.as_path()]);
        #[cfg(target_os = "linux")]
        assert_eq!(processes_in(&temp), Vec::<PathBuf>::new());
        exit
    }
}

/// Lists the processes whose working directory is, or was, inside `directory`.
#[cfg(target_os = "linux")]
fn processes_in(directory: &Path) -> Vec<PathBuf> {
    let processes = std::fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
    processes
        .filter(|process| {
            process
                .join("cwd")
                .read_link()
                .is_ok_and(|cwd| cwd.starts_with(directory))
        })
        .collect()
}

fn list_files(directory: &Path) -> Vec<PathBuf> {
    let entries = WalkDir::new(directory).sort_by_file_name().into_iter();
    entries.map(|entry| entry.unwrap().into_path()).collect()
}

fn git(terminal: &Terminal, args: &[&str]) -> String {
    String::from_utf8(terminal.program("git").args(args).output().unwrap().stdout).unwrap()
}

fn read_timeout(terminal: &Terminal) -> String {
    git(terminal, &["show", "main:src/settings.py"])
}

fn count_tasks(terminal: &Terminal, status: &str) -> Value {
    terminal.data(&["status"])["tasks"][status].take()
}

#[test]
fn approved_demo_ships_its_release_without_touching_the_users_setup() {
    let repository = Repository::new();
    let redis = RedisServer::start();
    let sandbox = repository.root().parent().unwrap().to_owned();
    let path = |relative: &str| sandbox.join(relative).display().to_string();

    // Every commit would fail with this config.
    std::fs::write(
        path("home/.gitconfig"),
        "[commit]\ngpgsign = true\n[gpg]\nprogram = false\n",
    )
    .unwrap();
    let user = repository
        .on_redis(&redis.url())
        .agent("mine")
        .variable("REDIS_URL", &redis.url())
        .variable("GIT_DIR", &path("repo/.git"))
        .variable("XDG_STATE_HOME", &path("home/state"))
        .variable("AGENTCOORD_CHECK", "false");
    let files_before = list_files(&sandbox);

    let mut demo = Demo::start(&user);
    let story = demo.server.read_all_up_to(WAITING);

    for step in "plan claim refuse crash team ask fix land workflow resume".split(' ') {
        assert!(story.contains(&format!("\n{step} ")), "{step}: {story}");
    }
    let inside = demo.terminal(&repository);
    assert_eq!(count_tasks(&inside, "completed"), 13);
    assert!(demo.server.get("/timeline").body.contains("releaser"));
    assert_eq!(read_timeout(&inside), "TIMEOUT = 10\n");
    assert!(story.contains("Can the timeout be 30 seconds?"), "{story}");

    demo.vote(&inside, "approve", "");

    assert!(demo.server.read_all_up_to(OVER).contains("takes it to main"));
    assert_eq!(read_timeout(&inside), "TIMEOUT = 30\n");
    assert_eq!(git(&inside, &["grep", "-c", "breakpoint", "main", "--", "src"]), "");

    assert_eq!(demo.stop(Signal::INT), 0);
    assert_eq!(list_files(&sandbox), files_before);
    let mut connection = redis::Client::open(redis.url()).unwrap().get_connection().unwrap();
    assert_eq!(redis::cmd("DBSIZE").query::<u64>(&mut connection).unwrap(), 0);
}

#[test]
fn rejection_calls_off_the_release() {
    let repository = Repository::new();
    let mut demo = Demo::start(&repository.bare());
    demo.server.read_all_up_to(WAITING);
    let inside = demo.terminal(&repository);

    demo.vote(&inside, "reject", "not on a Friday");

    assert!(demo.server.read_all_up_to(OVER).contains("the release is off"));
    assert_eq!(read_timeout(&inside), "TIMEOUT = 10\n");
    assert_eq!(demo.stop(Signal::TERM), 0);
}

#[test]
fn stopping_in_the_middle_of_a_landing_leaves_nothing_behind() {
    let repository = Repository::new();
    let (demo, _check) = Demo::start_until_check(&repository, "breakpoint");

    assert_eq!(demo.stop(Signal::INT), 0);
}

#[test]
fn stopping_while_the_workflow_waits_leaves_nothing_behind() {
    let repository = Repository::new();
    let mut demo = Demo::start(&repository.bare());
    demo.server.read_all_up_to(WAITING);

    assert_eq!(demo.stop(Signal::INT), 0);
}

#[test]
fn dashboard_stays_up_if_a_person_derails_the_story() {
    let repository = Repository::new();
    let mut demo = Demo::start(&repository.bare());
    demo.server.read_all_up_to(WAITING);
    let inside = demo.terminal(&repository);

    git(&inside, &["branch", "--delete", "--force", "team/plan"]);
    demo.vote(&inside, "approve", "");

    assert!(demo.server.read_all_up_to(OVER).contains("error: "));
    assert_eq!(demo.server.get("/").status, 200);
    assert_eq!(demo.stop(Signal::INT), 1);
}

#[test]
fn missing_git_and_bad_options_are_explained() {
    let repository = Repository::new();
    let temp = tempfile::tempdir().unwrap();
    let user = repository.bare().variable("TMPDIR", temp.path().to_str().unwrap());

    let output = user.clone().variable("PATH", "/nowhere").run(&["demo", "--serve"]);
    assert!(
        output.exit == 1 && output.stderr.contains("needs git"),
        "{}",
        output.stderr
    );

    let output = user.run(&["demo", "--serve", "--address", "127.0.0.1:no-port"]);
    assert!(
        output.exit == 1 && output.stderr.contains("could not listen"),
        "{}",
        output.stderr
    );

    assert_eq!(user.run(&["demo", "--serve", "--agents", "3"]).exit, 2);
    assert_eq!(list_files(temp.path()).len(), 1);
}

#[test]
fn requested_change_lands_with_the_release() {
    let repository = Repository::new();
    let mut demo = Demo::start(&repository.bare());
    demo.server.read_all_up_to(WAITING);
    let inside = demo.terminal(&repository);
    assert!(inside.run(&["log", "--json"]).stdout.contains("human:demo"));

    let request = json!({"action": "tell", "text": "Use src/limits.py"});
    assert_eq!(demo.server.post("/tasks/T1", &request).status, 200);
    demo.vote(&inside, "approve", "");

    let story = demo.server.read_all_up_to(OVER);
    assert!(story.contains("takes it to main"), "{story}");
    assert!(git(&inside, &["grep", "limits.py", "main", "--", "requests"]).contains("Use src"));
    assert_eq!(demo.stop(Signal::INT), 0);
}
