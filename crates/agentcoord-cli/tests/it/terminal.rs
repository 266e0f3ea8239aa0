//! A terminal in a scratch repository: runs the binary in a clean environment, and returns its output.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Instant;

use agentcoord_testkit::TEST_TIMEOUT;
use serde_json::Value;
use tempfile::TempDir;

/// A scratch git repository.
pub(crate) struct Repository {
    dir: TempDir,
}

/// The output and the exit code of a command.
pub(crate) struct Said {
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) exit: i32,
}

/// A terminal: the flags and variables of every call.
#[derive(Clone)]
pub(crate) struct Terminal {
    cwd: PathBuf,
    flags: Vec<String>,
    variables: Vec<(String, String)>,
}

impl Repository {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        repository(&dir.path().join("repo"));
        std::fs::create_dir_all(dir.path().join("repo/src")).unwrap();
        std::fs::create_dir_all(dir.path().join("home")).unwrap();
        Self { dir }
    }

    /// Makes another repository beside this one.
    pub(crate) fn neighbour(&self, name: &str) -> PathBuf {
        let root = self.root().with_file_name(name);
        repository(&root);
        root
    }

    pub(crate) fn root(&self) -> PathBuf {
        self.dir.path().canonicalize().unwrap().join("repo")
    }

    /// Returns a terminal on the embedded engine.
    pub(crate) fn terminal(&self) -> Terminal {
        self.bare().variable("AGENTCOORD_BACKEND", "files")
    }

    /// Returns a terminal on a Redis that several hosts may share.
    pub(crate) fn on_redis(&self, url: &str) -> Terminal {
        let terminal = self
            .bare()
            .variable("AGENTCOORD_BACKEND", "redis")
            .variable("AGENTCOORD_NAMESPACE", "shared");
        terminal.variable("AGENTCOORD_REDIS_URL", url)
    }

    /// Returns a terminal without any flags.
    pub(crate) fn bare(&self) -> Terminal {
        let home = self.dir.path().join("home").display().to_string();
        Terminal {
            cwd: self.root(),
            flags: Vec::new(),
            variables: Vec::new(),
        }
        .variable("HOME", &home)
        .variable("PATH", &std::env::var("PATH").unwrap())
        .variable("COLUMNS", "100")
    }
}

/// Makes the directories by which git knows a repository.
fn repository(root: &Path) {
    for dir in ["objects", "refs"] {
        std::fs::create_dir_all(root.join(".git").join(dir)).unwrap();
    }
    std::fs::write(root.join(".git/HEAD"), "ref: refs/heads/main\n").unwrap();
}

/// Makes a named pipe. macOS has no system call for it that `rustix` knows.
pub(crate) fn named_pipe(path: &Path) {
    assert!(Command::new("mkfifo").arg(path).status().unwrap().success());
}

/// Writes the configuration of a repository.
pub(crate) fn configure(root: &Path, text: &str) {
    std::fs::create_dir_all(root.join(".agentcoord")).unwrap();
    std::fs::write(root.join(".agentcoord/config.toml"), text).unwrap();
}

/// Calls a hook with a text on stdin.
pub(crate) fn hook(terminal: &Terminal, words: &[&str], text: &[u8]) -> Said {
    let mut child = terminal.command(words).stdin(Stdio::piped()).spawn().unwrap();
    // A hook that does not know its program reads nothing.
    drop(child.stdin.take().unwrap().write_all(text));
    let output = child.wait_with_output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Said {
        stdout: text(output.stdout),
        stderr: text(output.stderr),
        exit: output.status.code().unwrap(),
    }
}

impl Terminal {
    pub(crate) fn flag(mut self, flag: &str) -> Self {
        self.flags.push(flag.to_owned());
        self
    }

    pub(crate) fn variable(mut self, name: &str, value: &str) -> Self {
        self.variables.retain(|(known, _)| known != name);
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Returns the same terminal, used by an agent.
    pub(crate) fn agent(&self, name: &str) -> Self {
        self.clone().variable("AGENTCOORD_AGENT", name)
    }

    pub(crate) fn directory(mut self, below: impl AsRef<Path>) -> Self {
        self.cwd = self.cwd.join(below);
        self
    }

    /// Returns its directory.
    pub(crate) fn cwd(&self) -> &Path {
        &self.cwd
    }

    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = self.program(env!("CARGO_BIN_EXE_agentcoord"));
        command.args(&self.flags).args(words);
        command
    }

    /// Returns a command for another program than `agentcoord`, in the same environment.
    pub(crate) fn program(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.cwd).env_clear().stdin(Stdio::null());
        command.envs(self.variables.iter().map(|(k, v)| (k, v)));
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs a command to its end.
    pub(crate) fn run(&self, words: &[&str]) -> Said {
        Running(self.command(words).spawn().unwrap()).finish()
    }

    /// Runs a command with stdin and stderr on a terminal, and types a line.
    pub(crate) fn typing(&self, line: &str, words: &[&str]) -> Said {
        let (mut person, screen) = terminal_device();
        let mut command = self.command(words);
        command.stdin(screen.try_clone().unwrap()).stderr(screen);
        person.write_all(format!("{line}\n").as_bytes()).unwrap();
        let running = Running(command.spawn().unwrap());
        // The terminal ends with its last process, which causes a read error.
        drop(command);
        let mut shown = Vec::new();
        let mut bytes = [0; 4096];
        while let Ok(read @ 1..) = person.read(&mut bytes) {
            shown.extend_from_slice(&bytes[..read]);
        }
        Said {
            stderr: String::from_utf8(shown).unwrap(),
            ..running.finish()
        }
    }

