//! Turns signals into the stages of a worker's shutdown, and keeps count of the commands that it has to wait for.

use std::io;
use std::process::ExitStatus;
use std::sync::OnceLock;
use std::time::Duration;

use agentcoord_system::signals::{Caught, Signal};
use tokio::sync::watch;

/// How long a command gets to exit after a signal before it's killed.
pub(crate) const KILL_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The stages of a shutdown, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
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

/// Why a worker stops early.
#[derive(Debug)]
pub enum Cause {
    /// It has received a signal.
    Signal(Signal),
    /// Nobody reads its stdout anymore, which has ended a command in this way.
    OutputClosed(ExitStatus),
    /// Its command can't be started.
    NotStarted(io::ErrorKind),
}

/// How far a worker has got with stopping.
#[derive(Debug, Default)]
pub struct Shutdown {
    stage: watch::Sender<Stage>,
    commands: watch::Sender<u32>,
    cause: OnceLock<Cause>,
    /// The signal that stops the commands.
    forwarded: OnceLock<Signal>,
}

impl Shutdown {
    /// Stops claiming tasks. Returns whether this is the first reason to.
    pub(crate) fn begin(&self, cause: Cause) -> bool {
        self.advance(Stage::Finish);
        self.cause.set(cause).is_ok()
    }

    /// Returns the first reason that the worker had to stop early.
    pub fn cause(&self) -> Option<&Cause> {
        self.cause.get()
    }

    fn advance(&self, to: Stage) {
        self.stage.send_modify(|stage| *stage = to.max(*stage));
    }

    /// Waits for this stage or a later one.
    pub(crate) fn reach(&self, stage: Stage) -> impl Future<Output = ()> + use<> {
        let mut stages = self.stage.subscribe();
        // If the sender is gone, so is the worker.
        async move { drop(stages.wait_for(|now| *now >= stage).await) }
    }

    /// Waits until the commands should exit, and returns the signal to send them.
    pub(crate) async fn stop_signal(&self) -> Signal {
        self.reach(Stage::Stop).await;
        self.forwarded.get().copied().unwrap_or(Signal::TERM)
    }

    /// Counts a command as running until the result is dropped.
    pub(crate) fn count_command(&self) -> Running<'_> {
        self.commands.send_modify(|count| *count += 1);
        Running(self)
    }

    pub(crate) async fn wait_for_commands(&self) {
        // This can only fail if the sender is dropped, and `self` owns the sender.
        drop(self.commands.subscribe().wait_for(|count| *count == 0).await);
    }

    /// Advances by one stage for each signal. After the first two, it calls `announce` with the number of running
    /// commands, and with how long they have if that's limited.
    pub async fn listen(&self, mut signals: Caught, announce: impl Fn(u32, Option<Duration>)) -> ! {
        self.begin(Cause::Signal(signals.next().await));
        announce(*self.commands.borrow(), None);

        let second = signals.next().await;
        self.forwarded.get_or_init(|| second);
        self.advance(Stage::Stop);
        announce(*self.commands.borrow(), Some(KILL_GRACE_PERIOD));

        // A third signal cuts the grace period short.
        drop(tokio::time::timeout(KILL_GRACE_PERIOD, signals.next()).await);
        self.advance(Stage::Kill);
        self.wait_for_commands().await;
        self.advance(Stage::Release);
        std::future::pending().await
    }
}

/// A command that the worker has to wait for before it exits.
pub(crate) struct Running<'a>(&'a Shutdown);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.commands.send_modify(|count| *count -= 1);
    }
}
