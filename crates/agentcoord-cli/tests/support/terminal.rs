//! Runs the binary and other programs in a temporary repository, with a clean environment.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use agentcoord_testkit::git::TestRepository;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use serde_json::Value;

const BINARY: &str = env!("CARGO_BIN_EXE_agentcoord");

/// How long a command may run. A script may contain waits of its own, which should time out first.
const COMMAND_TIMEOUT: Duration = TEST_TIMEOUT.saturating_mul(2);

/// A temporary git repository with an empty `src` directory, in which tests open terminals.
pub(crate) struct Repository(TestRepository);

impl Deref for Repository {
    type Target = TestRepository;

    fn deref(&self) -> &TestRepository {
        &self.0
    }
}

impl From<TestRepository> for Repository {
    fn from(repository: TestRepository) -> Self {
        std::fs::create_dir(repository.root().join("src")).unwrap();
        Self(repository)
    }
}

impl Repository {
    /// Creates a stub repository, whose terminals have no git identity.
    pub(crate) fn new() -> Self {
        TestRepository::stub().into()
    }

    /// Creates a repository with `git init`, whose terminals can commit.
    pub(crate) fn init() -> Self {
        TestRepository::init().into()
    }

    /// Returns a terminal that uses SQLite.
    pub(crate) fn terminal(&self) -> Terminal {
        self.bare().variable("AGENTCOORD_BACKEND", "sqlite")
    }

    /// Returns a terminal that uses a Redis server which several hosts may share.
    pub(crate) fn on_redis(&self, url: &str) -> Terminal {
        self.bare()
            .variable("AGENTCOORD_BACKEND", "redis")
            .variable("AGENTCOORD_NAMESPACE", "shared")
            .variable("AGENTCOORD_REDIS_URL", url)
    }

    /// Returns a terminal without any settings, in a plain directory next to the repository.
    pub(crate) fn outside_git(&self, name: &str) -> Terminal {
        let dir = self.root().with_file_name(name);
        std::fs::create_dir_all(&dir).unwrap();
        self.bare().directory(dir)
    }

    /// Returns a terminal without any AgentCoord settings.
    pub(crate) fn bare(&self) -> Terminal {
        let terminal = Terminal {
            cwd: self.root(),
            flags: Vec::new(),
            variables: Vec::new(),
        };
        terminal
            .variable("HOME", self.home().to_str().unwrap())
            .variable("PATH", &std::env::var("PATH").unwrap())
            .variable("COLUMNS", "100")
            // Whatever a test does has happened "just now", however slow the machine is.
            .variable("AGENTCOORD_TEST_AGE_DISCOUNT", &TEST_TIMEOUT.as_millis().to_string())
    }
}

/// The output and exit code of a command.
pub(crate) struct Said {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) exit: i32,
}

impl Said {
    /// Returns stdout followed by stderr.
    pub(crate) fn text(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }

    /// Parses the output of a command that ran with `--json`.
    #[track_caller]
    pub(crate) fn data(&self) -> Value {
        serde_json::from_str::<Value>(&self.stdout).unwrap()["data"].take()
    }

    /// Asserts that the command succeeded, and returns its stdout.
    #[track_caller]
    pub(crate) fn expect_success(self) -> String {
        assert_eq!(self.exit, 0, "{}", self.text());
        self.stdout
    }

    /// Asserts the exit code, and that stderr contains `message`.
    #[track_caller]
    pub(crate) fn assert_exit(&self, exit: i32, message: &str) {
        assert_eq!(self.exit, exit, "{}", self.text());
        assert!(
            self.stderr.contains(message),
            "expected `{message}` in: {}",
            self.stderr
        );
    }
}

/// Creates a named pipe. `rustix` has no call for this on macOS.
pub(crate) fn named_pipe(path: &Path) {
    assert!(Command::new("mkfifo").arg(path).status().unwrap().success());
}

/// Writes a repository's settings file.
pub(crate) fn configure(root: &Path, text: &str) {
    std::fs::create_dir_all(root.join(".agentcoord")).unwrap();
    std::fs::write(root.join(".agentcoord/config.toml"), text).unwrap();
}

/// Runs `agentcoord` with `input` on stdin, the way a coding agent calls a hook.
pub(crate) fn hook(terminal: &Terminal, args: &[&str], input: &[u8]) -> Said {
    run_with_input(&mut terminal.command(args), input)
}

