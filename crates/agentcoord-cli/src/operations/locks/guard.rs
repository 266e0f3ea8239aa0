//! Holds locks while a command runs, as `locks run` and `commit` do.
//!
//! The locks belong to this process's own session, so they're released no matter how the process exits. If it's killed
//! while a command is running, they last until that command exits. `locks run` lets it finish, and `commit` stops it.

use std::time::Duration;

use agentcoord::backend::Connection;
use agentcoord::core::lock::{Acquire, AcquireLock, Grant, LockMode, LockPath, ReleaseLock};
use agentcoord::core::op::{Actor, Verb};
use agentcoord::flow::Permit;
use agentcoord::session::Standing;
use agentcoord::settings::Settings;
use agentcoord::{CoordinationClient, Error};
use agentcoord_build_queue::BuildQueue;
use agentcoord_caller::variables::PERMIT;
use agentcoord_caller::{LockOwner, Reservation, ScriptLocks, lock_variables, workspace_variables};
use agentcoord_system::signals::OrphanGuard;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::locks::committed::{release_committed, release_committed_during};
use agentcoord_views::operations::locks::conflicts::{Refusal, check_outcome, describe_blockers};
use agentcoord_views::operations::outcomes::record_lock_refusal;
use tokio::process::Command;

use super::scripts::wait_for_scripts;
use crate::operations::session::close_session;
use crate::operations::waiting::interruptible;
use crate::process::{self, Signals};
use crate::terminal;

/// What to lock, and on what terms.
#[derive(Debug)]
pub(crate) struct LockRequest {
    /// Paths, patterns or @names, as the user typed them.
    pub(crate) paths: Vec<String>,
    /// The holder's name if there's no calling agent.
    pub(crate) anonymous_name: String,
    pub(crate) mode: LockMode,
    /// Treats the one `@name` in `paths` as a semaphore with this many permits, and takes one of them.
    pub(crate) permits: Option<usize>,
    pub(crate) intent: Option<String>,
    /// `None` waits without a limit.
    pub(crate) max_wait: Option<Duration>,
    /// The exit code if the locks aren't granted in time.
    pub(crate) conflict_exit: Exit,
    pub(crate) on_loss: OnLoss,
    /// Whether the command carries on, with its locks, if this process is killed. Otherwise it's stopped.
    pub(crate) may_outlive_us: bool,
}

impl LockRequest {
    /// Creates a request for one exclusive lock, which waits without a limit.
    pub(crate) fn exclusive(path: &str, anonymous_name: &str) -> Self {
        Self {
            paths: vec![path.to_owned()],
            anonymous_name: anonymous_name.to_owned(),
            mode: LockMode::Exclusive,
            permits: None,
            intent: None,
            max_wait: None,
            conflict_exit: Exit::Held,
            on_loss: OnLoss::Warn,
            may_outlive_us: false,
        }
    }

    pub(crate) fn with_intent(self, intent: String) -> Self {
        Self {
            intent: Some(intent),
            ..self
        }
    }
}

/// What happens to a command that has lost its lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum OnLoss {
    /// Only print a warning.
    Warn,
    /// Stop the command once the lock is certainly gone, with SIGTERM, followed by SIGKILL after 10 seconds.
    #[default]
    Stop,
    /// Also stop it if the lock may be gone, because the backend isn't responding or `locks run` has been killed.
    Kill,
}

/// Takes the locks, calls `work`, and releases them. If they aren't granted in time, it fails with `LOCK_HELD` without
/// calling `work`.
pub(crate) async fn with_locks<T>(
    context: &Context,
    request: LockRequest,
    work: impl AsyncFnOnce(&mut LockGuard<'_>) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let body = AcquireLock {
        mode: request.mode,
        intent: request.intent.clone(),
        wait: request.max_wait.map(duration::millis),
        ..AcquireLock::new(context.lock_paths(&request.paths)?)
    };
    body.validate()?;

    let (client, parent) = open_session(context, &request, &body).await?;
    let result = async {
        let mut guard = LockGuard::acquire(context, &client, parent.as_ref(), &request, body).await?;
        let result = work(&mut guard).await;
        guard.release().await;
        result
    }
    .await;

    close_session(&client, "its locks will be released when it expires").await;
    result
}

/// Returns the session, and the owner that it's a child of.
async fn open_session(
    context: &Context,
    request: &LockRequest,
    body: &AcquireLock,
) -> Result<(CoordinationClient, Option<LockOwner>), CliError> {
    context.allow_backend_wait(request.max_wait.unwrap_or(Duration::MAX));
    let connection = context.long_lived_connection().await?;
    let session = context
        .invocation()
        .prepare_child_session("command", &request.anonymous_name)
        .await?;

    // A request that doesn't wait can't deadlock, and its error names the holder.
    if let Some(parent) = &session.parent
        && request.permits.is_none()
        && request.max_wait != Some(Duration::ZERO)
    {
        parent
            .check_for_deadlock(&connection.store().await?, &body.paths)
            .await?;
    }
    Ok((session.builder.on(connection.clone()).await?, session.parent))
}

