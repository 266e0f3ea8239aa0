//! Nested commands that take locks: they never wait for their own agent, and siblings exclude each other.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;

use agentcoord_testkit::redis_server::RedisServer;

use crate::support::terminal::{Repository, Running, Said, Terminal, named_pipe};

const BINARY: &str = env!("CARGO_BIN_EXE_agentcoord");

fn on_each_backend(test: fn(&Repository, &Terminal)) {
    let repository = Repository::new();
    test(&repository, &repository.terminal());

    let server = RedisServer::start();
    let repository = Repository::new();
    test(&repository, &repository.on_redis(&server.url()));
}

/// A command that reports its start, and then waits until the test resumes it.
struct PausedCommand {
    running: Running,
    gate: PathBuf,
}

impl PausedCommand {
    /// Starts `agentcoord ARGS -- sh`, which runs `then` after [`Self::resume`].
    fn start(repository: &Repository, terminal: &Terminal, args: &[&str], then: &str) -> Self {
        let gate = repository.root().join(format!("gate-{}", args.join("-")));
        named_pipe(&gate);

        let script = format!("echo begun; read go < '{}'; {then}", gate.display());
        let mut running = terminal.start(&[args, &["--", "sh", "-c", &script]].concat());

        let mut line = String::new();
        let stdout = running.child().stdout.as_mut().unwrap();
        // Read one byte at a time, so the rest of the output is left for `finish`.
        BufReader::with_capacity(1, stdout).read_line(&mut line).unwrap();
        assert_eq!(line, "begun\n");

        Self { running, gate }
    }

    fn resume(&self) {
        fs::write(&self.gate, "go\n").unwrap();
    }

    fn finish(self) -> Said {
        self.running.finish()
    }
}

#[test]
fn command_can_lock_what_its_own_agent_holds() {
    on_each_backend(|_, terminal| {
        let amber = terminal.clone().flag("--as").flag("amber");
        assert_eq!(amber.run(&["locks", "acquire", "b"]).exit, 0);

        let output = amber.run(&["locks", "run", "b", "--", "echo", "made"]);
        assert_eq!(
            (output.stdout.as_str(), output.exit),
            ("made\n", 0),
            "{}",
            output.stderr
        );
        assert_eq!(
            terminal.data(&["locks"])["items"].as_array().unwrap().len(),
            1,
            "the agent's own lock stays"
        );
    });
}

#[test]
fn nested_script_never_waits_for_its_parent_command() {
    on_each_backend(|_, terminal| {
        let amber = terminal.agent("amber");
        let inner = format!("{BINARY} locks run x -- echo inner");
        let acquiring = format!("{BINARY} locks acquire x --wait 10m && {BINARY} locks release x && echo inner");

        for (terminal, script) in [
            (terminal, &inner),
            (terminal, &acquiring),
            (&amber, &inner),
            (&amber, &acquiring),
        ] {
            let output = terminal.run(&["locks", "run", "x", "--", "sh", "-c", script]);
            assert!(
                output.stdout.ends_with("inner\n") && output.exit == 0,
                "{script}: {}{}",
                output.stdout,
                output.stderr
            );
        }

        // `run` outside and inside of another command.
        let nested = format!("{BINARY} locks run x -- {inner}");
        let output = terminal.run(&["run", "--name", "kim", "--", "sh", "-c", &nested]);
        assert_eq!(
            (output.stdout.as_str(), output.exit),
            ("inner\n", 0),
            "{}",
            output.stderr
        );

        let output = terminal.run(&[
            "locks", "run", "x", "--", BINARY, "run", "--name", "kim", "--", "sh", "-c", &inner,
        ]);
        assert_eq!(
            (output.stdout.as_str(), output.exit),
            ("inner\n", 0),
            "{}",
            output.stderr
        );
        assert_eq!(terminal.data(&["locks"])["items"].as_array().unwrap().len(), 0);
    });
}

#[test]
fn nested_command_under_another_name_fails_instead_of_waiting_for_its_parent() {
    on_each_backend(|_, terminal| {
        assert_eq!(terminal.run(&["--as", "amber", "agents", "register"]).exit, 0);
        for command in [
            &["locks", "run", "x", "--", "true"][..],
            &["locks", "acquire", "x", "--wait", "10m"],
        ] {
            let args = [&["locks", "run", "x", "--", BINARY, "--as", "amber"], command].concat();
            let output = terminal.run(&args);
            assert!(
                output.exit == 4 && output.stderr.contains("this command's parent"),
                "{command:?}: {}",
                output.stderr
            );
        }
    });
}

#[test]
fn nested_commands_in_opposite_order_report_a_deadlock() {
    on_each_backend(|repository, terminal| {
        let then = |path: &str| format!("exec {BINARY} locks run {path} -- echo both");
        let one = PausedCommand::start(repository, terminal, &["locks", "run", "a"], &then("b"));
        let two = PausedCommand::start(repository, terminal, &["locks", "run", "b"], &then("a"));

        one.resume();
        terminal.until(&["locks"], |data| data["items"].to_string().contains("\"takes\":true"));
        two.resume();

        let output = two.finish();
        assert!(
            output.exit == 4 && output.stderr.contains("deadlock"),
            "{}",
            output.stderr
        );
        assert_eq!(one.finish().stdout, "both\n");
    });
}