pub(crate) fn run_with_input(command: &mut Command, input: &[u8]) -> Said {
    let mut running = Running::spawn(command.stdin(Stdio::piped()));
    // The process may exit without reading, as a hook does for an unknown coding agent.
    drop(running.0.stdin.take().unwrap().write_all(input));
    running.finish()
}

/// The directory, flags and environment variables that commands run with.
#[derive(Clone)]
pub(crate) struct Terminal {
    cwd: PathBuf,
    flags: Vec<String>,
    variables: Vec<(String, String)>,
}

impl Terminal {
    pub(crate) fn flag(mut self, flag: &str) -> Self {
        self.flags.push(flag.to_owned());
        self
    }

    pub(crate) fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.retain(|(existing, _)| existing != name);
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Lets scripts and git hooks find `agentcoord`.
    pub(crate) fn with_binary_on_path(self) -> Self {
        let dir = Path::new(BINARY).parent().unwrap();
        self.variable("PATH", &format!("{}:{}", dir.display(), std::env::var("PATH").unwrap()))
    }

    /// Returns the same terminal, used by an agent.
    pub(crate) fn agent(&self, name: &str) -> Self {
        self.clone().variable("AGENTCOORD_AGENT", name)
    }

    pub(crate) fn directory(mut self, path: impl AsRef<Path>) -> Self {
        self.cwd = self.cwd.join(path);
        self
    }

    pub(crate) fn cwd(&self) -> &Path {
        &self.cwd
    }

    pub(crate) fn command(&self, args: &[&str]) -> Command {
        let mut command = self.program(BINARY);
        command.args(&self.flags).args(args);
        command
    }

    /// Returns a command that runs another program in the same environment.
    pub(crate) fn program(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.cwd).env_clear().stdin(Stdio::null());
        command.envs(self.variables.iter().cloned());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs `agentcoord` and waits for it to exit.
    #[track_caller]
    pub(crate) fn run(&self, args: &[&str]) -> Said {
        self.start(args).finish()
    }

    /// Runs another program and waits for it to exit.
    #[track_caller]
    pub(crate) fn run_program(&self, program: impl AsRef<OsStr>, args: &[&str]) -> Said {
        Running::spawn(self.program(program).args(args)).finish()
    }

    /// Runs a git command that must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn git(&self, args: &[&str]) -> String {
        self.run_program("git", args).expect_success()
    }

    /// Runs `agentcoord` with stdin and stderr on a pseudoterminal, and types a line.
    pub(crate) fn typing(&self, line: &str, args: &[&str]) -> Said {
        let (mut controller, device) = open_pty();
        controller.write_all(format!("{line}\n").as_bytes()).unwrap();
        let running = Running::spawn(self.command(args).stdin(device.try_clone().unwrap()).stderr(device));

        // Reading ends with an error when the last process closes the device.
        let mut screen = Vec::new();
        drop(controller.read_to_end(&mut screen));

        Said {
            stderr: String::from_utf8(screen).unwrap(),
            ..running.finish()
        }
    }

    /// Starts `agentcoord` in the background.
    pub(crate) fn start(&self, args: &[&str]) -> Running {
        Running::spawn(&mut self.command(args))
    }

    /// Runs a command that must succeed, and returns its JSON data.
    #[track_caller]
    pub(crate) fn data(&self, args: &[&str]) -> Value {
        let said = self.run(&[&["--json"], args].concat());
        assert_eq!(said.exit, 0, "{args:?}: {}", said.stderr);
        said.data()
    }

    /// Repeats a command until its data meets a condition.
    #[track_caller]
    pub(crate) fn until(&self, args: &[&str], condition: impl Fn(&Value) -> bool) -> Value {
        wait::until_ok(&format!("the expected output of {args:?}"), || {
            let data = self.data(args);
            if condition(&data) { Ok(data) } else { Err(data) }
        })
    }
}

/// Opens a pseudoterminal, and returns the test's end and the program's end.
pub(crate) fn open_pty() -> (File, File) {
    use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

    let controller = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&controller).unwrap();
    unlockpt(&controller).unwrap();

    let path = ptsname(&controller, Vec::new()).unwrap().into_string().unwrap();
    let device = File::options().read(true).write(true).open(path).unwrap();
    (controller.into(), device)
}

/// A running command, which is killed on drop.
pub(crate) struct Running(pub(crate) Child);

impl From<Child> for Running {
    fn from(child: Child) -> Self {
        Self(child)
    }
}

impl Running {
    pub(crate) fn spawn(command: &mut Command) -> Self {
        Self(command.spawn().unwrap())
    }

