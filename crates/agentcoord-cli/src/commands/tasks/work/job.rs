//! Runs the command for one task: feeds it input, stops it if need be, and turns its exit status into an outcome.

use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use agentcoord::core::ids::Id;
use agentcoord::core::task::TaskDetail;
use agentcoord::{ClaimLost, Failure, HandlerResult, Task};
use agentcoord_caller::variables::{FENCE, FENCE_NAMESPACE, FENCING_TOKEN, LOCK, OWNER, TASK_ID, TASK_TOKEN};
use agentcoord_land::{Queue, State, Withdrawal, describe_outcome};
use agentcoord_system::signals::{self, Signal};
use agentcoord_system::supervisor::{Supervised, Supervisor};
use agentcoord_util::escape::escape_line;
use tokio::io::AsyncWriteExt;
use tokio::process::{ChildStdout, Command};
use tokio::sync::Notify;
use tokio::sync::mpsc::UnboundedSender;

use super::capture::{Capture, Destination, ResultFormat, error_summary};
use super::exit_codes::ExitCodes;
use super::shutdown::{KILL_GRACE_PERIOD, Shutdown, Stage};
use crate::commands::tasks::view::TaskView;
use crate::exit::Exit;
use crate::output::{self, Stream};
use crate::process;

/// The largest task that's passed in full in the environment. The OS limits a variable to 128 KiB.
const MAX_VARIABLE_BYTES: usize = 100 * 1024;

/// A service manager signals the worker and its commands in no particular order. So after a command has exited because
/// of a signal, the worker waits this long for its own before it blames the task.
const SIGNAL_DELAY: Duration = Duration::from_secs(1);
/// The same for any other failure, since a command may catch the signal and exit with any code.
const SHORT_SIGNAL_DELAY: Duration = Duration::from_millis(50);

/// What all of a worker's commands share.
#[derive(Debug)]
pub(super) struct JobRunner {
    pub(super) words: Vec<String>,
    pub(super) directory: PathBuf,
    pub(super) merge_queue: Queue,
    /// Gets each submission that a command has left in the merge queue.
    pub(super) landings: UnboundedSender<Id>,
    pub(super) environment: Vec<(&'static str, String)>,
    pub(super) result: Option<ResultFormat>,
    pub(super) is_parallel: bool,
    pub(super) exit_codes: ExitCodes,
    pub(super) shutdown: Shutdown,
    pub(super) supervisor: Supervisor,
    /// Notified whenever a command writes anything.
    pub(super) progress: Notify,
}

impl JobRunner {
    pub(super) async fn run_task(&self, task: &Task, claim_over: ClaimLost) -> HandlerResult {
        let view = TaskView::from(task.detail().clone()).with_dependency_results(task.dependency_results().await?);
        let input = serde_json::to_string(&view)?;
        let command = self.build_task_command(task, &input)?;
        let spawned = self.supervisor.spawn(command);
        let mut supervised = spawned.map_err(|error| self.handle_start_failure(&error))?;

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
            stdout.read(stdout_pipe, stdout_ends, &self.progress),
            stderr.read(stderr_pipe, stderr_ends, &self.progress),
        );

        if let Some(pipe) = open_stdout.filter(|_| self.result.is_none()) {
            keep_relaying(pipe);
        }

        let (status, was_stopped) = ended?;
        let submission = self.merge_queue.find_by_claim(task.id(), task.token());
        if let Ok(Some(submission)) = &submission {
            drop(self.landings.send(submission.id.clone()));
        }

        match Exit::from(status) {
            // While the merge queue holds the claim, the backend refuses this failure, and the worker follows the
            // landing. It only counts if the claim has come back.
            Exit::Code(0) => match submission? {
                Some(last)
                    if !matches!(
                        last.state,
                        State::Landed { .. } | State::Withdrawn(Withdrawal::NothingToLand)
                    ) =>
                {
                    Err(Failure::retry(describe_outcome(&last)))
                }
                _ => Ok(self.result.and_then(|format| stdout.to_result(format))),
            },
            _ if was_stopped => Err(Failure::put_back("the worker stopped the command")),
            // Every other command would fail in the same way.
            exit if stdout.has_lost_its_reader() => {
                self.shutdown.begin(exit);
                Err(Failure::put_back("the worker's stdout was closed"))
            }
            exit => Err(self.classify_failure(exit, error_summary(&stdout, &stderr)).await),
        }
    }