#[test]
fn nested_command_does_not_queue_behind_its_parents_waiters() {
    on_each_backend(|repository, terminal| {
        let inner = format!("exec {BINARY} locks run b -- echo first");
        let first = PausedCommand::start(repository, terminal, &["locks", "run", "a"], &inner);
        let second = terminal.start(&["locks", "run", "a", "b", "--", "echo", "second"]);
        terminal.until(&["locks"], |data| data["items"].to_string().contains("\"takes\":true"));
        first.resume();
        assert_eq!(
            (first.finish().stdout.as_str(), second.finish().stdout.as_str()),
            ("first\n", "second\n")
        );
    });
}

#[test]
fn cycle_through_two_waits_by_one_agent_reorders_the_queue() {
    on_each_backend(|_, terminal| {
        let [zero, heron, amber] = ["zero", "heron", "amber"].map(|name| terminal.agent(name));
        assert_eq!(zero.run(&["locks", "acquire", "x"]).exit, 0);
        assert_eq!(heron.run(&["locks", "acquire", "y"]).exit, 0);

        let wait_for_waiters = |count: usize| {
            terminal.until(&["locks", "show", "x"], |data| {
                data.to_string().matches("\"takes\":true").count() == count
            });
        };

        let first = amber.start(&["locks", "acquire", "x", "--wait", "10m"]);
        wait_for_waiters(1);
        let second = heron.start(&["locks", "acquire", "x", "--wait", "10m"]);
        wait_for_waiters(2);

        let third = amber.start(&["locks", "acquire", "y", "--wait", "10m"]);
        terminal.until(&["locks", "show", "y"], |data| {
            data.to_string().contains("\"takes\":true")
        });

        assert_eq!(zero.run(&["locks", "release", "x"]).exit, 0);
        assert_eq!(second.finish().exit, 0);
        assert_eq!(heron.run(&["locks", "release", "x", "y"]).exit, 0);
        assert_eq!((first.finish().exit, third.finish().exit), (0, 0));
    });
}

/// Each script increments a counter, under a lock that it takes and releases itself.
#[test]
fn workers_concurrent_scripts_lose_no_updates() {
    on_each_backend(|repository, terminal| {
        let counter = repository.root().join("counter");
        fs::write(&counter, "0").unwrap();

        let script = format!(
            "{BINARY} -q locks acquire counter --wait 10m && n=$(cat counter) && sleep 0.05 && echo $((n + 1)) > counter \
             && {BINARY} -q locks release counter"
        );
        for _ in 0..8 {
            assert_eq!(terminal.run(&["tasks", "add", "count"]).exit, 0);
        }

        let args = [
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
        let output = terminal.agent("wk").run(&args);
        assert!(
            output.exit == 0 && output.stderr.contains("8 done"),
            "{}",
            output.stderr
        );
        assert_eq!(fs::read_to_string(counter).unwrap(), "8\n");
    });
}

#[test]
fn conflict_with_the_same_agents_other_command_is_explained() {
    on_each_backend(|_, terminal| {
        let amber = terminal.agent("amber");
        let script = format!("{BINARY} --as amber locks run a --wait 0 -- true");
        let output = amber.run(&[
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
            output.exit == 4 && output.stderr.contains("a is locked by another command run by amber ("),
            "{}",
            output.stderr
        );

        let output = terminal.agent("heron").run(&[
            "locks", "run", "a", "--", BINARY, "--as", "amber", "locks", "acquire", "a",
        ]);
        assert!(
            output.exit == 4 && output.stderr.contains("a is locked by heron ("),
            "{}",
            output.stderr
        );
    });
}

#[test]
fn scripts_locks_are_released_when_its_task_ends() {
    on_each_backend(|_, terminal| {
        assert_eq!(terminal.run(&["tasks", "add", "forget"]).exit, 0);
        let script = format!("{BINARY} locks acquire a");
        let output = terminal.run(&["tasks", "work", "--until-empty", "--", "sh", "-c", &script]);
        assert_eq!(output.exit, 0, "{}", output.stderr);
        assert_eq!(terminal.data(&["locks"])["items"].as_array().unwrap().len(), 0);
    });
}

#[test]
fn stale_or_invalid_owner_variable_is_named_in_the_error() {
    on_each_backend(|_, terminal| {
        let output = terminal.run(&["locks", "run", "a", "--", "sh", "-c", "echo $AGENTCOORD_OWNER"]);
        let stale = terminal.clone().variable("AGENTCOORD_OWNER", output.stdout.trim());

        for command in [&["locks", "acquire", "a"][..], &["locks", "run", "a", "--", "true"]] {
            let output = stale.run(command);
            assert!(
                output.exit == 9 && output.stderr.contains("AGENTCOORD_OWNER"),
                "{command:?}: {}",
                output.stderr
            );
        }

        let output = terminal
            .clone()
            .variable("AGENTCOORD_OWNER", "nonsense")
            .run(&["locks", "acquire", "a"]);
        assert!(
            output.exit == 2 && output.stderr.contains("AGENTCOORD_OWNER"),
            "{}",
            output.stderr
        );
        assert_eq!(terminal.data(&["locks"])["items"].as_array().unwrap().len(), 0);
    });
}

#[test]
fn command_releases_its_agents_locks_only_by_name() {
    on_each_backend(|_, terminal| {
        let amber = terminal.agent("amber");
        assert_eq!(amber.run(&["locks", "acquire", "a", "b"]).exit, 0);
        let count_locks = || terminal.data(&["locks"])["items"].as_array().unwrap().len();
        let release = |target| amber.run(&["locks", "run", "c", "--", BINARY, "locks", "release", target]);

        assert_eq!(release("--all").exit, 0);
        assert_eq!(count_locks(), 2, "`--all` covers only the command's own locks");

        assert_eq!(release("a").exit, 0);
        assert_eq!(count_locks(), 1);
    });
}