    pub(crate) fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.0);
        rustix::process::kill_process(pid, signal).unwrap();
    }

    /// Reads stderr until a line contains `text`.
    pub(crate) fn read_error_up_to(&mut self, text: &str) {
        let lines = BufReader::new(self.0.stderr.as_mut().unwrap()).lines();
        assert!(
            lines.map_while(Result::ok).any(|line| line.contains(text)),
            "stderr ended without `{text}`"
        );
    }

    pub(crate) fn child(&mut self) -> &mut Child {
        &mut self.0
    }

    /// Waits for the command to exit, without reading its output.
    #[track_caller]
    pub(crate) fn wait(&mut self) -> ExitStatus {
        wait::until_ok("the command to exit", || {
            self.0.try_wait().unwrap().ok_or("still running")
        })
    }

    #[track_caller]
    pub(crate) fn finish(mut self) -> Said {
        let stdout = read_in_background(self.0.stdout.take());
        let stderr = read_in_background(self.0.stderr.take());
        let stdout = stdout
            .recv_timeout(COMMAND_TIMEOUT)
            .expect("the command should close stdout");
        let stderr = stderr
            .recv_timeout(COMMAND_TIMEOUT)
            .expect("the command should close stderr");
        let status = self.wait();

        Said {
            stdout,
            stderr,
            exit: status
                .code()
                .unwrap_or_else(|| panic!("the process was killed: {status}")),
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.0.try_wait().unwrap().is_none() {
            self.0.kill().unwrap();
            self.0.wait().unwrap();
        }
    }
}

fn read_in_background(stream: Option<impl Read + Send + 'static>) -> Receiver<String> {
    let (sender, text) = mpsc::channel();
    std::thread::spawn(move || {
        sender.send(stream.map_or_else(String::new, |stream| std::io::read_to_string(stream).unwrap()))
    });
    text
}

/// Commands and their output, collected for a snapshot.
pub(crate) struct Transcript {
    text: String,
    root: String,
}

impl Transcript {
    pub(crate) fn new(repository: &Repository) -> Self {
        Self {
            text: String::new(),
            root: repository.root().display().to_string(),
        }
    }

    /// Runs a command, and records it with its output and exit code.
    pub(crate) fn run(&mut self, user: &str, terminal: &Terminal, args: &[&str]) -> Said {
        let said = terminal.run(args);
        self.note(user, args, &said);
        said
    }

    pub(crate) fn note(&mut self, user: &str, args: &[&str], said: &Said) {
        let quote = |arg: &&str| {
            if arg.contains([' ', '"']) || arg.is_empty() {
                format!("'{arg}'")
            } else {
                (*arg).to_owned()
            }
        };
        let command = args.iter().map(quote).collect::<Vec<_>>().join(" ");

        self.text += &format!("{user}$ agentcoord {command}\n{}", said.stdout);
        for line in said.stderr.lines() {
            self.text += &format!("! {line}\n");
        }
        self.text += &format!("= {}\n\n", said.exit);
    }

    /// Compares the transcript with the stored snapshot.
    pub(crate) fn check(self, name: &str) {
        check_snapshot(name, &self.text, &self.root);
    }
}

/// Compares `text` with the stored snapshot. Parts that differ between runs are masked, at the same width.
pub(crate) fn check_snapshot(name: &str, text: &str, root: &str) {
    let mut settings = insta::Settings::clone_current();
    settings.add_filter(&escape_regex(root), "[repo]");
    settings.add_filter(r"\d{4}-\d\d-\d\dT[0-9:.]+Z", "[time]");
    settings.add_filter(r"\w{3} \d{4}-\d\d-\d\d \d\d:\d\d \w+ ?", "[moment] ");
    settings.add_filter(r"\b[0-9a-f]{32}\b", "[session]");
    settings.add_filter(r#""namespace":"[0-9a-f]+""#, r#""namespace":"[namespace]""#);
    settings.add_filter(r#""host":"[^"]*""#, r#""host":"[host]""#);
    settings.add_filter(r#""terminal":(null|"[^"]*")"#, r#""terminal":"[tty]""#);
    settings.add_filter(r"\b\d{15,16}\b", "[--- token --]");
    settings.add_filter(r"\b[0-9a-f]{8}\b", "[ id   ]");
    settings.add_filter(r"approval [0-9a-f]+…", "approval [id]…");

    // Each test binary keeps its own snapshots.
    settings.set_snapshot_path(concat!("../", env!("CARGO_CRATE_NAME"), "/snapshots"));
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!(name, text));
}

fn escape_regex(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if !character.is_alphanumeric() && character != '/' {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}