    fn build_task_command(&self, task: &Task, task_json: &str) -> Result<Command, Failure> {
        let mut command = process::build_command(&self.words);
        command
            .current_dir(&self.directory)
            .envs(self.environment.iter().map(|(name, value)| (name, value)));

        command.env("AGENTCOORD_TASK", fit_in_variable(task.detail(), task_json)?);
        command.env(TASK_ID, task.id());
        let token = task.token().to_string();
        command
            .env(FENCING_TOKEN, &token)
            .env(FENCE, &token)
            .env(TASK_TOKEN, &token)
            .env(OWNER, task.owner().to_string());
        // The task may outlive a lock that was taken around the worker.
        command.env_remove(LOCK).env_remove(FENCE_NAMESPACE);

        command.stdin(Stdio::piped()).stderr(Stdio::piped());
        // A lone command gets the terminal itself. Behind a pipe, many programs drop their colors and delay output.
        if self.result.is_some() || self.is_parallel || !Stream::Stdout.is_terminal() {
            command.stdout(Stdio::piped());
        }
        Ok(command)
    }

    fn choose_destination(&self, stream: Stream, task: &Task) -> Destination {
        if stream == Stream::Stdout && self.result.is_some() {
            Destination::Result
        } else if self.is_parallel && stream.is_terminal() {
            Destination::Labelled(stream, format!("{} | ", task.id()))
        } else {
            Destination::Unchanged(stream)
        }
    }

    /// Handles a command that can't be started: the task returns to the queue, and the worker exits.
    fn handle_start_failure(&self, error: &std::io::Error) -> Failure {
        // Several tasks can fail here at once for the same reason, so only report the first.
        if self.shutdown.begin(process::start_failure_exit(error)) {
            let program = escape_line(self.words.first().map_or("", String::as_str));
            output::write_stderr(&format!("error: could not start {program}: {error}\n"));
        }
        // The task isn't at fault, so it keeps all its attempts.
        Failure::put_back("the command could not be started")
    }

    /// Writes the task to the command's stdin, and waits until the command and everything it started are gone.
    /// Returns its exit status, and whether it had to be stopped.
    async fn supervise(
        &self,
        mut supervised: Supervised,
        input: &str,
        claim_over: ClaimLost,
    ) -> std::io::Result<(ExitStatus, bool)> {
        let _running = self.shutdown.count_command();
        let stdin = supervised.child.stdin.take();
        let feed = async {
            if let Some(mut stdin) = stdin {
                // A command may ignore its input.
                drop(stdin.write_all(input.as_bytes()).await);
            }
            std::future::pending().await
        };

        let stop = tokio::select! {
            never = feed => never,
            _ = supervised.child.wait() => None,
            _ = claim_over => Some(Signal::TERM),
            signal = self.shutdown.stop_signal() => Some(signal),
        };
        let deadline = async { drop(tokio::time::timeout(KILL_GRACE_PERIOD, self.shutdown.reach(Stage::Kill)).await) };
        let status = supervised.stop(stop.unwrap_or(Signal::TERM), deadline).await?;
        Ok((status, stop.is_some()))
    }

    /// Decides what a command's failure means for its task.
    async fn classify_failure(&self, exit: Exit, error_summary: Option<String>) -> Failure {
        let what = match exit {
            Exit::Code(code) => format!("exit code {code}"),
            Exit::Signal(signal) => format!("ended by signal {signal}"),
            _ => "ended for an unknown reason".to_owned(),
        };
        let reason = match error_summary {
            Some(words) => format!("{what}: {words}"),
            None => what,
        };

        if let Exit::Code(code) = exit
            && let Some(failure) = self.exit_codes.to_failure(code, &reason)
        {
            return failure;
        }

        let was_signalled = signals::ENDING
            .iter()
            .any(|signal| Exit::from(*signal).code() == exit.code());
        let delay = if was_signalled {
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

/// Hands a command's stdout to `cat`. A server that the command has detached may outlive the worker, and would die of
/// SIGPIPE if nothing read its output.
fn keep_relaying(pipe: ChildStdout) {
    let relay = || {
        process::spawn_in_own_group(
            Command::new("cat")
                .stdin(TryInto::<Stdio>::try_into(pipe)?)
                .stderr(Stdio::null()),
        )
    };
    if let Err(error) = relay() {
        tracing::debug!(%error, "could not relay the output of a detached process");
    }
}

/// Returns as much of a task as fits in an environment variable. Dependency results are dropped first, then the long
/// text fields.
fn fit_in_variable(task: &TaskDetail, task_json: &str) -> serde_json::Result<String> {
    if task_json.len() <= MAX_VARIABLE_BYTES {
        return Ok(task_json.to_owned());
    }

    let without_results = serde_json::to_string(&TaskView::from(task.clone()))?;
    if without_results.len() <= MAX_VARIABLE_BYTES {
        return Ok(without_results);
    }

    serde_json::to_string(&TaskView::from(TaskDetail {
        description: None,
        payload: None,
        result: None,
        ..task.clone()
    }))
}
