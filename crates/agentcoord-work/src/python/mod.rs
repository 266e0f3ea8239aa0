//! Keeps Python worker processes running, for `agentcoord worker`. `python/agentcoord/_command/` is their side of it.

mod interpreter;
mod process;
mod sources;

use std::cell::RefCell;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use agentcoord_system::signals::{Caught, Signal};
use agentcoord_system::supervisor::Supervisor;
use futures_util::future::try_join_all;
use tokio::sync::watch;
use tokio::task::JoinSet;

pub use self::interpreter::find_interpreter;
use self::process::{Message, Process};
pub use self::process::{Program, WorkerOptions};
use self::sources::Sources;

/// How long a process that has died waits for its successor. A task may have killed it, so this doesn't grow.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// The delay doubles up to this while processes keep failing to start.
const MAX_RESTART_DELAY: Duration = Duration::from_secs(30);
/// How long the processes get after a second Ctrl-C. That lets them say that they're stopping, so it isn't a crash.
const KILL_DELAY: Duration = Duration::from_secs(1);

/// Something that the user should hear about.
#[derive(Debug)]
pub enum Event {
    /// A process has died, and another will start after the delay.
    Died(ExitStatus, Duration),
    /// A process has exited, because a handler that had timed out was holding Python's GIL.
    Froze,
    /// The modules couldn't be loaded, and the next change will try again.
    AwaitingChange,
    /// This file has changed.
    Reloading(PathBuf),
    /// A signal has arrived.
    Stopping,
}

/// A number of identical worker processes.
pub struct Pool<R> {
    program: Program,
    size: u16,
    report: R,
    supervisor: Supervisor,
    /// Has a task for each process, including those that are on their way out.
    running: RefCell<JoinSet<()>>,
}

impl<R: Fn(Event)> Pool<R> {
    /// Prepares a pool of `size` processes.
    pub fn new(program: Program, size: u16, report: R) -> Self {
        Self {
            program,
            size,
            report,
            supervisor: Supervisor::for_commands(size.saturating_mul(2)),
            running: RefCell::default(),
        }
    }

    /// Runs the processes until a signal arrives, and then stops them. If the first one fails to start, this returns
    /// its exit status instead, unless `reloads` is set.
    ///
    /// # Errors
    /// Fails if the interpreter can't be started.
    pub async fn run(&self, mut signals: Caught, reloads: bool) -> io::Result<Option<ExitStatus>> {
        let outcome = tokio::select! {
            biased;
            _ = signals.next() => {
                (self.report)(Event::Stopping);
                Ok(None)
            }
            status = self.serve(), if !reloads => status.map(Some),
            error = self.serve_and_reload(), if reloads => Err(error),
            never = self.supervisor.reap_orphans() => match never {},
        };

        // Every `Process` has been dropped by now, which asks it to stop.
        let mut running = self.running.take();
        let insisted = async {
            // Wrappers forward a SIGTERM that their whole process group has already received.
            while signals.next().await != Signal::INT {}
            tokio::time::sleep(KILL_DELAY).await;
        };
        tokio::select! {
            () = async { while running.join_next().await.is_some() {} } => {}
            () = insisted => {}
        }
        running.shutdown().await;
        outcome
    }

    async fn serve_and_reload(&self) -> io::Error {
        let mut sources = Sources::scan(self.program.directory.clone()).await;

        loop {
            let serving = async {
                self.serve().await?;
                (self.report)(Event::AwaitingChange);
                std::future::pending::<io::Result<()>>().await
            };
            tokio::select! {
                Err(error) = serving => return error,
                path = sources.wait_for_change() => (self.report)(Event::Reloading(path)),
            }
        }
    }

    /// Only returns if the first process fails to start. The others wait for it, so that a mistake is reported once.
    async fn serve(&self) -> io::Result<ExitStatus> {
        let has_started = watch::Sender::new(false);
        let others = try_join_all((1..self.size).map(|_| async {
            // This can only fail if the sender is dropped.
            drop(has_started.subscribe().wait_for(|has_started| *has_started).await);
            self.keep_running(&has_started).await
        }));

        tokio::select! {
            status = self.keep_running(&has_started) => status,
            Err(error) = others => Err(error),
        }
    }

    /// Keeps one process claiming tasks. Returns if it exits before any has started.
    async fn keep_running(&self, has_started: &watch::Sender<bool>) -> io::Result<ExitStatus> {
        let mut retiring: Vec<Process> = Vec::new();
        let mut delay = RESTART_DELAY;

        loop {
            retiring.retain(|process| !process.has_exited());
            let is_first = !*has_started.borrow();
            let mut process = self.start(is_first)?;

            let mut message = process.next_message().await?;
            if message == Message::Ready {
                has_started.send_replace(true);
                delay = RESTART_DELAY;
                message = process.next_message().await?;
            }

            match message {
                Message::Ready | Message::Retiring => retiring.push(process),
                Message::Froze => (self.report)(Event::Froze),
                Message::Exited(status) if !*has_started.borrow() => return Ok(status),
                Message::Exited(status) => {
                    (self.report)(Event::Died(status, delay));
                    tokio::time::sleep(delay).await;
                    delay = MAX_RESTART_DELAY.min(2 * delay);
                }
            }
        }
    }

    fn start(&self, is_first: bool) -> io::Result<Process> {
        let mut running = self.running.borrow_mut();
        while running.try_join_next().is_some() {}
        self.program.start(is_first, &self.supervisor, &mut running)
    }
}
