//! `locks run`: locks files while a command runs.
//!
//! The lock belongs to a session of this process: a child session of the calling agent, or that of an anonymous agent
//! named after the command. However this process ends, the files are free again.

use std::time::Duration;

use agentcoord::core::ids::Token;
use agentcoord::core::lock::{AcquireLock, Grant, LockMode, ReleaseLock};
use agentcoord::core::op::Actor;
use agentcoord::core::owner::Owner;
use agentcoord::{CoordinationClient, Error, Standing, duration};
use agentcoord_build_queue::{BuildQueue, find_slot_name};
use agentcoord_caller::variables::{FENCE, FENCE_NAMESPACE, FENCING_TOKEN, LOCK, OWNER};
use clap::ValueEnum;
use tokio::process::Command;

use super::run_in_slot::{QueuedCommand, run_in_slot};
use super::view::{awaited, granted};
use crate::commands::run;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;
use crate::process::{self, Signals};

/// What to lock, and what to run.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Paths in the worktree, or @names; `src/` includes everything below it, '*.rs' means the files that match now
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
    /// Wait up to this long for the locks [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
    /// Exit code when the locks were not granted in time
    #[arg(short = 'E', long, value_name = "CODE", default_value_t = 4)]
    conflict_exit_code: u8,
    /// Take shared locks; they exclude only exclusive ones
    #[arg(long)]
    shared: bool,
    /// Reason; shown to other agents that want the files
    #[arg(short = 'm', long, value_name = "TEXT")]
    intent: Option<String>,
    /// When the lock is lost, or may be lost because the store does not answer: `warn`, or also `kill` the command
    #[arg(long, value_name = "ACTION", value_enum, default_value_t)]
    on_loss: OnLoss,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

/// What happens to a command that has lost its lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum OnLoss {
    /// Print a warning.
    #[default]
    Warn,
    /// Also end the command: with SIGTERM, and after 10 s with SIGKILL.
    Kill,
}

impl Args {
    /// Returns the arguments that run a program under one lock, without a limit for the wait.
    pub(crate) fn of(path: &str, program: &str) -> Self {
        let (paths, command) = (vec![path.to_owned()], vec![program.to_owned()]);
        let on_loss = OnLoss::default();
        Self {
            paths,
            wait: None,
            conflict_exit_code: 4,
            shared: false,
            intent: None,
            on_loss,
            command,
        }
    }

    pub(crate) fn because(self, intent: String) -> Self {
        Self {
            intent: Some(intent),
            ..self
        }
    }
}

/// Runs the command.
///
/// # Errors
/// `LOCK_HELD` when the files were not free in time; the command is not started then.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    if let Some(slot_name) = find_slot_name(&args.paths)? {
        let queued = QueuedCommand {
            slot_name,
            words: &args.command,
            intent: args.intent.as_deref(),
            max_wait: args.wait,
            conflict_exit: Exit::Code(args.conflict_exit_code),
        };
        return run_in_slot(context, queued).await;
    }

    let mut command = process::command(&args.command);
    command.current_dir(&context.settings().cwd);
    holding(context, args, async |held| Ok(held.supervise(command).await)).await
}

/// Locks the files, works, and releases them. The work starts the command itself.
///
/// # Errors
/// `LOCK_HELD` when the files were not free in time, and the work has not begun; those of the work.
pub(crate) async fn holding<T>(
    context: &Context,
    args: Args,
    work: impl AsyncFnOnce(&mut Held<'_>) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let paths = context.lock_paths(&args.paths)?;
    let mode = if args.shared {
        LockMode::Shared
    } else {
        LockMode::Exclusive
    };
    let (intent, wait) = (args.intent.clone(), args.wait.map(duration::millis));
    let body = AcquireLock {
        mode,
        intent,
        wait,
        ..AcquireLock::new(paths)
    };
    agentcoord::core::op::Verb::validate(&body)?;
    context.allow_backend_wait(args.wait.unwrap_or(Duration::MAX));
    let connection = context.long_lived_connection().await?;
    let (session, above) = run::below(context, "command", &args.command).await?;
    // Without a wait there is no deadlock, and the answer names the holder.
    if let Some(above) = above.filter(|_| args.wait.is_none_or(|wait| !wait.is_zero())) {
        above
            .check_for_deadlock(&connection.store().await?, &body.paths)
            .await?;
    }
    let client = session.on(connection.clone()).await?;
    let outcome = hold(context, &client, body, &args, work).await;
    run::close(&client, "its locks end when it expires").await;
    outcome
}

/// The locks that this process holds while it works.
pub(crate) struct Held<'a> {
    client: &'a CoordinationClient,
    grant: Grant,
    on_loss: OnLoss,
    signals: Signals,
    told: Standing,
}

