//! One worker process: how it's started, what it reports, and how it's stopped.

use std::io::{self, BufRead, BufReader, PipeReader};
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use agentcoord_system::signals::ask_to_exit;
use agentcoord_system::supervisor::{FROZEN_EXIT_CODE, Supervised, Supervisor};
use serde::Serialize;
use tokio::process::Command;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::interpreter::INTERPRETER_VARIABLE;

/// How long a process gets after its grace period, to release its tasks and run its exit handlers.
const TIME_TO_EXIT: Duration = Duration::from_secs(15);
/// How often a process is asked to stop. It may ignore that while it's importing the application.
const STOP_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for a dead process's pipe to close. A daemon that it has forked may be keeping that open.
const LAST_MESSAGE_WAIT: Duration = Duration::from_secs(1);

type Sender = UnboundedSender<io::Result<Message>>;

/// What each process serves, and how.
#[derive(Debug, Serialize)]
pub struct WorkerOptions {
    /// The modules to import.
    pub modules: Vec<String>,
    /// The definitions to serve. If it's empty, they all are.
    pub only: Vec<String>,
    /// The Flask application, as `flask --app` takes it.
    pub app: Option<String>,
    /// How many handlers of each kind can run at once.
    pub concurrency: u16,
    /// After how many runs the process is replaced.
    pub max_tasks: Option<u64>,
    /// How many seconds the running steps get once the process is asked to stop.
    pub grace: f64,
    /// Whether to log only warnings and errors.
    pub is_quiet: bool,
}

/// How to start a worker process.
#[derive(Debug)]
pub struct Program {
    /// A Python that has the package.
    pub interpreter: PathBuf,
    /// Where it runs, and finds the modules.
    pub directory: PathBuf,
    /// The variables to add.
    pub environment: Vec<(String, String)>,
    /// What it serves.
    pub options: WorkerOptions,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Message {
    /// It has loaded the definitions and opened its session.
    Ready,
    /// It has stopped claiming, and will exit by itself.
    Retiring,
    /// It has exited, because Python could no longer run.
    Froze,
    Exited(ExitStatus),
}

/// A running process. Dropping this asks it to stop.
pub(super) struct Process(UnboundedReceiver<io::Result<Message>>);

impl Process {
    pub(super) async fn next_message(&mut self) -> io::Result<Message> {
        let message = self.0.recv().await;
        message.unwrap_or_else(|| Err(io::Error::other("lost track of a worker process")))
    }

    pub(super) fn has_exited(&self) -> bool {
        self.0.is_closed()
    }
}

impl Program {
    /// Starts a process, and adds a task to `running` that lasts as long as it does. The first one describes the worker.
    pub(super) fn start(
        &self,
        is_first: bool,
        supervisor: &Supervisor,
        running: &mut JoinSet<()>,
    ) -> io::Result<Process> {
        // It writes its messages to stdin, which is the only other handle that a child inherits on every platform.
        let (reader, writer) = io::pipe()?;
        let mut command = Command::new(&self.interpreter);
        command
            .args(["-u", "-m", "agentcoord._command"])
            .arg(serde_json::to_string(&self.options)?)
            .args(is_first.then_some("first"))
            .current_dir(&self.directory)
            .envs(self.environment.iter().cloned())
            .env_remove(INTERPRETER_VARIABLE)
            .stdin(writer);
        let supervised = supervisor.spawn(command)?;

        let (sender, messages) = unbounded_channel();
        let (is_reading, has_read) = oneshot::channel::<()>();
        let reader_sender = sender.clone();
        std::thread::Builder::new().spawn(move || {
            let _is_reading = is_reading;
            forward_messages(reader, &reader_sender);
        })?;

        let patience = Duration::from_secs_f64(self.options.grace) + TIME_TO_EXIT;
        running.spawn(async move {
            let Some(status) = wait_for_exit(supervised, &sender, patience).await else {
                return;
            };
            drop(tokio::time::timeout(LAST_MESSAGE_WAIT, has_read).await);

            // Nobody is listening if the process was asked to stop.
            drop(sender.send(status.map(|status| match status.code() {
                Some(FROZEN_EXIT_CODE) => Message::Froze,
                _ => Message::Exited(status),
            })));
        });
        Ok(Process(messages))
    }
}

fn forward_messages(reader: PipeReader, sender: &Sender) {
    for line in BufReader::new(reader).lines().map_while(Result::ok) {
        let message = match line.as_str() {
            "ready" => Message::Ready,
            "retiring" => Message::Retiring,
            _ => continue,
        };
        // Nobody is listening if the process was asked to stop.
        drop(sender.send(Ok(message)));
    }
}

/// Waits for a process, and then kills whatever is left in its group. Returns `None` if it didn't stop in time.
async fn wait_for_exit(
    mut supervised: Supervised,
    sender: &Sender,
    patience: Duration,
) -> Option<io::Result<ExitStatus>> {
    let pid = supervised.child.id().unwrap_or_default();
    let stop = async {
        sender.closed().await;
        let ask = async {
            loop {
                ask_to_exit(pid);
                tokio::time::sleep(STOP_INTERVAL).await;
            }
        };
        tokio::time::timeout(patience, ask).await.unwrap_or(());
    };

    tokio::select! {
        status = supervised.child.wait() => Some(status),
        () = stop => {
            tracing::warn!("killing worker process {pid}, which hasn't stopped after {patience:?}");
            None
        }
    }
}
