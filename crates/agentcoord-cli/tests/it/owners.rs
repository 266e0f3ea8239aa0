//! Nested commands that take locks: they never wait for their own agent, and siblings exclude each other.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;

use crate::terminal::{Repository, Running, Said, Terminal};

const BINARY: &str = env!("CARGO_BIN_EXE_agentcoord");

/// Runs a test on each engine.
fn on_each_engine(test: fn(&Repository, &Terminal)) {
    let repository = Repository::new();
    test(&repository, &repository.terminal());
    let (server, repository) = (RedisServer::start(), Repository::new());
    test(&repository, &repository.on_redis(&server.url()));
}

/// A command that reports its start, and continues on a signal of the test.
struct Held {
    running: Running,
    gate: PathBuf,
}

impl Held {
    /// Starts `agentcoord WORDS -- sh`, which runs `then` after [`Held::go_on`].
    fn start(repository: &Repository, terminal: &Terminal, words: &[&str], then: &str) -> Self {
        let gate = repository.root().join(format!("gate-{}", words.join("-")));
        assert!(Command::new("mkfifo").arg(&gate).status().unwrap().success());
        let script = format!("echo begun; read go < '{}'; {then}", gate.display());
        let mut running = terminal.start(&[words, &["--", "sh", "-c", &script]].concat());
        let mut line = String::new();
        let stdout = running.child().stdout.as_mut().unwrap();
        // It reads one byte at a time, because the later output is read at the end.
        BufReader::with_capacity(1, stdout).read_line(&mut line).unwrap();
        assert_eq!(line, "begun\n");
        Self { running, gate }
    }

    fn go_on(&self) {
        fs::write(&self.gate, "go\n").unwrap();
    }

    fn finish(self) -> Said {
        self.running.finish()
    }
}

#[test]
fn command_gets_what_its_own_agent_holds() {
    on_each_engine(|_, terminal| {
        let amber = terminal.clone().flag("--as").flag("amber");
        assert_eq!(amber.run(&["locks", "acquire", "b"]).exit, 0);
        let said = amber.run(&["locks", "run", "b", "--", "echo", "made"]);
        assert_eq!((said.stdout.as_str(), said.exit), ("made\n", 0), "{}", said.stderr);
        assert_eq!(
            terminal.data(&["locks"])["items"].as_array().unwrap().len(),
            1,
            "the agent's own lock stays"
        );
    });
}

#[test]
fn script_that_locks_for_itself_never_waits_for_the_command_around_it() {
    on_each_engine(|_, terminal| {
        let amber = terminal.agent("amber");
        let inner = format!("{BINARY} locks run x -- echo inner");
        let taking = format!("{BINARY} locks acquire x --wait 10m && {BINARY} locks release x && echo inner");
        for (terminal, script) in [
            (terminal, &inner),
            (terminal, &taking),
            (&amber, &inner),
            (&amber, &taking),
        ] {
            let said = terminal.run(&["locks", "run", "x", "--", "sh", "-c", script]);
            assert!(
                said.stdout.ends_with("inner\n") && said.exit == 0,
                "{script}: {}{}",
                said.stdout,
                said.stderr
            );
        }
        // `run` outside and inside of another command.
        let nested = format!("{BINARY} locks run x -- {inner}");
        let said = terminal.run(&["run", "--name", "kim", "--", "sh", "-c", &nested]);
        assert_eq!((said.stdout.as_str(), said.exit), ("inner\n", 0), "{}", said.stderr);
        let said = terminal.run(&[
            "locks", "run", "x", "--", BINARY, "run", "--name", "kim", "--", "sh", "-c", &inner,
        ]);
        assert_eq!((said.stdout.as_str(), said.exit), ("inner\n", 0), "{}", said.stderr);
        assert_eq!(terminal.data(&["locks"])["items"].as_array().unwrap().len(), 0);
    });
}

#[test]
fn command_as_another_agent_is_told_that_it_would_wait_for_itself() {
    on_each_engine(|_, terminal| {
        assert_eq!(terminal.run(&["--as", "amber", "agents", "register"]).exit, 0);
        for verb in [
            &["locks", "run", "x", "--", "true"][..],
            &["locks", "acquire", "x", "--wait", "10m"],
        ] {
            let words = [&["locks", "run", "x", "--", BINARY, "--as", "amber"], verb].concat();
            let said = terminal.run(&words);
            assert!(
                said.exit == 4 && said.stderr.contains("started this one"),
                "{verb:?}: {}",
                said.stderr
            );
        }
    });
}

#[test]
fn nested_commands_in_opposite_order_are_told_of_their_deadlock() {
    on_each_engine(|repository, terminal| {
        let then = |path: &str| format!("exec {BINARY} locks run {path} -- echo both");
        let one = Held::start(repository, terminal, &["locks", "run", "a"], &then("b"));
        let two = Held::start(repository, terminal, &["locks", "run", "b"], &then("a"));
        one.go_on();
        terminal.until(&["locks"], |data| data["items"].to_string().contains("\"takes\":true"));
        two.go_on();
        let told = two.finish();
        assert!(told.exit == 4 && told.stderr.contains("deadlock"), "{}", told.stderr);
        assert_eq!(one.finish().stdout, "both\n");
    });
}

#[test]
fn nested_command_does_not_queue_behind_what_waits_for_its_parent() {
    on_each_engine(|repository, terminal| {
        let inner = format!("exec {BINARY} locks run b -- echo first");
        let first = Held::start(repository, terminal, &["locks", "run", "a"], &inner);
        let second = terminal.start(&["locks", "run", "a", "b", "--", "echo", "second"]);
        terminal.until(&["locks"], |data| data["items"].to_string().contains("\"takes\":true"));
        first.go_on();
        assert_eq!(
            (first.finish().stdout.as_str(), second.finish().stdout.as_str()),
            ("first\n", "second\n")
        );
    });
}