impl Held<'_> {
    pub(crate) fn namespace(&self) -> &str {
        self.client.connection().namespace()
    }

    /// Runs a command, which gets the lock in its environment. Returns the exit code that a shell would return.
    pub(crate) async fn supervise(&mut self, mut command: Command) -> Exit {
        command.envs(self.variables());
        let loss = loss(self.client, &self.grant, self.on_loss, &mut self.told);
        process::supervise(command, &mut self.signals, loss).await
    }

    /// Waits for a signal that asks us to stop, and returns its exit code. It warns if the lock is lost in the meantime.
    pub(crate) async fn interrupted(&mut self) -> Exit {
        tokio::select! {
            exit = self.signals.next() => exit,
            () = loss(self.client, &self.grant, self.on_loss, &mut self.told) => Exit::Stale,
        }
    }

    pub(crate) fn variables(&self) -> Vec<(String, String)> {
        lock_variables(self.client, self.grant.number, self.grant.token)
    }
}

/// Returns the variables that tell a command which lock it runs under.
pub(crate) fn lock_variables(client: &CoordinationClient, number: Token, token: Token) -> Vec<(String, String)> {
    let namespace = client.connection().namespace();
    let variables = [
        (LOCK, format!("{namespace}/{number}")),
        (OWNER, Owner::from(client.session_id().clone()).to_string()),
        (FENCING_TOKEN, token.to_string()),
        // These two are older names, which scripts for earlier releases read.
        (FENCE, token.to_string()),
        (FENCE_NAMESPACE, namespace.to_owned()),
    ];
    variables
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

async fn hold<T>(
    context: &Context,
    client: &CoordinationClient,
    body: AcquireLock,
    args: &Args,
    work: impl AsyncFnOnce(&mut Held<'_>) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let connection = context.connection().await?;
    let actor = Actor::Session(client.session_id().clone());
    // Signals are caught from here on: one between the grant and the command's start still reaches the command.
    let signals = Signals::of_forwarding()?;
    let awaited = awaited(&connection.store().await?, &body.paths, client.session_id()).await?;
    let queue = BuildQueue::new(context.settings());
    let loan = queue.lend_slots(queue.enclosing_tokens(), &body.paths);
    let outcome = context
        .interruptible(&awaited, args.wait, connection.acquire(&actor, body))
        .await?;
    drop(loan);
    let grant = granted(context, client.session_id(), outcome, &args.paths)
        .await
        .map_err(|error| match error.code {
            "LOCK_HELD" => CliError {
                exit: Exit::Code(args.conflict_exit_code),
                ..error
            },
            _ => error,
        })?;
    let mut held = Held {
        client,
        grant,
        on_loss: args.on_loss,
        signals,
        told: Standing::Live,
    };
    let outcome = work(&mut held).await;
    let Held { grant, told, .. } = held;
    let body = ReleaseLock {
        number: grant.number,
        paths: Vec::new(),
    };
    // The end of the session would release the lock, too. This request tells whether the lock was held until now.
    match connection.run(&actor, body).await {
        Ok(_) => {}
        Err(Error::Stale { .. }) if told == Standing::Ended => {}
        Err(Error::Stale { .. }) => tell(&grant, Standing::Ended),
        Err(error) => {
            output::complain(&format!(
                "warning: the lock was not released ({error}); it ends with its session\n"
            ));
        }
    }
    outcome
}

/// Tells each change of the lock while the command runs. Resolves when the command must end.
async fn loss(client: &CoordinationClient, grant: &Grant, action: OnLoss, told: &mut Standing) {
    while *told != Standing::Ended {
        *told = client.standing_of(grant, *told).await;
        tell(grant, *told);
        if action == OnLoss::Kill && *told != Standing::Live {
            return;
        }
    }
    // A future that resolves would end the command, which goes on without its lock.
    std::future::pending::<()>().await;
}

/// Prints what has become of the lock, and what that means.
fn tell(grant: &Grant, standing: Standing) {
    let paths = grant
        .paths
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    output::complain(&match standing {
        Standing::Live => format!("the store answers again: the lock on {paths} was held all the time\n"),
        Standing::InDoubt => format!(
            "warning: the lock on {paths} may be lost, because the store does not answer; other agents may change the \
             files\n"
        ),
        Standing::Ended => format!(
            "warning: the lock on {paths} is lost, because it was revoked, or its session has ended; other agents may \
             change the files\n"
        ),
    });
}
