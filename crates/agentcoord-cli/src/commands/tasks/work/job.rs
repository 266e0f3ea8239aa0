//! Runs the command for one task: feeds it input, forwards signals, and turns its exit status into an outcome.

use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agentcoord::core::json::JsonText;
use agentcoord::core::limits;
use agentcoord::core::task::TaskDetail;
use agentcoord::escape::escape_line;
use agentcoord::{Failure, Task};
use agentcoord_caller::variables::{FENCE, FENCE_NAMESPACE, FENCING_TOKEN, LOCK, OWNER, TASK_ID};
use agentcoord_system::signals::{Signal, send_to_group};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::watch;

use super::exit_codes::ExitCodes;
use crate::commands::tasks::view::TaskView;
use crate::exit::Exit;
use crate::output;
use crate::process::{self, Signals};

/// The largest task that's passed in full in the environment. The OS limits a variable to 128 KiB.
const VARIABLE_BYTES: usize = 100 * 1024;
/// How long a command gets to exit after a signal before it's killed.
const PATIENCE: Duration = Duration::from_secs(5);
/// How long to keep reading a command's output after it exits. A process that left the group may hold the pipes open.
const DRAIN: Duration = Duration::from_secs(1);

/// Orders for the worker, from weakest to strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Order {
    Work,
    /// Let the running commands finish, and stop claiming tasks.
    Finish,
    /// Stop the running commands.
    End,
    /// Return the unfinished tasks to the queue.
    Release,
}

#[derive(Debug, Default)]
struct Running {
    groups: Vec<u32>,
    /// The worker's exit code, if it's stopping early.
    exit: Option<Exit>,
}

