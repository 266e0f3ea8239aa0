//! Runs the command for one task: feeds it input, stops it if need be, and turns its exit status into an outcome.

use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use agentcoord::core::ids::Id;
use agentcoord::core::task::TaskDetail;
use agentcoord::worker::{ClaimLost, HandlerResult};
use agentcoord::{Failure, Task};
use agentcoord_caller::variables::{AGENT, FENCING_TOKEN, LOCK, OWNER, SESSION, TASK_ID, TASK_TOKEN};
use agentcoord_land::{Queue, State, Submission, Withdrawal, describe_outcome};
use agentcoord_system::signals::{self, Signal};
use agentcoord_system::supervisor::{Supervised, Supervisor};
use tokio::io::AsyncWriteExt;
use tokio::process::{ChildStdout, Command};
use tokio::sync::Notify;
use tokio::sync::mpsc::UnboundedSender;

use crate::capture::{Capture, Destination, ResultFormat, error_summary};
use crate::exit_codes::ExitCodes;
use crate::front_end::{FrontEnd, Stream};
use crate::shutdown::{Cause, KILL_GRACE_PERIOD, Shutdown, Stage};

/// The largest task that's passed in full in the environment. The OS limits a variable to 128 KiB.
const MAX_VARIABLE_BYTES: usize = 100 * 1024;

/// A service manager signals the worker and its commands in no particular order. So after a command has exited because
/// of a signal, the worker waits this long for its own before it blames the task.
const SIGNAL_DELAY: Duration = Duration::from_secs(1);
/// The same for any other failure, since a command may catch the signal and exit with any code.
const SHORT_SIGNAL_DELAY: Duration = Duration::from_millis(50);

/// The command that a worker runs for each task, and what all those runs share.
#[derive(Debug)]
pub struct Job<F> {
    /// The program to start.
    pub program: PathBuf,
    /// Its arguments.
    pub arguments: Vec<String>,
    /// Where it runs.
    pub directory: PathBuf,
    /// The variables that tie it to the worker's workspace.
    pub environment: Vec<(&'static str, String)>,
    /// Tells whether a command has queued its task's branch.
    pub merge_queue: Queue,
    /// Gets each submission that a command has left in the merge queue.
    pub landings: UnboundedSender<Id>,
    /// How stdout is stored, unless it's passed on.
    pub result: Option<ResultFormat>,
    /// Whether several commands may run at once.
    pub is_parallel: bool,
    /// What a command's exit code means.
    pub exit_codes: ExitCodes,
    /// Stops the worker and its commands.
    pub shutdown: Shutdown,
    /// Keeps the commands from outliving this process.
    pub supervisor: Supervisor,
    /// Shows the commands' output.
    pub front_end: F,
}

/// How a command ended.
struct Exit {
    status: ExitStatus,
    /// Whether the worker stopped it, because of a shutdown or because the claim was over.
    was_stopped: bool,
}

impl<F: FrontEnd> Job<F> {
    /// Runs the command for a task, and returns the task's result or failure.
    pub(crate) async fn run_task(&self, task: &Task, claim_over: ClaimLost) -> HandlerResult {
        let results = task.dependency_results().await?;
        let input = self.front_end.encode(task.detail().clone(), Some(results))?;
        let command = self.build_task_command(task, &input)?;
        let mut supervised = self.spawn(command)?;

        let child = &mut supervised.child;
        let stdout_pipe = child.stdout.take();
        let stderr_pipe = child.stderr.take();
        let mut stdout = Capture::new(self.choose_destination(Stream::Stdout, task));
        let mut stderr = Capture::new(self.choose_destination(Stream::Stderr, task));

        let exited = Notify::new();
        let stdout_ends = exited.notified();
        let stderr_ends = exited.notified();
        let (ended, open_stdout, _) = tokio::join!(
            async {
                let ended = self.supervise(supervised, &input, claim_over).await;
                exited.notify_waiters();
                ended
            },
            stdout.read(stdout_pipe, stdout_ends, task, &self.front_end),
            stderr.read(stderr_pipe, stderr_ends, task, &self.front_end),
        );

        // A process that the command has detached may still be writing. That's only shown if stdout isn't the result.
        if let Some(pipe) = open_stdout
            && self.result.is_none()
        {
            keep_relaying(pipe);
        }

        let Exit { status, was_stopped } = ended?;
        let submission = self.merge_queue.find_by_claim(task.short_id(), task.token());
        if let Ok(Some(submission)) = &submission {
            // This only fails if nothing is following the landings anymore.
            drop(self.landings.send(submission.id.clone()));
        }

        match status.code() {
            Some(0) => {
                if let Some(submission) = submission? {
                    check_landed(&submission)?;
                }
                self.result.map_or(Ok(None), |format| stdout.to_result(format))
            }
            _ if was_stopped => Err(Failure::put_back("the worker stopped the command")),
            // Every other command would fail in the same way.
            _ if stdout.has_lost_its_reader() => {
                self.shutdown.begin(Cause::OutputClosed(status));
                Err(Failure::put_back("the worker's stdout was closed"))
            }
            _ => Err(self.classify_failure(status, error_summary(&stdout, &stderr)).await),
        }
    }

