//! Runs a user's command the way a shell would: it forwards signals, and exits with the command's code.

use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use agentcoord::internal::process::identify;
use agentcoord_system::signals::{self, Signal};
use agentcoord_system::{programs, terminal};
use agentcoord_util::escape::escape_line;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::process_tree::ProcessTree;
use agentcoord_views::operations::programs::find_program;
use tokio::process::{Child, Command};

use super::signals::Signals;
use crate::terminal::write_stderr;

/// How long a command has to exit after SIGTERM, before it's killed.
pub(crate) const KILL_GRACE_PERIOD: Duration = Duration::from_secs(10);
const MAX_PROGRAM_NAME_CHARS: usize = 64;

/// Builds a command from a program and its arguments. Clap has already made sure that there is a program.
pub(crate) fn build_command(words: &[String]) -> Command {
    let program = words.first().map_or("", String::as_str);

    let mut command = Command::new(find_program(program));
    command.args(words.iter().skip(1));
    command
}

/// Returns the file name of a command's program, in a form that can name an agent.
pub(crate) fn program_name(words: &[String]) -> String {
    let program = words.first().map_or("", String::as_str);
    let printable: String = programs::name(program)
        .chars()
        .filter(|c| !c.is_control())
        .take(MAX_PROGRAM_NAME_CHARS)
        .collect();

    match printable.trim() {
        "" => "command".to_owned(),
        name => name.to_owned(),
    }
}

/// Starts a command, forwards signals to it, and returns its exit code. If `stop` resolves first, the command is asked
/// to exit, and is killed after [`KILL_GRACE_PERIOD`]. So is anything that it leaves running when it's stopped.
///
/// Start catching `signals` before you acquire anything that has to be released, so that no signal is lost in between.
pub(crate) async fn supervise(command: Command, signals: &mut Signals, stop: impl Future<Output = ()>) -> Exit {
    supervise_with_pid(command, signals, stop, |_| {}).await
}

/// Like [`supervise`], but passes the command's process ID to `on_start`, and keeps what that returns until the
/// command exits.
pub(crate) async fn supervise_with_pid<T>(
    mut command: Command,
    signals: &mut Signals,
    stop: impl Future<Output = ()>,
    on_start: impl FnOnce(u32) -> T,
) -> Exit {
    match spawn(&mut command) {
        Ok(child) => {
            let _guard = on_start(child.id().unwrap_or_default());
            wait_for_exit(child, signals, stop).await
        }
        Err(error) => {
            let program = command.as_std().get_program().to_string_lossy();
            write_stderr(&format!("error: could not start {}: {error}\n", escape_line(&program)));
            start_failure_exit(&error)
        }
    }
}

/// Starts a command in its own process group.
pub(crate) fn spawn_in_own_group(command: &mut Command) -> io::Result<Child> {
    signals::in_new_group(command.as_std_mut());
    spawn(command)
}

fn spawn(command: &mut Command) -> io::Result<Child> {
    let child = command.spawn()?;
    if let Some(pid) = child.id() {
        signals::track_group(pid);
    }
    Ok(child)
}

/// Returns the exit code that a shell uses for a command that it couldn't start.
pub(crate) fn start_failure_exit(error: &io::Error) -> Exit {
    Exit::Code(if error.kind() == ErrorKind::NotFound { 127 } else { 126 })
}

async fn wait_for_exit(mut child: Child, caught: &mut Signals, stop: impl Future<Output = ()>) -> Exit {
    let pid = child.id().unwrap_or_default();
    let mut tree = ProcessTree::new(identify(pid));
    let mut stop = std::pin::pin!(stop);
    let mut is_interrupted = false;
    let mut is_killed = false;
    let mut deadline: Option<Instant> = None;

    let status = loop {
        let grace_period = tokio::time::sleep_until(deadline.unwrap_or_else(Instant::now).into());
        tokio::select! {
            status = child.wait() => break status,
            signal = caught.wait() => {
                if !is_sent_by_terminal(signal) {
                    if signals::ENDING.contains(&signal) {
                        is_interrupted = true;
                        tree.find_descendants();
                    }
                    signals::send(pid, signal);
                }
            }
            () = &mut stop, if deadline.is_none() => {
                deadline = Some(Instant::now() + KILL_GRACE_PERIOD);
                tree.find_descendants();
                signals::send(pid, Signal::TERM);
            }
            () = grace_period, if deadline.is_some() && !is_killed => {
                is_killed = true;
                tree.kill();
                signals::send(pid, Signal::KILL);
            }
        }
    };

    // A shell that's stopped leaves its current command running, which would carry on without the lock.
    if is_interrupted || deadline.is_some() {
        let deadline = deadline.unwrap_or_else(|| Instant::now() + KILL_GRACE_PERIOD);
        drop(tokio::task::spawn_blocking(move || tree.stop_all(deadline)).await);
    }
    status.map_or(Exit::Failed, Exit::from)
}

/// Whether the terminal has already sent this signal to the command, which is in our process group.
fn is_sent_by_terminal(signal: Signal) -> bool {
    matches!(signal, Signal::INT | Signal::QUIT) && terminal::is_foreground() == Some(true)
}
