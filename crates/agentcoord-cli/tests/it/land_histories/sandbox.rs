//! The temporary directory and environment that `land` runs in, with the means to pause its check and to kill it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::generator::Project;
use super::git::Repo;

/// Far longer than any landing takes. It only turns a hang into a failure with a seed.
const MAX_WAIT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const SETUP: &str = "mkdir -p deps && cp deps.lock deps/installed";

/// `unbuilt` files pass only if build output is left over from an earlier check or from the agent's checkout.
const CHECK_SCRIPT: &str = r#"
root=${0%/*}
if [ -e "$root/pause" ] && mv "$root/pause" "$root/paused"; then
    echo paused > "$root/events"
    read -r _ < "$root/resume"
fi

has() { set -- "$1"-*.hazard; [ -e "$1" ]; }
if has broken; then exit 1; fi
if has left && has right; then exit 1; fi
if has unbuilt && [ ! -e build/output ]; then exit 1; fi
if [ -e .gitmodules ]; then cmp lib.version lib/version || exit 1; fi
if [ -e deps.lock ]; then cmp deps.lock deps/installed || exit 1; fi
mkdir -p build && echo "built by $$" > build/output
"#;

/// Stands in for git, and kills the process that makes the chosen call. The `mv` ensures that it only does so once.
const GIT_WRAPPER: &str = r#"#!/bin/sh
root=${0%/bin/git}
PATH=${PATH#*"$root/bin:"}
if [ -e "$root/fuse" ] && read -r limit after_call < "$root/fuse"; then
    echo "$*" >> "$root/calls"
    if [ $(wc -l < "$root/calls") -ge "$limit" ] && mv "$root/fuse" "$root/killed"; then
        if [ "$after_call" = true ]; then git "$@"; fi
        echo "    killed at: git $*" >> "$root/journal"
        if [ "$PPID" -gt 1 ]; then kill -9 "$PPID"; fi
        exit 1
    fi
fi
exec git "$@"
"#;

/// Signs and verifies anything, because `log.showSignature` only affects signed commits.
const FAKE_GPG: &str = r#"#!/bin/sh
cat > /dev/null
case "$*" in
*--verify*) echo 'fake gpg: good signature' >&2; printf '\n[GNUPG:] GOODSIG 0 Tester\n' ;;
*) printf '\n[GNUPG:] SIG_CREATED \n' >&2; printf -- '-----BEGIN PGP SIGNATURE-----\n\n-----END PGP SIGNATURE-----\n' ;;
esac
"#;

const PLAIN_CONFIG: &str = "[user]\nname = Tester\nemail = tester@example.invalid\n[init]\ndefaultBranch = main\n\
    [protocol \"file\"]\nallow = always\n[maintenance]\nauto = false\n[gc]\nauto = 0\n";

/// How `land` ended.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Exit {
    Landed,
    Refused,
    Waiting,
    CheckFailed,
    Conflict,
    /// Exit code 1 or a signal.
    Died,
    Other(i32),
}

#[derive(Clone)]
pub(super) struct Sandbox {
    root: PathBuf,
    project: Project,
}

impl Sandbox {
    pub(super) fn create(dir: &TempDir, project: &Project) -> Self {
        let root = dir.path().canonicalize().unwrap();
        for name in ["home", "tmp", "bin"] {
            fs::create_dir(root.join(name)).unwrap();
        }

        fs::write(root.join("check.sh"), CHECK_SCRIPT).unwrap();
        write_program(&root.join("bin/git"), GIT_WRAPPER);
        write_program(&root.join("gpg"), FAKE_GPG);
        assert!(
            Command::new("mkfifo")
                .args(["events", "resume"])
                .current_dir(&root)
                .status()
                .unwrap()
                .success()
        );

        let mut config = PLAIN_CONFIG.to_owned();
        if project.settings.iter().any(|(key, _)| *key == "log.showSignature") {
            config += &format!("[commit]\ngpgSign = true\n[gpg]\nprogram = {}/gpg\n", root.display());
        }
        fs::write(root.join("gitconfig"), &config).unwrap();

        for (key, value) in &project.settings {
            let (section, name) = key.rsplit_once('.').unwrap();
            let section = section
                .split_once('.')
                .map_or(section.to_owned(), |(outer, inner)| format!("{outer} {inner:?}"));
            config += &format!("[{section}]\n{name} = {value}\n");
        }
        fs::write(root.join("home/.gitconfig"), config).unwrap();

        Self {
            root,
            project: project.clone(),
        }
    }

    pub(super) fn repo(&self, name: &str) -> Repo {
        Repo {
            dir: self.root.join(name),
            config: self.root.join("gitconfig"),
        }
    }

    /// Adds a line to the steps that a failure prints.
    pub(super) fn record(&self, line: &str) {
        let mut journal = File::options()
            .create(true)
            .append(true)
            .open(self.root.join("journal"))
            .unwrap();
        journal.write_all(format!("  {line}\n").as_bytes()).unwrap();
    }

    pub(super) fn read_journal(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.root.join("journal")).unwrap()).into_owned()
    }

    /// Runs the setup and the check by hand.
    pub(super) fn passes_check(&self, checkout: &Repo) -> bool {
        let setup = if self.project.has_setup { SETUP } else { "true" };
        let script = format!("{setup} && {}", self.check_command());
        checkout
            .command("sh")
            .args(["-c", &script])
            .output()
            .unwrap()
            .status
            .success()
    }

    fn check_command(&self) -> String {
        format!("sh '{}/check.sh'", self.root.display())
    }

    /// Runs `agentcoord land` as the agent that owns the checkout.
    pub(super) fn land(&self, checkout: &Repo, args: &[&str]) -> Exit {
        let agent = checkout.dir.file_name().unwrap().to_str().unwrap();
        let mut command = self.build_command(checkout, agent);
        command.args(args);
        let is_background = args.contains(&"--no-wait");
        if !args.contains(&"--wait") && !args.contains(&"--cancel") && !is_background {
            command.args(["--wait", &format!("{}s", MAX_WAIT.as_secs())]);
        }

        // A background worker could hold a pipe open, so the output goes to a file.
        let log_path = self.root.join(format!("{agent}.log"));
        let log = File::create(&log_path).unwrap();
        let mut child = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();

        let pid = Pid::from_child(&child);
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || sender.send(child.wait().unwrap()));

        let started = Instant::now();
        let mut has_yielded = BTreeSet::new();
        let status = loop {
            match receiver.recv_timeout(POLL_INTERVAL) {
                Err(_) if started.elapsed() < 2 * MAX_WAIT => {
                    let output = fs::read(&log_path).unwrap();
                    self.end_blocking_merge(&output);
                    self.end_reservations(&output, &mut has_yielded);
                }
                status => break status,
            }
        };

        let exit = match status.map(|status| status.code()) {
            Ok(Some(0)) if is_background => Exit::Waiting,
            Ok(Some(0)) => Exit::Landed,
            Ok(Some(5)) => Exit::Refused,
            Ok(Some(6)) => Exit::Waiting,
            Ok(Some(8)) => Exit::CheckFailed,
            Ok(Some(12)) => Exit::Conflict,
            Ok(Some(1) | None) => Exit::Died,
            Ok(Some(code)) => Exit::Other(code),
            Err(_) => {
                kill_process(pid, Signal::KILL).unwrap();
                Exit::Waiting
            }
        };

        if !args.contains(&"--cancel") {
            let output = String::from_utf8_lossy(&fs::read(log_path).unwrap())
                .trim_end()
                .replace('\n', "\n      | ");
            self.record(&format!("  {agent}: land {args:?} -> {exit:?}\n      | {output}"));
        }
        exit
    }

    /// Makes each agent that `land` is waiting for give up its reserved files. Agents take turns here, so it can't resolve
    /// its conflict in the meantime.
    fn end_reservations(&self, output: &[u8], has_yielded: &mut BTreeSet<String>) {
        for line in String::from_utf8_lossy(output).lines() {
            if let Some((start, _)) = line.split_once(" keeps conflicting in ")
                && let Some((_, agent)) = start.rsplit_once(' ')
                && has_yielded.insert(agent.to_owned())
            {
                self.record(&format!("  {agent} gives up its reservation"));
                self.land(&self.repo(agent), &["--cancel"]);
            }
        }
    }

    /// Has the person give up their merge, once `land` says that it's waiting for that.
    fn end_blocking_merge(&self, output: &[u8]) {
        let person = self.repo("person");
        let is_waiting = String::from_utf8_lossy(output).contains("has to wait: a merge is in progress");

        if is_waiting && person.find_open_operation().is_some() {
            assert_eq!(
                person.resolve("HEAD"),
                person.resolve("MERGE_HEAD~"),
                "main moved under a merge"
            );
            self.record("  the person gives up the merge");
            fs::write(self.root.join("merge-ended"), "").unwrap();
            person.run(&["merge", "--quit"]);
        }
    }

    /// Returns whether the person has given up a merge since the last call.
    pub(super) fn take_ended_merge(&self) -> bool {
        fs::remove_file(self.root.join("merge-ended")).is_ok()
    }

    fn build_command(&self, checkout: &Repo, agent: &str) -> Command {
        let program = std::env::var_os("AGENTCOORD_TEST_PROGRAM").unwrap_or(env!("CARGO_BIN_EXE_agentcoord").into());

        let mut command = checkout.command("sh");
        command
            .args(["-c", r#"umask "$0" && exec "$@""#, self.project.umask])
            .arg(program)
            .arg("land");
        command
            .env_remove("GIT_CONFIG_GLOBAL")
            .env("HOME", self.root.join("home"))
            .env("TMPDIR", self.root.join("tmp"));
        command
            .env("AGENTCOORD_BACKEND", "sqlite")
            .env("AGENTCOORD_AGENT", agent);
        command.env("AGENTCOORD_CHECK", self.check_command());

        if self.project.has_setup {
            command.env("AGENTCOORD_SETUP", SETUP);
        }
        if self.project.has_remote {
            command.env("AGENTCOORD_LAND_REMOTE", "origin");
        }
        if self.root.join("fuse").exists() {
            command.env(
                "PATH",
                format!("{}/bin:{}", self.root.display(), std::env::var("PATH").unwrap()),
            );
        }
        command
    }

    /// Runs `land`, and calls `act` while its check is paused. If no check runs, `act` isn't called.
    pub(super) fn land_with_pause(&self, checkout: &Repo, args: &[&str], act: impl FnOnce()) -> Exit {
        // Opening a FIFO for both reading and writing never blocks.
        let open_fifo = |name| {
            File::options()
                .read(true)
                .write(true)
                .open(self.root.join(name))
                .unwrap()
        };
        let events = open_fifo("events");
        fs::write(self.root.join("pause"), "").unwrap();

        std::thread::scope(|scope| {
            // If `act` panics, closing this releases the check.
            let mut resume = open_fifo("resume");
            let landing = scope.spawn(|| {
                let exit = self.land(checkout, args);
                (&events).write_all(b"exited\n").unwrap();
                exit
            });

            let mut event = String::new();
            BufReader::new(&events).read_line(&mut event).unwrap();
            if event == "paused\n" {
                act();
                resume.write_all(b"\n").unwrap();
            }

            let exit = landing.join().unwrap();
            self.remove("pause");
            exit
        })
    }

    pub(super) fn arm_kill(&self, git_call: usize, after_call: bool) {
        fs::write(self.root.join("fuse"), format!("{git_call} {after_call}\n")).unwrap();
    }

    pub(super) fn has_killed(&self) -> bool {
        self.root.join("killed").exists()
    }

    pub(super) fn disarm_kill(&self) {
        for name in ["fuse", "calls", "killed"] {
            self.remove(name);
        }
    }

    fn remove(&self, name: &str) {
        if let Err(error) = fs::remove_file(self.root.join(name)) {
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound);
        }
    }
}

fn write_program(path: &Path, script: &str) {
    fs::write(path, script).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}