    /// Starts a command. If that fails, the worker shuts down.
    fn spawn(&self, command: Command) -> Result<Supervised, Failure> {
        self.supervisor.spawn(command).map_err(|error| {
            // Several tasks can fail here at once for the same reason, so only report the first.
            if self.shutdown.begin(Cause::NotStarted(error.kind())) {
                self.front_end.report_start_failure(&error);
            }
            // The task isn't at fault, so it keeps all its attempts.
            Failure::put_back("the command could not be started")
        })
    }

    fn build_task_command(&self, task: &Task, task_json: &str) -> Result<Command, Failure> {
        let mut command = Command::new(&self.program);
        command
            .args(&self.arguments)
            .current_dir(&self.directory)
            .envs(self.environment.iter().map(|(name, value)| (name, value)));

        command.env(
            "AGENTCOORD_TASK",
            fit_in_variable(&self.front_end, task.detail(), task_json)?,
        );
        command.env(TASK_ID, task.short_id());
        let token = task.token().to_string();
        command
            .env(FENCING_TOKEN, &token)
            .env(TASK_TOKEN, &token)
            .env(AGENT, task.client().name())
            .env(SESSION, task.client().session_id().as_str())
            .env(OWNER, task.owner().to_string());
        // The task may outlive a lock that was taken around the worker.
        command.env_remove(LOCK);

        command.stdin(Stdio::piped()).stderr(Stdio::piped());
        // A lone command gets the terminal itself. Behind a pipe, many programs drop their colors and delay output.
        let must_capture = self.result.is_some() || self.is_parallel;
        if must_capture || !self.front_end.is_terminal(Stream::Stdout) {
            command.stdout(Stdio::piped());
        }
        Ok(command)
    }

    fn choose_destination(&self, stream: Stream, task: &Task) -> Destination {
        if stream == Stream::Stdout && self.result.is_some() {
            Destination::Result
        } else if self.is_parallel && self.front_end.is_terminal(stream) {
            Destination::Labelled(stream, format!("{} | ", task.short_id()))
        } else {
            Destination::Unchanged(stream)
        }
    }

    /// Writes the task to the command's stdin, and waits until the command and everything it started are gone.
    async fn supervise(&self, mut supervised: Supervised, input: &str, claim_over: ClaimLost) -> std::io::Result<Exit> {
        let _running = self.shutdown.count_command();
        let stdin = supervised.child.stdin.take();
        let feed = async {
            if let Some(mut stdin) = stdin {
                // A command may ignore its input.
                drop(stdin.write_all(input.as_bytes()).await);
            }
            std::future::pending().await
        };

        let stop_signal = tokio::select! {
            never = feed => never,
            _ = supervised.child.wait() => None,
            _ = claim_over => Some(Signal::TERM),
            signal = self.shutdown.stop_signal() => Some(signal),
        };

        // Even if the command has exited by itself, this stops whatever it has left running in its group.
        let deadline = async { drop(tokio::time::timeout(KILL_GRACE_PERIOD, self.shutdown.reach(Stage::Kill)).await) };
        let status = supervised.stop(stop_signal.unwrap_or(Signal::TERM), deadline).await?;
        Ok(Exit {
            status,
            was_stopped: stop_signal.is_some(),
        })
    }