/// The state shared by all of a worker's commands.
#[derive(Debug)]
pub(super) struct Crew {
    words: Vec<String>,
    directory: PathBuf,
    environment: Vec<(&'static str, String)>,
    keeps_result: bool,
    exit_codes: ExitCodes,
    orders: watch::Sender<Order>,
    // A std mutex, because it is never held across an await.
    running: Mutex<Running>,
}

impl Crew {
    pub(super) fn new(
        words: Vec<String>,
        directory: PathBuf,
        environment: Vec<(&'static str, String)>,
        keeps_result: bool,
        exit_codes: ExitCodes,
    ) -> Self {
        let orders = watch::Sender::new(Order::Work);
        Self {
            words,
            directory,
            environment,
            keeps_result,
            exit_codes,
            orders,
            running: Mutex::default(),
        }
    }

    fn running(&self) -> MutexGuard<'_, Running> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the worker's exit code, if it stopped early.
    pub(super) fn exit(&self) -> Option<Exit> {
        self.running().exit
    }

    fn order(&self, order: Order) {
        // A later, weaker order must not override a stronger one.
        self.orders.send_modify(|given| *given = (*given).max(order));
    }

    /// Waits until this order, or a stronger one, is given.
    pub(super) async fn ordered(self: Arc<Self>, order: Order) {
        // This can only fail if the sender is dropped, and `self` owns the sender.
        drop(self.orders.subscribe().wait_for(|given| *given >= order).await);
    }

    /// Turns signals into orders. It never returns.
    pub(super) async fn listen(self: Arc<Self>, mut signals: Signals) {
        let first = signals.next().await;
        self.running().exit = Some(first);
        self.order(Order::Finish);
        let second = signals.wait().await;
        self.order(Order::End);
        for group in &self.running().groups {
            send_to_group(*group, second);
        }
        tokio::select! {
            _ = signals.wait() => {}
            () = tokio::time::sleep(PATIENCE) => {}
        }
        self.order(Order::Release);
        std::future::pending::<()>().await;
    }

    pub(super) async fn perform(self: Arc<Self>, task: Arc<Task>) -> Result<Option<JsonText>, Failure> {
        let view = TaskView::from(task.detail().clone()).with_dependency_results(task.dependency_results().await?);
        let whole = serde_json::to_string(&view)?;
        let mut command = self.command(&task, &whole)?;
        let child = process::spawn_in_own_group(&mut command).map_err(|error| self.cannot_start(&error))?;
        let Output { status, stdout, stderr } = self.accompany(child, whole).await?;
        let said = String::from_utf8_lossy(&stderr);
        let last_words = said
            .lines()
            .map(str::trim)
            .rfind(|line| !line.is_empty())
            .unwrap_or_default();
        let why = |what: String| {
            if last_words.is_empty() {
                what
            } else {
                format!("{what}: {last_words}")
            }
        };
        match Exit::from(status) {
            Exit::Code(0) => result_of(stdout),
            // The worker stopped the command, so the attempt doesn't count.
            _ if *self.orders.borrow() >= Order::End => Err(Failure::put_back("the worker was stopped")),
            Exit::Code(code) => Err(self.exit_codes.to_failure(code, why(format!("exit code {code}")))),
            Exit::Signal(signal) => Err(Failure::retry(why(format!("ended by signal {signal}")))),
            _ => Err(Failure::retry(why("ended for an unknown reason".to_owned()))),
        }
    }

    fn command(&self, task: &Task, whole: &str) -> Result<Command, Failure> {
        let mut command = process::build_command(&self.words);
        command
            .current_dir(&self.directory)
            .envs(self.environment.iter().map(|(name, value)| (name, value)));
        command.env("AGENTCOORD_TASK", fit_in_variable(task.detail(), whole)?);
        command.env(TASK_ID, task.id());
        let token = task.token().to_string();
        command
            .env(FENCING_TOKEN, &token)
            .env(FENCE, &token)
            .env(OWNER, task.owner().to_string());
        // The task may outlive a lock that was taken around the worker.
        command.env_remove(LOCK).env_remove(FENCE_NAMESPACE);
        command.stdin(Stdio::piped()).stderr(Stdio::piped());
        if self.keeps_result {
            command.stdout(Stdio::piped());
        }
        Ok(command)
    }

    /// Handles a command that can't be started: the task returns to the queue, and the worker exits.
    fn cannot_start(&self, error: &std::io::Error) -> Failure {
        let program = escape_line(self.words.first().map_or("", String::as_str));
        let exit = process::start_failure_exit(error);
        // Several tasks can fail here at once for the same reason, so only report the first.
        if self.running().exit.replace(exit).is_none() {
            output::complain(&format!("error: could not start {program}: {error}\n"));
        }
        self.order(Order::Finish);
        // The task isn't at fault, so it keeps all its attempts.
        Failure::put_back("the command could not be started")
    }

    /// Writes the task to the command's stdin, and reads its output until it exits. Keeps the start of stdout and the
    /// end of stderr.
    async fn accompany(self: &Arc<Self>, mut child: Child, input: String) -> Result<Output, Failure> {
        let group = Group::for_child(self, &child);
        let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let feed = async {
            if let Some(mut stdin) = stdin {
                // A command may ignore its input.
                drop(stdin.write_all(input.as_bytes()).await);
            }
            // Never resolve, or the loop below would poll a completed future and panic.
            std::future::pending::<()>().await;
        };
        let (mut said, mut result) = (Vec::new(), Vec::new());
        let status = {
            let hear = async {
                let (stderr, stdout) = (
                    listen(stderr, |bytes| forward(&mut said, bytes)),
                    listen(stdout, |bytes| keep(&mut result, bytes)),
                );
                tokio::join!(stderr, stdout);
            };
            let wait = child.wait();
            tokio::pin!(feed, hear, wait);
            let mut is_silent = false;
            let status = loop {
                tokio::select! {
                    status = &mut wait => break status,
                    () = &mut hear, if !is_silent => is_silent = true,
                    () = &mut feed => {}
                }
            };
            // Kill any processes that the command left behind. They may hold the pipes open, and then we'd never see
            // EOF.
            drop(group);
            if !is_silent {
                drop(tokio::time::timeout(DRAIN, &mut hear).await);
            }
            status
        };
        Ok(Output {
            status: status?,
            stdout: result,
            stderr: said,
        })
    }
}

/// Returns as much of a task as fits in an environment variable. Dependency results are dropped first, then the long
/// text fields.
fn fit_in_variable(task: &TaskDetail, whole: &str) -> serde_json::Result<String> {
    if whole.len() <= VARIABLE_BYTES {
        return Ok(whole.to_owned());
    }

    let without_results = serde_json::to_string(&TaskView::from(task.clone()))?;
    if without_results.len() <= VARIABLE_BYTES {
        return Ok(without_results);
    }

    serde_json::to_string(&TaskView::from(TaskDetail {
        description: None,
        payload: None,
        result: None,
        ..task.clone()
    }))
}

/// A command's process group, which is killed on drop.
struct Group {
    crew: Arc<Crew>,
    id: Option<u32>,
}

impl Group {
    fn for_child(crew: &Arc<Crew>, child: &Child) -> Self {
        let id = child.id();
        crew.running().groups.extend(id);
        Self {
            crew: Arc::clone(crew),
            id,
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let Some(id) = self.id else { return };
        // Nothing in the group may outlive the command.
        send_to_group(id, Signal::KILL);
        self.crew.running().groups.retain(|group| *group != id);
    }
}

async fn listen(source: Option<impl AsyncRead + Unpin>, mut hear: impl FnMut(&[u8])) {
    let Some(mut source) = source else { return };
    let mut buffer = vec![0; 8 * 1024];
    while let Ok(count @ 1..) = source.read(&mut buffer).await {
        hear(&buffer[..count]);
    }
}

/// Forwards a chunk of a command's stderr, and keeps as much of the tail as fits in a failure reason.
fn forward(tail: &mut Vec<u8>, bytes: &[u8]) {
    output::relay(bytes);
    tail.extend_from_slice(bytes);
    tail.drain(..tail.len().saturating_sub(limits::NOTE_BYTES));
}

/// Appends output, up to the size limit for a result.
fn keep(result: &mut Vec<u8>, bytes: &[u8]) {
    // Keep one byte over the limit, so we can tell that the result is too long.
    let room = (limits::BLOB_BYTES + 1).saturating_sub(result.len());
    result.extend_from_slice(&bytes[..bytes.len().min(room)]);
}

/// Converts a command's output to a task result.
fn result_of(bytes: Vec<u8>) -> Result<Option<JsonText>, Failure> {
    if bytes.len() > limits::BLOB_BYTES {
        return Err(Failure::fatal(format!(
            "the result has more than {} bytes",
            limits::BLOB_BYTES
        )));
    }
    let text = String::from_utf8(bytes).map_err(|_| Failure::fatal("the result is not UTF-8"))?;
    let text = text.trim();
    Ok((!text.is_empty()).then(|| JsonText::parse_or_quote(text)))
}