#[test]
fn two_waits_of_one_agent_that_close_a_circle_are_told() {
    on_each_engine(|_, terminal| {
        let [zero, heron, amber] = ["zero", "heron", "amber"].map(|name| terminal.agent(name));
        assert_eq!(
            (
                zero.run(&["locks", "acquire", "x"]).exit,
                heron.run(&["locks", "acquire", "y"]).exit
            ),
            (0, 0)
        );
        let waiting = |many: usize| {
            terminal.until(&["locks", "show", "x"], |data| {
                data.to_string().matches("\"takes\":true").count() == many
            });
        };
        let first = amber.start(&["locks", "acquire", "x", "--wait", "10m"]);
        waiting(1);
        let second = heron.start(&["locks", "acquire", "x", "--wait", "10m"]);
        waiting(2);
        let told = amber.run(&["locks", "acquire", "y", "--wait", "10m"]);
        assert!(told.exit == 4 && told.stderr.contains("deadlock"), "{}", told.stderr);
        assert_eq!(zero.run(&["locks", "release", "x"]).exit, 0);
        assert_eq!(first.finish().exit, 0);
        assert_eq!(amber.run(&["locks", "release", "x"]).exit, 0);
        assert_eq!(second.finish().exit, 0);
    });
}

/// Each script adds one to a number, under a lock that it takes and releases itself.
#[test]
fn scripts_of_one_worker_lose_no_update() {
    on_each_engine(|repository, terminal| {
        let counter = repository.root().join("counter");
        fs::write(&counter, "0").unwrap();
        let script = format!(
            "{BINARY} -q locks acquire counter --wait 10m && n=$(cat counter) && sleep 0.05 && echo $((n + 1)) > counter \
             && {BINARY} -q locks release counter"
        );
        for _ in 0..8 {
            assert_eq!(terminal.run(&["tasks", "add", "count"]).exit, 0);
        }
        let words = [
            "tasks",
            "work",
            "--concurrency",
            "4",
            "--until-empty",
            "--",
            "sh",
            "-c",
            &script,
        ];
        let said = terminal.agent("wk").run(&words);
        assert!(said.exit == 0 && said.stderr.contains("8 done"), "{}", said.stderr);
        assert_eq!(fs::read_to_string(counter).unwrap(), "8\n");
    });
}

#[test]
fn lock_of_another_command_of_the_same_agent_is_called_that() {
    on_each_engine(|_, terminal| {
        let amber = terminal.agent("amber");
        let script = format!("{BINARY} --as amber locks run a --wait 0 -- true");
        let said = amber.run(&[
            "locks",
            "run",
            "a",
            "--",
            "env",
            "-u",
            "AGENTCOORD_OWNER",
            "sh",
            "-c",
            &script,
        ]);
        assert!(
            said.exit == 4 && said.stderr.contains("a is locked by another command run by amber ("),
            "{}",
            said.stderr
        );
        let said = terminal.agent("heron").run(&[
            "locks", "run", "a", "--", BINARY, "--as", "amber", "locks", "acquire", "a",
        ]);
        assert!(
            said.exit == 4 && said.stderr.contains("a is locked by heron ("),
            "{}",
            said.stderr
        );
    });
}

/// A lock of a script ends with its task, even if the script does not release it.
#[test]
fn locks_of_a_tasks_script_end_with_the_task() {
    on_each_engine(|_, terminal| {
        assert_eq!(terminal.run(&["tasks", "add", "forget"]).exit, 0);
        let script = format!("{BINARY} locks acquire a");
        let said = terminal.run(&["tasks", "work", "--until-empty", "--", "sh", "-c", &script]);
        assert_eq!(said.exit, 0, "{}", said.stderr);
        assert_eq!(terminal.data(&["locks"])["items"].as_array().unwrap().len(), 0);
    });
}

#[test]
fn variable_of_an_owner_that_has_ended_is_named_in_the_error() {
    on_each_engine(|_, terminal| {
        let said = terminal.run(&["locks", "run", "a", "--", "sh", "-c", "echo $AGENTCOORD_OWNER"]);
        let stale = terminal.clone().variable("AGENTCOORD_OWNER", said.stdout.trim());
        for verb in [&["locks", "acquire", "a"][..], &["locks", "run", "a", "--", "true"]] {
            let said = stale.run(verb);
            assert!(
                said.exit == 9 && said.stderr.contains("AGENTCOORD_OWNER"),
                "{verb:?}: {}",
                said.stderr
            );
        }
        let said = terminal
            .clone()
            .variable("AGENTCOORD_OWNER", "nonsense")
            .run(&["locks", "acquire", "a"]);
        assert!(
            said.exit == 2 && said.stderr.contains("AGENTCOORD_OWNER"),
            "{}",
            said.stderr
        );
        assert_eq!(terminal.data(&["locks"])["items"].as_array().unwrap().len(), 0);
    });
}

#[test]
fn command_gives_back_what_its_agent_holds_when_it_names_it() {
    on_each_engine(|_, terminal| {
        let amber = terminal.agent("amber");
        assert_eq!(amber.run(&["locks", "acquire", "a", "b"]).exit, 0);
        let held = || terminal.data(&["locks"])["items"].as_array().unwrap().len();
        assert_eq!(
            amber
                .run(&["locks", "run", "c", "--", BINARY, "locks", "release", "--all"])
                .exit,
            0
        );
        assert_eq!(held(), 2, "`--all` means the command's own");
        assert_eq!(
            amber
                .run(&["locks", "run", "c", "--", BINARY, "locks", "release", "a"])
                .exit,
            0
        );
        assert_eq!(held(), 1);
    });
}
