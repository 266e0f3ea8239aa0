//! A checkout that several agents share, and their calls of `agentcoord` there.

use std::cell::RefCell;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Stdio};

use serde_json::Value;
use tokio::sync::oneshot;

use super::agent::is_shared;
use super::history::{REPOSITORY, Task};
use crate::Outcome;
use crate::git::git;

/// Most paths that a task can touch.
const TOUCHES: usize = 16;

/// A checkout that several agents share, and the program with which they coordinate.
pub(super) struct Checkout {
    pub(super) dir: PathBuf,
    state: PathBuf,
    program: PathBuf,
    waiting: RefCell<Vec<Waiting>>,
}

/// What a call has printed, and its exit code.
pub(super) struct Answer {
    pub(super) text: String,
    pub(super) exit: i32,
}

/// A call that waits for a lock.
struct Waiting {
    agent: String,
    /// Whether one of the files is enough.
    any: bool,
    paths: Vec<String>,
    call: Call,
    ended: oneshot::Sender<Outcome<Answer>>,
}

impl Waiting {
    /// Returns whether the call ends without another release: its files are free, or it has left their queues.
    fn ends(&self, locks: &[Value]) -> bool {
        let asked = locks
            .iter()
            .filter(|lock| self.paths.iter().any(|path| lock["path"] == **path));
        let is_taken = |lock: &&Value| {
            let holder = Some(&lock["holder"]["name"]).filter(|name| !name.is_null());
            holder
                .into_iter()
                .chain(waiters(lock))
                .next()
                .is_some_and(|first| *first != *self.agent)
        };
        let taken = asked.clone().filter(is_taken).count();
        let waits = asked.flat_map(waiters).any(|name| *name == *self.agent);
        !waits || taken == 0 || self.any && taken < self.paths.len()
    }
}

/// Returns the names of the agents that wait for a path.
fn waiters(lock: &Value) -> impl Iterator<Item = &Value> {
    lock["waiters"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|waiter| &waiter["agent"]["name"])
}

/// A call under way, and what it has printed on stderr. It is killed on drop.
struct Call {
    process: Child,
    stderr: BufReader<ChildStderr>,
    text: String,
}

impl Call {
    /// Waits until the call has ended. An agent reads both streams.
    fn end(mut self) -> Outcome<Answer> {
        // Only stdout can be longer than the buffer of a pipe.
        self.process
            .stdout
            .take()
            .ok_or("no stdout")?
            .read_to_string(&mut self.text)?;
        self.stderr.read_to_string(&mut self.text)?;
        let exit = self.process.wait()?.code().ok_or("a signal has ended a call")?;
        Ok(Answer {
            text: std::mem::take(&mut self.text),
            exit,
        })
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        // This fails only when the process has already ended.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

impl Checkout {
    /// Clones the repository as it was before the first of some tasks, and adds the tasks to the queue.
    pub(super) fn new(root: &Path, program: &Path, tasks: &[Task]) -> Outcome<Self> {
        let dir = root.join("checkout");
        let state = root.join("state");
        let before = format!("{}^", tasks.first().ok_or("there is no task")?.commit);
        let copy = dir.to_string_lossy();
        let mut words = vec!["clone", "--quiet", "--shared", "--no-checkout", REPOSITORY, &copy];
        for setting in [
            "user.name=Bench",
            "user.email=bench@localhost",
            "commit.gpgsign=false",
            "gc.auto=0",
        ] {
            words.extend(["-c", setting]);
        }
        git(root, &words)?;
        git(&dir, &["checkout", "--quiet", "-B", "main", &before])?;
        let checkout = Self {
            dir,
            state,
            program: program.to_owned(),
            waiting: RefCell::default(),
        };
        // An older program does not know what a task touches.
        let help = Command::new(program).args(["tasks", "import", "--help"]).output()?;
        let knows_touches = String::from_utf8_lossy(&help.stdout).contains("touches");
        let line = |(at, task): (usize, &Task)| {
            // The number tells the agent which change to make.
            let mut line = serde_json::json!({"title": format!("{at}. {}", task.title)});
            if knows_touches {
                let own = task.files.iter().filter(|file| !is_shared(&file.path));
                line["touches"] = own.map(|file| file.path.as_str()).take(TOUCHES).collect();
            }
            line.to_string()
        };
        let lines = tasks.iter().enumerate().map(line);
        let list = root.join("tasks.jsonl");
        std::fs::write(&list, lines.collect::<Vec<_>>().join("\n"))?;
        checkout.call("lead", &["tasks", "import", &list.to_string_lossy()])?;
        Ok(checkout)
    }

    fn start(&self, agent: &str, words: &[&str]) -> Outcome<Call> {
        let mut command = Command::new(&self.program);
        command
            .args(words)
            .current_dir(&self.dir)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
            .env("AGENTCOORD_BACKEND", "sqlite")
            .env("AGENTCOORD_STATE_DIR", &self.state);
        let mut process = command.env("AGENTCOORD_AGENT", agent).spawn()?;
        let stderr = BufReader::new(process.stderr.take().ok_or("no stderr")?);
        Ok(Call {
            process,
            stderr,
            text: String::new(),
        })
    }

    /// Runs a command that does not wait. Calls that wait for files that it has released end too.
    pub(super) fn call(&self, agent: &str, words: &[&str]) -> Outcome<Answer> {
        let answer = self.start(agent, words)?.end()?;
        self.end_waits()?;
        Ok(answer)
    }

    /// Runs a command that can wait for locks.
    pub(super) async fn wait(&self, agent: &str, words: &[&str], paths: &[&str]) -> Outcome<Answer> {
        let mut call = self.start(agent, words)?;
        // A call that waits says so after a second. An agent reads that too.
        call.stderr.read_line(&mut call.text)?;
        if !call.text.starts_with("note: waiting") {
            return call.end();
        }
        let (ended, end) = oneshot::channel();
        let agent = agent.to_owned();
        let any = words.contains(&"--any");
        let paths = paths.iter().map(|path| (*path).to_owned()).collect();
        self.waiting.borrow_mut().push(Waiting {
            agent,
            any,
            paths,
            call,
            ended,
        });
        end.await?
    }

    /// Ends the calls for free files.
    fn end_waits(&self) -> Outcome<()> {
        if self.waiting.borrow().is_empty() {
            return Ok(());
        }
        let list = self
            .start("lead", &["locks", "list", "--json", "--limit", "10000"])?
            .end()?;
        let locks: Value = serde_json::from_str(&list.text)?;
        let locks = locks["data"]["items"].as_array().ok_or("no list of locks")?;
        for Waiting { call, ended, .. } in self.waiting.borrow_mut().extract_if(.., |waiting| waiting.ends(locks)) {
            // An agent that is gone has failed, and the replay with it.
            drop(ended.send(call.end()));
        }
        Ok(())
    }
}