    /// Starts a command.
    pub(crate) fn start(&self, words: &[&str]) -> Running {
        Running(self.command(words).spawn().unwrap())
    }

    /// Runs a command that must succeed, and returns its JSON data.
    pub(crate) fn data(&self, words: &[&str]) -> Value {
        let words: Vec<&str> = ["--json"].iter().chain(words).copied().collect();
        let said = self.run(&words);
        assert_eq!(said.exit, 0, "{words:?}: {}", said.stderr);
        serde_json::from_str::<Value>(&said.stdout).unwrap()["data"].take()
    }

    /// Repeats a command until its data fulfil a condition.
    pub(crate) fn until(&self, words: &[&str], condition: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            let data = self.data(words);
            if condition(&data) {
                return data;
            }
            assert!(Instant::now() < deadline, "{words:?} never came true: {data}");
        }
    }
}

/// Returns the person's end of a new terminal, and the program's end.
fn terminal_device() -> (File, File) {
    use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
    let person = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&person).unwrap();
    unlockpt(&person).unwrap();
    let name = ptsname(&person, Vec::new()).unwrap().into_string().unwrap();
    (
        File::from(person),
        File::options().read(true).write(true).open(name).unwrap(),
    )
}

/// A running command, which is killed when the test fails.
pub(crate) struct Running(pub(crate) Child);

impl From<Child> for Running {
    fn from(child: Child) -> Self {
        Self(child)
    }
}

impl Running {
    pub(crate) fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.0);
        rustix::process::kill_process(pid, signal).unwrap();
    }

    /// Reads stderr until a line contains some text.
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

    pub(crate) fn finish(mut self) -> Said {
        let read = |stream: Option<Box<dyn Read + Send>>| {
            std::thread::spawn(move || {
                let mut bytes = Vec::new();
                if let Some(mut stream) = stream {
                    stream.read_to_end(&mut bytes).unwrap();
                }
                String::from_utf8(bytes).unwrap()
            })
        };
        let stdout = read(self.0.stdout.take().map(|s| Box::new(s) as Box<dyn Read + Send>));
        let stderr = read(self.0.stderr.take().map(|s| Box::new(s) as Box<dyn Read + Send>));
        let status = self.0.wait().unwrap();
        Said {
            stdout: stdout.join().unwrap(),
            stderr: stderr.join().unwrap(),
            exit: code(status),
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

fn code(status: ExitStatus) -> i32 {
    use std::os::unix::process::ExitStatusExt;
    status
        .code()
        .unwrap_or_else(|| panic!("ended by signal {:?}", status.signal()))
}

/// Calls and answers, in the form of a snapshot.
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

    /// Runs a command, and records the call, its answer and its exit code.
    pub(crate) fn run(&mut self, who: &str, terminal: &Terminal, words: &[&str]) -> Said {
        let said = terminal.run(words);
        self.note(who, words, &said);
        said
    }

    pub(crate) fn note(&mut self, who: &str, words: &[&str], said: &Said) {
        let words: Vec<String> = words
            .iter()
            .map(|w| {
                if w.contains([' ', '"']) || w.is_empty() {
                    format!("'{w}'")
                } else {
                    (*w).to_owned()
                }
            })
            .collect();
        self.text
            .push_str(&format!("{who}$ agentcoord {}\n{}", words.join(" "), said.stdout));
        for line in said.stderr.lines() {
            self.text.push_str(&format!("! {line}\n"));
        }
        self.text.push_str(&format!("= {}\n\n", said.exit));
    }

    /// Compares with the stored snapshot.
    pub(crate) fn check(self, name: &str) {
        check_snapshot(name, &self.text, &self.root);
    }
}

/// Compares a text with the stored snapshot. Parts that differ between runs are masked, at the same width.
pub(crate) fn check_snapshot(name: &str, text: &str, root: &str) {
    let mut settings = insta::Settings::clone_current();
    settings.add_filter(&regex_escape(root), "[repo]");
    settings.add_filter(r"\d{4}-\d\d-\d\dT[0-9:.]+Z", "[time]");
    settings.add_filter(r"\w{3} \d{4}-\d\d-\d\d \d\d:\d\d \w+ ?", "[moment] ");
    settings.add_filter(r"\b[0-9a-f]{32}\b", "[session]");
    settings.add_filter(r#""namespace":"[0-9a-f]+""#, r#""namespace":"[namespace]""#);
    settings.add_filter(r#""host":"[^"]*""#, r#""host":"[host]""#);
    settings.add_filter(r#""terminal":(null|"[^"]*")"#, r#""terminal":"[tty]""#);
    settings.add_filter(r"\b\d{15,16}\b", "[--- token --]");
    settings.add_filter(r"\b[0-9a-f]{8}\b", "[ id   ]");
    settings.add_filter(r"approval [0-9a-f]+…", "approval [id]…");
    settings.add_filter(r"\b\d+[sm] ago\b", "[age]");
    settings.set_prepend_module_to_snapshot(false);
    settings.set_omit_expression(true);
    settings.bind(|| insta::assert_snapshot!(name, text));
}

fn regex_escape(text: &str) -> String {
    text.chars()
        .flat_map(|c| {
            if c.is_alphanumeric() || c == '/' {
                vec![c]
            } else {
                vec!['\\', c]
            }
        })
        .collect()
}