/// Requests the lock. The backend ignores the parent's locks, so this also waits for those that other scripts took.
async fn request_lock(
    context: &Context,
    client: &CoordinationClient,
    parent: Option<&LockOwner>,
    mut body: AcquireLock,
) -> Result<Acquire, CliError> {
    let connection = context.connection().await?;
    let session = client.session_id();
    let actor = Actor::Session(session.clone());
    let max_wait = body.wait.map(Duration::from_millis);

    loop {
        if let Some(parent) = parent {
            let conflicts = wait_for_scripts(context, parent, &mut body, Reservation::Nothing)
                .await?
                .conflicts;
            if !conflicts.is_empty() {
                return Ok(Acquire::Contended { conflicts });
            }
        }
        release_committed(context, &body.paths).await?;

        let blockers = describe_blockers(&connection.store().await?, &body.paths, session).await?;
        let wait = release_committed_during(context, &body.paths, connection.acquire(&actor, body.clone()));
        let wait = context.invocation().excusing_task(wait);
        let outcome = interruptible(context, &blockers, max_wait, wait).await?;
        let (Acquire::Granted(grant), Some(parent)) = (&outcome, parent) else {
            return Ok(outcome);
        };

        // A script may have got in just ahead of us. From now on, our lock keeps them out.
        let (scripts, store) = (ScriptLocks::new(context.settings()), connection.store().await?);
        if scripts
            .check(&store, parent, &body, Reservation::Nothing)
            .await?
            .conflicts
            .is_empty()
        {
            return Ok(outcome);
        }
        let release = ReleaseLock {
            number: grant.number,
            paths: Vec::new(),
        };
        connection.run(&actor, release).await?;
    }
}

async fn acquire_lock(
    context: &Context,
    client: &CoordinationClient,
    parent: Option<&LockOwner>,
    request: &LockRequest,
    body: AcquireLock,
) -> Result<Grant, CliError> {
    let paths = body.paths.clone();
    let outcome = request_lock(context, client, parent, body).await?;

    let refusal = match check_outcome(context, client.session_id(), outcome).await? {
        Ok(grant) => return Ok(grant),
        Err(refusal) => refusal,
    };
    refusal.record(context, &paths).await;

    let error = refusal.to_error(&request.paths);
    Err(match refusal {
        Refusal::Deadlock(_) => error,
        Refusal::Contended { .. } | Refusal::TimedOut => CliError {
            exit: request.conflict_exit,
            ..error
        },
    })
}

async fn acquire_permit(
    context: &Context,
    client: &CoordinationClient,
    request: &LockRequest,
    permits: usize,
) -> Result<Permit, CliError> {
    let name = request.paths.concat();
    let semaphore = client.semaphore(name.strip_prefix('@').unwrap_or(&name), permits);

    let mut pending = semaphore.acquire().wait(request.max_wait.unwrap_or(Duration::MAX));
    if let Some(intent) = &request.intent {
        pending = pending.intent(intent);
    }
    let unless_busy = async {
        match pending.await {
            Err(Error::Held { .. }) => Ok(None),
            outcome => outcome.map(Some),
        }
    };

    let awaited = format!("a free {name} slot");
    let unless_busy = context.invocation().excusing_task(unless_busy);
    if let Some(permit) = interruptible(context, &awaited, request.max_wait, unless_busy).await? {
        return Ok(permit);
    }

    let holders = semaphore.holders().await?;
    let slots: Vec<LockPath> = holders.iter().flat_map(|(_, lock)| lock.paths.clone()).collect();
    record_lock_refusal(context, &slots, &[]).await;

    let names: Vec<&str> = holders.iter().map(|(_, lock)| lock.name.as_str()).collect();
    let message = format!("all {name} slots are in use by {}", names.join(", "));
    Err(CliError::new(request.conflict_exit, "LOCK_HELD", message).retryable())
}

/// The locks that this process holds during [`with_locks`].
pub(crate) struct LockGuard<'a> {
    settings: &'a Settings,
    lock: MonitoredLock<'a>,
    /// The permit's number, if the lock is a semaphore's permit.
    permit: Option<usize>,
    may_outlive_us: bool,
    signals: Signals,
}

impl<'a> LockGuard<'a> {
    async fn acquire(
        context: &'a Context,
        client: &'a CoordinationClient,
        parent: Option<&LockOwner>,
        request: &LockRequest,
        body: AcquireLock,
    ) -> Result<Self, CliError> {
        let connection = context.connection().await?;

        // Catch signals now, so that one that arrives between the grant and the command's start still reaches it.
        let signals = Signals::catch_forwarded()?;

        let build_queue = BuildQueue::new(context.settings());
        let loan = build_queue.lend_slots(build_queue.enclosing_tokens(), &body.paths);
        let (grant, permit) = match request.permits {
            None => (acquire_lock(context, client, parent, request, body).await?, None),
            Some(permits) => {
                let permit = acquire_permit(context, client, request, permits).await?;
                let slot = permit.slot();
                (permit.into_grant(), Some(slot))
            }
        };
        drop(loan);

        let lock = MonitoredLock {
            client,
            connection,
            actor: Actor::Session(client.session_id().clone()),
            grant,
            on_loss: request.on_loss,
            last_reported: Standing::Live,
        };
        Ok(Self {
            settings: context.settings(),
            lock,
            permit,
            may_outlive_us: request.may_outlive_us,
            signals,
        })
    }

