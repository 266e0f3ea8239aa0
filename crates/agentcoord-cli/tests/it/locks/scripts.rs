//! Scripts that act for the same agent.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};

use crate::support::terminal::{Repository, Terminal};

/// A running script, which runs each line that it's given.
struct Script {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Script {
    fn start(terminal: &Terminal) -> Self {
        let text = r#"while read -r line; do eval "$line" 2>&1 </dev/null; echo "exit $?"; done"#;
        let path = terminal.cwd().join("job.sh");
        if !path.exists() {
            std::fs::write(path, text).unwrap();
        }
        Self::spawn(terminal, "sh", &["job.sh"])
    }

    fn start_in_python(terminal: &Terminal) -> Self {
        let text = "import subprocess, sys\nfor line in sys.stdin: \
                    print('exit', subprocess.call(line, shell=True, stderr=1), flush=True)";
        Self::spawn(terminal, "python3", &["-c", text])
    }

    fn spawn(terminal: &Terminal, program: &str, args: &[&str]) -> Self {
        let mut command = terminal.clone().with_binary_on_path().program(program);
        command.args(args).stdin(Stdio::piped()).stdout(Stdio::piped());

        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        Self { child, output }
    }

    fn send(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Returns the output up to the end of the first line that contains `text`.
    fn read_up_to(&mut self, text: &str) -> String {
        let mut output = String::new();
        while !output.contains(text) {
            assert_ne!(self.output.read_line(&mut output).unwrap(), 0, "{output}");
        }
        output
    }

    #[track_caller]
    fn expect(&mut self, exit: i32, text: &str) {
        let output = self.read_up_to("exit ");
        assert!(
            output.ends_with(&format!("exit {exit}\n")) && output.contains(text),
            "{output}"
        );
    }

    #[track_caller]
    fn run(&mut self, args: &str, exit: i32, text: &str) {
        self.send(&format!("agentcoord {args}"));
        self.expect(exit, text);
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        // This closes its input first.
        drop(self.child.wait());
    }
}

#[test]
fn script_neither_gets_nor_releases_the_lock_of_another_running_script() {
    let repository = Repository::new();
    let plain = repository.terminal();
    let named = plain.agent("nightly");
    let conversation = repository.terminal().variable("CLAUDE_CODE_SESSION_ID", "one");

    for (mut first, mut second) in [
        (Script::start(&plain), Script::start(&plain)),
        (Script::start(&conversation), Script::start(&conversation)),
        (Script::start_in_python(&named), Script::start_in_python(&named)),
    ] {
        first.run("locks acquire src/", 0, "locked src/");
        first.run("locks acquire src/", 0, "already yours");

        for args in [
            "acquire src/",
            "acquire src/a b",
            "wait src/a --wait 0",
            "run src/a --wait 0 -- true",
        ] {
            second.run(&format!("locks {args}"), 4, "src/ is locked by another command run by");
        }
        second.run(
            "locks release --all",
            0,
            "kept the lock on src/, which a running command is using",
        );
        second.run("locks acquire --any src/a b", 0, "locked b");

        first.run("locks release src/", 0, "released src/");
        second.run("locks acquire src/", 0, "locked src/");
        second.run("locks release --all", 0, "released src/");
    }
}

#[test]
fn waiting_script_continues_when_the_holder_releases_the_lock_or_ends() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let [mut first, mut second] = [Script::start(&terminal), Script::start(&terminal)];

    first.run("locks acquire counter", 0, "locked");
    second.send("agentcoord locks acquire counter --wait 10m");
    second.read_up_to("waiting for counter (another script");
    first.run("locks release counter", 0, "released");
    second.expect(0, "locked counter");

    first.send("agentcoord locks run counter -- echo inside");
    first.read_up_to("waiting for counter (another script");
    drop(second);
    first.expect(0, "inside");
    first.run("locks acquire counter", 0, "already yours");
}

#[test]
fn script_uses_the_locks_and_claims_of_its_caller_and_of_scripts_that_have_ended() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.data(&["tasks", "add", "Build"]);
    terminal.data(&["tasks", "claim"]);
    terminal.data(&["locks", "acquire", "callers"]);

    let [mut script, mut other] = [Script::start(&terminal), Script::start(&terminal)];
    script.run("locks acquire callers", 0, "already yours");
    script.run("tasks done", 0, "Build");

