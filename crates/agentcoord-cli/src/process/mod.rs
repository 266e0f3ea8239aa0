//! The command that `run`, `locks run` and `tasks work` start: its environment, its signals, its exit code.

#[path = "stop.rs"]
mod ending;
pub(crate) mod search;

use std::io::ErrorKind;
use std::process::ExitStatus;
use std::time::Duration;

use agentcoord::escape::escape_line;
use agentcoord_system::signals::{self, Caught, Signal};
use agentcoord_system::{programs, terminal};
use tokio::process::{Child, Command};
use tokio::runtime::Runtime;

pub(crate) use self::ending::Ending;
use crate::error::CliError;
use crate::exit::Exit;

/// Time between the signal that ends a command and its kill.
const PATIENCE: Duration = Duration::from_secs(10);

/// The signals that this process catches.
#[derive(Debug)]
pub(crate) struct Signals(Caught);

impl Signals {
    pub(crate) fn of(signals: &[Signal]) -> Result<Self, CliError> {
        Caught::of(signals)
            .map(Self)
            .map_err(|cause| CliError::internal("a signal cannot be caught", cause))
    }

    /// Catches the signals that ask a process to end.
    ///
    /// # Errors
    /// When the system refuses to catch one.
    pub(crate) fn of_ending() -> Result<Self, CliError> {
        Self::of(signals::ENDING)
    }

    /// Catches the signals that are forwarded to a command.
    ///
    /// # Errors
    /// When the system refuses to catch one.
    pub(crate) fn of_forwarding() -> Result<Self, CliError> {
        Self::of(signals::FORWARDED)
    }

    /// Waits for the next signal, and returns the exit code for it.
    pub(crate) async fn next(&mut self) -> Exit {
        exit_of_signal(self.wait().await)
    }

    pub(crate) async fn wait(&mut self) -> Signal {
        self.0.next().await
    }
}

pub(crate) fn exit_of_signal(signal: Signal) -> Exit {
    Exit::Signal(u8::try_from(signal.as_raw()).unwrap_or(0))
}

/// Starts a thread. Nothing waits for its end.
///
/// # Errors
/// When the system refuses a thread.
pub(crate) fn start_thread(name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), CliError> {
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(run);
    thread
        .map(drop)
        .map_err(|cause| CliError::internal("a thread cannot be started", cause))
}

/// Runs a blocking wait in a thread of its own, and returns a future that resolves when the wait returns true. The
/// thread may outlast the future.
///
/// # Errors
/// When the thread cannot be started.
pub(crate) fn in_thread(
    name: &str,
    wait: impl FnOnce() -> bool + Send + 'static,
) -> Result<impl Future<Output = ()>, CliError> {
    let (sender, done) = tokio::sync::oneshot::channel();
    let run = move || {
        if wait() {
            sender.send(()).unwrap_or_default();
        }
    };
    // Not a blocking task of the runtime: at its end, the runtime waits for those.
    start_thread(name, run)?;
    Ok(async move {
        // The wait has returned false, or its thread has panicked.
        if done.await.is_err() {
            std::future::pending::<()>().await;
        }
    })
}

/// # Errors
/// When the system refuses it.
pub(crate) fn runtime() -> Result<Runtime, CliError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|cause| CliError::internal("the runtime cannot be started", cause))
}

/// Builds a command from its words; clap refuses an empty list.
pub(crate) fn command(words: &[String]) -> Command {
    let (program, arguments) = words.split_first().map_or(("", &[][..]), |(p, a)| (p.as_str(), a));
    let mut command = search::program(program);
    command.args(arguments);
    command
}

/// Returns the last part of a command's program, as a name.
pub(crate) fn name_of(words: &[String]) -> String {
    let program = words.first().map_or("", String::as_str);
    let name = programs::name(program);
    let clean: String = name.chars().filter(|c| !c.is_control()).take(64).collect();
    if clean.trim().is_empty() {
        "command".to_owned()
    } else {
        clean.trim().to_owned()
    }
}

/// Starts a command, forwards signals to it, and waits for its end. Returns the exit code that a shell would return.
/// When `stop` resolves, asks the command to end, and kills it if it still runs 10 s later.
///
/// Catch `signals` before you acquire what must be released later, so that no signal is lost in between.
pub(crate) async fn supervise(command: Command, signals: &mut Signals, stop: impl Future<Output = ()>) -> Exit {
    supervise_telling(command, signals, stop, |_| {}).await
}

/// Runs a command as [`supervise`]. `began` gets the number of its process.
pub(crate) async fn supervise_telling(
    mut command: Command,
    signals: &mut Signals,
    stop: impl Future<Output = ()>,
    began: impl FnOnce(u32),
) -> Exit {
    match spawn(&mut command) {
        Ok(child) => {
            began(child.id().unwrap_or_default());
            wait(child, signals, stop).await
        }
        Err(error) => cannot_start(&command, &error),
    }
}

pub(crate) fn spawn_apart(command: &mut Command) -> std::io::Result<Child> {
    signals::apart(command.as_std_mut());
    spawn(command)
}

fn spawn(command: &mut Command) -> std::io::Result<Child> {
    command
        .spawn()
        .inspect(|child| child.id().into_iter().for_each(signals::hold_group))
}

fn cannot_start(command: &Command, error: &std::io::Error) -> Exit {
    let program = command.as_std().get_program().to_string_lossy().into_owned();
    let program = escape_line(&program);
    crate::output::complain(&format!("error: {program} cannot be started: {error}\n"));
    Exit::Code(if error.kind() == ErrorKind::NotFound { 127 } else { 126 })
}

async fn wait(mut child: Child, caught: &mut Signals, stop: impl Future<Output = ()>) -> Exit {
    let pid = child.id().unwrap_or_default();
    let send = |signal| signals::send(pid, signal);
    let end = async {
        stop.await;
        send(Signal::TERM);
        tokio::time::sleep(PATIENCE).await;
        send(Signal::KILL);
        // The end of the command is the answer, also after the kill.
        std::future::pending::<()>().await;
    };
    tokio::pin!(end);
    loop {
        tokio::select! {
            status = child.wait() => return status.map_or(Exit::Failed, exit_of),
            signal = caught.wait() => if !terminal_sends(signal) { send(signal) },
            () = &mut end => {}
        }
    }
}

/// Returns true when the terminal has also sent this signal to the command, because it is in our process group.
fn terminal_sends(signal: Signal) -> bool {
    matches!(signal, Signal::INT | Signal::QUIT) && terminal::has_keys() == Some(true)
}

/// Converts an exit status to the exit code that a shell would return.
pub(crate) fn exit_of(status: ExitStatus) -> Exit {
    let byte = |n: i32| u8::try_from(n).unwrap_or(1);
    match (status.code(), signals::that_ended(status)) {
        (_, Some(signal)) => Exit::Signal(byte(signal)),
        (Some(code), None) => Exit::Code(byte(code)),
        (None, None) => Exit::Failed,
    }
}