    pub(crate) fn namespace(&self) -> &str {
        self.lock.client.connection().namespace()
    }

    /// Returns the variables that tell a command which lock it runs under.
    pub(crate) fn variables(&self) -> Vec<(String, String)> {
        let mut variables = lock_variables(self.lock.client, self.lock.grant.number, self.lock.grant.token);
        variables.extend(self.permit.map(|slot| (PERMIT.to_owned(), slot.to_string())));
        variables
    }

    /// Runs a command under the lock, and returns its exit code.
    pub(crate) async fn supervise(&mut self, mut command: Command) -> Exit {
        command.envs(self.variables());

        let client = self.lock.client;
        let mut keeper = self.build_keeper().filter(|_| self.may_outlive_us);
        let on_start = |pid: u32| {
            if let Some(keeper) = &mut keeper {
                keeper.arg(format!("--pid={pid}"));
            }
            client.connection().name_heir(client.session_id(), pid);
            OrphanGuard::new(pid, process::KILL_GRACE_PERIOD, keeper.as_ref())
        };
        process::supervise_with_pid(command, &mut self.signals, self.lock.monitor(), on_start).await
    }

    /// Builds the command that keeps the lock if this process is killed. Without one, the lock's command is stopped.
    fn build_keeper(&self) -> Option<std::process::Command> {
        let options: &[&str] = match self.lock.on_loss {
            OnLoss::Warn => &["--allow-loss"],
            OnLoss::Stop => &[],
            OnLoss::Kill => return None,
        };

        let mut keeper = std::process::Command::new(std::env::current_exe().ok()?);
        keeper
            .args(["lock-keeper", self.lock.client.session_id().as_str()])
            .arg(self.lock.grant.number.to_string())
            .arg(self.lock.grant.paths.len().to_string())
            .args(options)
            .envs(workspace_variables(self.settings, self.namespace()))
            .current_dir(&self.settings.root);
        Some(keeper)
    }

    /// Waits for a signal that asks us to stop, and returns its exit code. It warns if the lock is lost in the meantime.
    pub(crate) async fn interrupted(&mut self) -> Exit {
        tokio::select! {
            exit = self.signals.next() => exit,
            () = self.lock.monitor() => Exit::Stale,
        }
    }

    async fn release(self) {
        self.lock.release().await;
    }
}

/// A lock, and what the user has been told about it.
struct MonitoredLock<'a> {
    client: &'a CoordinationClient,
    connection: &'a Connection,
    actor: Actor,
    grant: Grant,
    on_loss: OnLoss,
    last_reported: Standing,
}

impl MonitoredLock<'_> {
    /// Reports every change in the lock's standing. It only resolves if the command should be stopped.
    async fn monitor(&mut self) {
        while self.last_reported != Standing::Ended {
            self.last_reported = self.client.standing_of(&self.grant, self.last_reported).await;
            self.report(self.last_reported);

            if let (OnLoss::Stop | OnLoss::Kill, Standing::Ended) | (OnLoss::Kill, Standing::InDoubt) =
                (self.on_loss, self.last_reported)
            {
                return;
            }
        }

        // The command continues without its lock.
        std::future::pending::<()>().await;
    }

    /// Closing the session would release the lock too, but only this request reveals whether it was held to the end.
    async fn release(self) {
        let body = ReleaseLock {
            number: self.grant.number,
            paths: Vec::new(),
        };

        match self.connection.run(&self.actor, body).await {
            Ok(_) => {}
            Err(Error::Stale { .. }) if self.last_reported == Standing::Ended => {}
            Err(Error::Stale { .. }) => self.report(Standing::Ended),
            Err(error) => terminal::write_stderr(&format!(
                "warning: could not release the lock ({error}); it will be released when its session ends\n"
            )),
        }
    }

    fn report(&self, standing: Standing) {
        let paths: Vec<&str> = self.grant.paths.iter().map(|path| path.as_str()).collect();
        let paths = paths.join(", ");

        terminal::write_stderr(&match standing {
            Standing::Live => format!("the backend is responding again; the lock on {paths} was never lost\n"),
            Standing::InDoubt => format!(
                "warning: the lock on {paths} may be lost, because the backend isn't responding; other agents may \
                 change the files\n"
            ),
            Standing::Ended => format!(
                "warning: the lock on {paths} was lost, because it was revoked or its session ended; other agents \
                 may change the files\n"
            ),
        });
    }
}