    // A helper's lock passes to the script that ran it, whose next helper can use it.
    repository.write("lock.sh", "id=$(agentcoord locks acquire own) && echo \"$id\"");
    for expected in ["locked own", "already yours"] {
        script.send("sh lock.sh");
        script.expect(0, expected);
    }
    other.run("locks acquire own", 4, "another command");

    drop(script);
    other.run("locks release own", 0, "released own");
    terminal.data(&["locks", "release", "callers"]);
}

#[test]
fn interactive_shell_can_release_the_lock_of_its_running_script() {
    let repository = Repository::new();
    let terminal = repository.terminal().agent("ann");
    let mut script = Script::start(&terminal);
    script.run("locks acquire a", 0, "locked a");

    let mut shell = Script::spawn(&terminal, "sh", &[]);
    shell.send(r#"agentcoord locks release a; echo "exit $?""#);
    shell.expect(0, "released a");

    Script::start(&terminal).run("locks acquire a", 0, "locked a");
}

#[test]
fn shared_lock_lasts_until_its_last_script_releases_it() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let [mut first, mut second] = [Script::start(&terminal), Script::start(&terminal)];

    first.run("locks acquire a --shared", 0, "a");
    second.run("locks acquire a --shared", 0, "a");
    first.run("locks release a", 0, "kept the lock on a");
    second.run("locks release a", 0, "released a");
}

#[test]
fn commit_leaves_the_lock_of_another_running_script() {
    let repository = Repository::init();
    let terminal = repository.terminal().agent("ann");
    let [mut first, mut second] = [Script::start(&terminal), Script::start(&terminal)];
    first.run("locks acquire a", 0, "locked a");

    repository.write("a", "changed");
    second.run("commit -m Change", 0, "committed");
    second.run("locks acquire a", 4, "another command");
}

#[test]
fn command_that_commits_or_releases_everything_keeps_the_lock_that_it_runs_under() {
    let repository = Repository::init();
    let terminal = repository.terminal().with_binary_on_path().agent("ann");
    let script = "echo changed >a && agentcoord commit -m Change && agentcoord locks release --all && \
                  agentcoord locks verify a --token $AGENTCOORD_FENCING_TOKEN";

    let output = terminal.run(&["locks", "run", "a", "--", "sh", "-c", script]);
    assert!(
        output.exit == 0 && !output.stderr.contains("was lost"),
        "{}",
        output.text()
    );
}

#[test]
fn parallel_jobs_of_one_script_lose_no_update() {
    let repository = Repository::new();
    repository.write("counter", "0");
    let job = "agentcoord -q locks acquire counter --wait 10m && n=$(cat counter) && agentcoord -q me && \
               echo $((n + 1)) >counter && agentcoord -q locks release counter";

    let mut script = Script::start(&repository.terminal());
    script.send(&format!(
        "for i in 1 2 3 4 5 6; do ({job}; true) & done; wait; echo total $(cat counter)"
    ));
    script.expect(0, "total 6");
}

#[test]
fn command_that_replaces_its_script_can_use_the_scripts_locks() {
    let repository = Repository::new();
    let mut script = Script::start(&repository.terminal());

    for (last, text) in [
        ("acquire f", "already yours"),
        ("run f --wait 0 -- echo inside", "inside"),
        ("release f", "released f"),
        ("release --all", "released f"),
    ] {
        script.send(&format!(
            "sh -c 'agentcoord locks acquire f && exec agentcoord locks {last}'"
        ));
        script.expect(0, text);
    }
}

#[test]
fn stopping_a_locked_script_also_stops_the_command_that_it_is_running() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let inner = "trap 'echo stopped; exit' TERM; echo started; for i in $(seq 600); do sleep 0.1; done; echo late; echo stopped";
    std::fs::write(terminal.cwd().join("inner.sh"), inner).unwrap();
    let mut script = Script::start(&terminal);

    let revoke = "agentcoord locks revoke f -m stuck";
    // The command can start before the watchdog, which is the other child.
    let once_guarded = "until [ $(pgrep -P $! | wc -l) -ge 2 ]; do sleep 0.05; done";
    for stop in ["kill $!", revoke, &format!("{once_guarded}; kill -9 $!; {revoke}")] {
        script.send("agentcoord locks run f -- sh -c 'sh inner.sh; true' &");
        script.read_up_to("started");
        script.send(stop);

        let output = script.read_up_to("stopped\n");
        assert!(!output.contains("late"), "{stop}: {output}");
    }
}
