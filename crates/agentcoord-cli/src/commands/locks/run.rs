//! `locks run`: holds locks, or one of the machine's build slots, while a command runs.

use std::time::Duration;

use agentcoord::core::lock::LockMode;
use agentcoord_build_queue::{SLOT_PREFIX, find_slot_name};
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use super::run_in_slot::{QueuedCommand, run_in_slot};
use crate::operations::locks::guard::{LockRequest, OnLoss, with_locks};
use crate::{number, process};

/// What to lock, and what to run.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Files, directories or @NAME resources; `src/` covers everything under it, and '*.rs' covers the files that match
    /// right now
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
    /// Wait up to this long for the locks [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
    /// Exit with this code if the locks aren't granted in time
    #[arg(short = 'E', long, value_name = "CODE", default_value_t = 4)]
    conflict_exit_code: u8,
    /// Take shared locks, which only conflict with exclusive ones
    #[arg(long)]
    shared: bool,
    /// Let up to N commands (1 to 64) hold the same @name at once. Each command gets its slot number in
    /// AGENTCOORD_PERMIT
    #[arg(long, value_name = "N", conflicts_with = "shared", value_parser = number::between::<u8>(1, 64))]
    slots: Option<u8>,
    /// Why you need the files; shown to other agents that want them
    #[arg(short = 'm', long, value_name = "TEXT")]
    intent: Option<String>,
    /// What to do if the lock is lost. Only `kill` stops a command that loses a build slot. If `locks run` itself is
    /// killed, the command keeps its lock until it exits
    #[arg(long, value_name = "ACTION", value_enum, default_value_t)]
    on_loss: OnLoss,
    /// The command to run, and its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

/// Takes the locks, runs the command, and returns its exit code.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let conflict_exit = Exit::Code(args.conflict_exit_code);

    if args.slots.is_some() {
        check_semaphore_name(&args.paths)?;
    }
    if let Some(slot_name) = find_slot_name(&args.paths)? {
        if args.shared {
            context.note(&format!(
                "--shared has no effect on {SLOT_PREFIX}{slot_name}, because each command gets a slot of its own. To \
                 let more commands run at once, raise the machine.{slot_name} setting"
            ));
        }

        let queued = QueuedCommand {
            slot_name,
            words: &args.command,
            intent: args.intent.as_deref(),
            max_wait: args.wait,
            conflict_exit,
            on_loss: args.on_loss,
        };
        return run_in_slot(context, queued).await;
    }

    let request = LockRequest {
        paths: args.paths,
        anonymous_name: process::program_name(&args.command),
        mode: if args.shared {
            LockMode::Shared
        } else {
            LockMode::Exclusive
        },
        permits: args.slots.map(usize::from),
        intent: args.intent,
        max_wait: args.wait,
        conflict_exit,
        on_loss: args.on_loss,
        may_outlive_us: true,
    };
    let mut command = process::build_command(&args.command);
    command.current_dir(&context.settings().cwd);

    with_locks(context, request, async |guard| Ok(guard.supervise(command).await)).await
}

fn check_semaphore_name(paths: &[String]) -> Result<(), CliError> {
    match paths {
        [name] if name.starts_with(SLOT_PREFIX) => Err(CliError::invalid(format!(
            "--slots doesn't apply to {name}, whose slots are set for the whole machine; use a name without `machine/`"
        ))),
        [name] if name.starts_with('@') => Ok(()),
        _ => Err(CliError::invalid(format!(
            "--slots only works with exactly one @name, such as @gpu; you gave: {}",
            paths.join(" ")
        ))),
    }
}
