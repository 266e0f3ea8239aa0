//! Turns signals into the stages of a worker's shutdown, and keeps count of the commands that it has to wait for.

use std::sync::OnceLock;
use std::time::Duration;

use agentcoord_system::signals::Signal;
use tokio::sync::watch;

use crate::exit::Exit;
use crate::output::{self, text::count};
use crate::process::Signals;

/// How long a command gets to exit after a signal before it's killed.
pub(super) const KILL_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The stages of a shutdown, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    #[default]
    Work,
    /// Let the running commands finish, and stop claiming tasks.
    Finish,
    /// Ask the running commands to exit.
    Stop,
    /// Kill them.
    Kill,
    /// Return the unfinished tasks to the queue.
    Release,
}

#[derive(Debug, Default)]
pub(super) struct Shutdown {
    stage: watch::Sender<Stage>,
    commands: watch::Sender<u32>,
    /// The worker's exit code, if it's stopping early.
    exit: OnceLock<Exit>,
    /// The signal that stops the commands.
    forwarded: OnceLock<Signal>,
}

impl Shutdown {
    /// Stops claiming tasks. Returns whether this is the first reason to, which determines the exit code.
    pub(super) fn begin(&self, exit: Exit) -> bool {
        self.advance(Stage::Finish);
        self.exit.set(exit).is_ok()
    }

    /// Returns the worker's exit code, if it stopped early.
    pub(super) fn exit(&self) -> Option<Exit> {
        self.exit.get().copied()
    }

    fn advance(&self, to: Stage) {
        self.stage.send_modify(|stage| *stage = to.max(*stage));
    }

    /// Waits for this stage or a later one.
    pub(super) fn reach(&self, stage: Stage) -> impl Future<Output = ()> + use<> {
        let mut stages = self.stage.subscribe();
        // If the sender is gone, so is the worker.
        async move { drop(stages.wait_for(|now| *now >= stage).await) }
    }

    /// Waits until the commands should exit, and returns the signal to send them.
    pub(super) async fn stop_signal(&self) -> Signal {
        self.reach(Stage::Stop).await;
        self.forwarded.get().copied().unwrap_or(Signal::TERM)
    }

    /// Counts a command as running until the result is dropped.
    pub(super) fn count_command(&self) -> Running<'_> {
        self.commands.send_modify(|count| *count += 1);
        Running(self)
    }

    pub(super) async fn wait_for_commands(&self) {
        // This can only fail if the sender is dropped, and `self` owns the sender.
        drop(self.commands.subscribe().wait_for(|count| *count == 0).await);
    }

    /// Advances by one stage for each signal. It never returns.
    pub(super) async fn listen(&self, mut signals: Signals) -> std::convert::Infallible {
        self.begin(signals.next().await);
        self.announce("to finish; press Ctrl-C or send another signal to stop sooner");

        let second = signals.wait().await;
        self.forwarded.get_or_init(|| second);
        self.advance(Stage::Stop);
        self.announce(&format!("to exit, for up to {}s", KILL_GRACE_PERIOD.as_secs()));

        // A third signal cuts the grace period short.
        drop(tokio::time::timeout(KILL_GRACE_PERIOD, signals.wait()).await);
        self.advance(Stage::Kill);
        self.wait_for_commands().await;
        self.advance(Stage::Release);
        std::future::pending().await
    }

    fn announce(&self, what_for: &str) {
        let running = *self.commands.borrow();
        if running > 0 {
            output::write_stderr(&format!(
                "stopping: waiting for {} {what_for}\n",
                count(running, "command")
            ));
        }
    }
}

/// A command that the worker has to wait for before it exits.
pub(super) struct Running<'a>(&'a Shutdown);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.commands.send_modify(|count| *count -= 1);
    }
}