    /// Decides what a command's failure means for its task.
    async fn classify_failure(&self, status: ExitStatus, error_summary: Option<String>) -> Failure {
        let signal = signals::exit_signal(status);
        let code = match signal {
            // Windows reports an exit code even for a process that was killed.
            Some(_) => None,
            // A code that doesn't fit in a byte, as on Windows, is a plain failure.
            None => status.code().map(|code| u8::try_from(code).unwrap_or(1)),
        };
        let what = match (signal, code) {
            (Some(signal), _) => format!("ended by signal {signal}"),
            (None, Some(code)) => format!("exit code {code}"),
            (None, None) => "ended for an unknown reason".to_owned(),
        };
        let reason = match error_summary {
            Some(words) => format!("{what}: {words}"),
            None => what,
        };

        if let Some(code) = code
            && let Some(failure) = self.exit_codes.to_failure(code, &reason)
        {
            return failure;
        }

        // If the worker turns out to be shutting down too, the task isn't to blame.
        let delay = if was_asked_to_exit(signal, code) {
            SIGNAL_DELAY
        } else {
            SHORT_SIGNAL_DELAY
        };
        match tokio::time::timeout(delay, self.shutdown.reach(Stage::Finish)).await {
            Ok(()) => Failure::put_back(reason),
            Err(_) => Failure::retry(reason),
        }
    }
}

/// Fails unless a command's submission has landed, or had nothing to land.
///
/// While the merge queue holds the claim, the backend refuses this failure, and the worker follows the landing instead.
/// So the failure only counts if the claim has come back.
fn check_landed(submission: &Submission) -> Result<(), Failure> {
    match submission.state {
        State::Landed { .. } | State::Withdrawn(Withdrawal::NothingToLand) => Ok(()),
        _ => Err(Failure::retry(describe_outcome(submission))),
    }
}

/// Returns whether a command, or the program that its shell was running, was ended by a signal such as SIGTERM.
fn was_asked_to_exit(signal: Option<i32>, code: Option<u8>) -> bool {
    let number = match (signal, code) {
        (Some(signal), _) => signal,
        // A shell exits with 128 plus the number of the signal that has ended its child.
        (None, Some(code)) => i32::from(code) - 128,
        (None, None) => return false,
    };
    signals::ENDING.iter().any(|ending| ending.as_raw() == number)
}

/// Hands a command's stdout to `cat`. A server that the command has detached may outlive the worker, and would die of
/// SIGPIPE if nothing read its output.
fn keep_relaying(pipe: ChildStdout) {
    let relay = || {
        let mut cat = Command::new("cat");
        signals::in_new_group(cat.as_std_mut());
        cat.stdin(TryInto::<Stdio>::try_into(pipe)?)
            .stderr(Stdio::null())
            .spawn()
    };
    if let Err(error) = relay() {
        tracing::debug!(%error, "could not relay the output of a detached process");
    }
}

/// Returns as much of a task as fits in an environment variable. Dependency results are dropped first, then the long
/// text fields.
fn fit_in_variable(front_end: &impl FrontEnd, task: &TaskDetail, task_json: &str) -> serde_json::Result<String> {
    if task_json.len() <= MAX_VARIABLE_BYTES {
        return Ok(task_json.to_owned());
    }

    let without_results = front_end.encode(task.clone(), None)?;
    if without_results.len() <= MAX_VARIABLE_BYTES {
        return Ok(without_results);
    }

    let mut without_texts = task.clone();
    without_texts.description = None;
    without_texts.payload = None;
    without_texts.arguments = None;
    without_texts.result = None;
    front_end.encode(without_texts, None)
}
