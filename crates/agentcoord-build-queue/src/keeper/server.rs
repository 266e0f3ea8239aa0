//! What a keeper process does: it waits for a slot, reports it, and holds it while the command runs.

use std::io::{self, BufRead, Write};
use std::time::{Duration, Instant};

use agentcoord::Error;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::flow::{Permit, PermitBuilder};
use agentcoord::internal::process;
use agentcoord_util::duration;
use tokio::task::spawn_blocking;

use super::protocol::{BuildOwner, Busy, Grant, Response, SlotRequest, read_message, write_message};
use super::registry::Registry;
use super::watch::{CommandState, ProcessSnapshot, WatchedCommand, Watcher};
use crate::error::BuildQueueError;
use crate::queue::BuildQueue;
use crate::usage::{SlotUsage, read_usage};
use crate::workspace::{MachineWorkspace, SlotSession};

/// A wait that's shorter than this isn't explained to the caller.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(2);

impl BuildQueue<'_> {
    /// Makes this process the keeper for `request`, and returns once it has released the slot or given up.
    ///
    /// `input` and `output` lead to the process that called [`BuildQueue::start_keeper`]. That process may be killed
    /// while it waits, and mustn't keep its place in the queue, so `caller_gone` should resolve when it has exited.
    ///
    /// If the caller names a [`BuildOwner`], `on_built` is called with the time held whenever the slot is given back.
    pub async fn run_keeper(
        self,
        request: SlotRequest<'_>,
        input: impl BufRead + Send + 'static,
        output: impl Write,
        caller_gone: impl Future<Output = ()>,
        on_built: impl AsyncFn(&BuildOwner, Duration),
    ) -> Result<(), BuildQueueError> {
        let name = request.name;
        let workspace = MachineWorkspace::new(self);
        let SlotSession { client, semaphore } = workspace.open_session(name).await?;
        let acquire = semaphore
            .acquire()
            .intent(request.intent)
            .prefer(self.last_slot(name).unwrap_or(1));

        // Read this before the wait, because by the end of it the commands we waited for have finished.
        let wait_started = Instant::now();
        let usage_before = read_usage(&workspace, name).await?;

        let acquired = tokio::select! {
            acquired = acquire.clone().wait(request.max_wait) => acquired,
            () = caller_gone => return Ok(()),
        };
        client.connection().settle().await?;

        let permit = match acquired {
            Ok(permit) => permit,
            Err(Error::Held { .. }) => {
                let SlotUsage { running, waiting, .. } = read_usage(&workspace, name).await?;
                respond(output, &Response::Busy(Busy { running, waiting }));
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        self.remember_slot(name, permit.slot());

        // The slot is registered before the command starts, so that even a quick command inside it can find it.
        let registry = Registry::new(self);
        if let Some(caller) = parent_process() {
            registry.register(name, &permit, WatchedCommand::Process(caller));
        }

        let grant = describe_grant(&permit, wait_started.elapsed(), usage_before);
        let earlier_processes = ProcessSnapshot::take();
        respond(output, &Response::Granted(grant));

        // A caller that exits without naming a command hasn't started one, so the slot is released at once.
        if let Ok(Ok((command, owner))) = spawn_blocking(move || read_command(input)).await {
            let reacquire = acquire.prefer(permit.slot()).wait(Duration::ZERO);
            let watcher = Watcher::new(command, earlier_processes);
            let on_release = async |held| {
                if let Some(owner) = &owner {
                    on_built(owner, held).await;
                }
            };
            hold_until_exit(&registry, name, permit, &reacquire, watcher, on_release).await?;
        }

        registry.unregister();
        Ok(client.close().await?)
    }
}

fn read_command(mut input: impl BufRead) -> io::Result<(WatchedCommand, Option<BuildOwner>)> {
    let command = read_message(&mut input)?;

    // The second line is optional.
    Ok((command, read_message(input).ok()))
}

fn parent_process() -> Option<ProcessIdentity> {
    let (pid, _) = process::ancestors().next()?;
    process::identify(pid)
}

fn describe_grant(permit: &Permit, waited: Duration, usage_before: SlotUsage) -> Grant {
    let behind = if waited >= NOTICEABLE_WAIT {
        usage_before.running.into_iter().next().map(|slot| slot.intent)
    } else {
        None
    };

    Grant {
        slot: permit.slot(),
        token: permit.token(),
        waited_ms: duration::millis(waited),
        behind,
    }
}

fn respond(output: impl Write, response: &Response) {
    // This only fails if the caller has exited. It won't name a command then, so no slot stays held.
    drop(write_message(output, response));
}

/// A slot that this keeper currently holds.
struct Holding {
    permit: Permit,
    since: Instant,
}

impl Holding {
    /// Records in the registry that the slot is held for `command`, and starts timing it.
    fn begin(registry: &Registry, name: &str, permit: Permit, command: &WatchedCommand) -> Self {
        registry.register(name, &permit, command.clone());
        Self {
            permit,
            since: Instant::now(),
        }
    }

    /// Gives the slot back, and returns how long it was held.
    async fn release(self) -> Duration {
        // This only fails if the slot is already gone.
        drop(self.permit.release().await);
        self.since.elapsed()
    }
}

/// Holds a slot until the watched command has exited. The slot is given back while the command is idle, and taken again
/// with `reacquire` when it resumes its work.
async fn hold_until_exit(
    registry: &Registry,
    name: &str,
    permit: Permit,
    reacquire: &PermitBuilder,
    mut watcher: Watcher,
    on_release: impl AsyncFn(Duration),
) -> Result<(), BuildQueueError> {
    let mut holding = Some(Holding::begin(registry, name, permit, watcher.command()));

    loop {
        let state;
        (watcher, state) = poll_command(watcher, registry.clone()).await?;

        match state {
            CommandState::Finished => {
                if let Some(slot) = holding.take() {
                    let held_for = slot.release().await;
                    on_release(held_for).await;
                }
                return Ok(());
            }
            // A command may be idle for hours, so others get the slot in the meantime.
            CommandState::Idle => {
                let Some(slot) = holding.take() else { continue };
                let held_for = slot.release().await;

                // A command that's still waiting for a person's permission hasn't built anything.
                if watcher.has_started() {
                    on_release(held_for).await;
                }
            }
            // The command runs whether or not a slot is free. If one is, taking it shows others that it's in use.
            CommandState::Active if holding.is_none() => {
                if let Ok(permit) = reacquire.clone().await {
                    holding = Some(Holding::begin(registry, name, permit, watcher.command()));
                }
            }
            CommandState::Active => {}
        }
    }
}

/// Polls the command on a blocking thread. That thread has to own the watcher, so it's handed back with the state.
async fn poll_command(mut watcher: Watcher, registry: Registry) -> Result<(Watcher, CommandState), BuildQueueError> {
    let poll = spawn_blocking(move || {
        let state = watcher.poll(|| registry.is_reported_finished());
        (watcher, state)
    });
    poll.await.map_err(BuildQueueError::Watch)
}
