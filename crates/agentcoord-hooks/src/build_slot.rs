//! Before a heavy command: waits until it is its turn on this machine. The command itself stays as the agent has typed it, so
//! permission rules and prompts see nothing else.

use std::time::Duration;

use agentcoord::activity::Activity;
use agentcoord::core::agent::UpdateAgent;
use agentcoord::core::lock::RenewLock;
use agentcoord::settings::Settings;
use agentcoord::settings::keys::HOOKS_HEAVY;
use agentcoord_build_queue::{
    BUILD, BuildQueue, BuildQueueError, Busy, KeeperReply, MAX_HOOK_WAIT, SlotRequest, WatchedCommand,
    describe_busy_slots,
};
use agentcoord_caller::find_command_parent;
use agentcoord_hooks::integrations::Reply;
use agentcoord_shell::find_heavy_command;

use super::agents::Agent;
use super::before::TTL;
use super::change::{Change, Shell};
use super::event::Event;
use super::memory::Memory;
use crate::context::Context;
use crate::error::CliError;

// A lock of a hook ends after 10 minutes without a renewal.
const RENEWAL: Duration = Duration::from_secs(180);

/// Returns the heavy command that an event is about to start, if commands take turns here.
pub(super) fn wanted(settings: &Settings, event: &Event) -> Option<String> {
    let Change::Shell(Shell { command, language, .. }) = &event.change else {
        return None;
    };
    find_heavy_command(command, *language, settings.list(HOOKS_HEAVY))
        .filter(|_| BuildQueue::new(settings).slot_count(BUILD) > 0)
}

/// Waits for the turn of a command, and leaves its slot to a keeper. Returns what the model should know.
///
/// # Errors
/// When no turn can be taken. The command then runs without one.
pub(super) async fn wait(context: &Context, event: &Event, memory: &Memory, words: String) -> Result<Reply, CliError> {
    let agent = Agent::of(context, event, memory).await?;
    let settings = context.settings();
    let intent = format!("{} runs {words}", agent.name);
    let executable = std::env::current_exe().map_err(BuildQueueError::StartKeeper)?;
    let request = SlotRequest {
        name: BUILD,
        intent: &intent,
        max_wait: MAX_HOOK_WAIT,
    };
    // The wait is in the keeper, so this process can renew the agent's locks meanwhile.
    let answered = BuildQueue::new(settings)
        .start_keeper(&executable, request)?
        .wait_for_slot();
    tokio::pin!(answered);
    let mut has_told = false;
    let answer = loop {
        tokio::select! {
            answer = &mut answered => break answer?,
            () = tokio::time::sleep(if has_told { RENEWAL } else { NOTICEABLE }) => {
                has_told = true;
                // The wait goes on without the store of the repository.
                drop(stay(context, &agent, &words).await);
            }
        }
    };
    match answer {
        KeeperReply::Granted(slot) => {
            let seconds = slot.waited.as_secs();
            let behind = slot.waited_behind.clone();
            // The command is no child of this hook: the program starts it after the answer.
            slot.hold_for(&WatchedCommand::Upcoming {
                ancestor: find_command_parent().unwrap_or_default(),
                words,
            })?;
            Ok(behind.map_or(Reply::Silence, |behind| {
                Reply::AddContext(format!(
                    "This command waited {seconds} s for its turn on this machine, because {behind}."
                ))
            }))
        }
        KeeperReply::Busy(Busy { running, waiting }) => Ok(Reply::BlockTool(format!(
            "This machine is busy: {}, and {waiting} more commands wait. Do something else, and run the same command \
                 again later.",
            describe_busy_slots(&running)
        ))),
    }
}

/// Gives the slot of a command back that has ended before its keeper has seen it.
pub(super) fn end(settings: &Settings, event: &Event) {
    if let Some(words) = wanted(settings, event) {
        BuildQueue::new(settings).report_finished(&WatchedCommand::Upcoming {
            ancestor: find_command_parent().unwrap_or_default(),
            words,
        });
    }
}

/// A shorter wait changes nothing that others see.
const NOTICEABLE: Duration = Duration::from_secs(1);

/// Says that the agent waits, and keeps its files.
async fn stay(context: &Context, agent: &Agent, words: &str) -> Result<(), CliError> {
    let connection = context.connection().await?;
    let status = Some(Activity::WaitingForSlot(words).to_status());
    // Until the renewal after the next one, so that a late one does not make the agent look stuck.
    let busy_for = Some(2 * u64::try_from(RENEWAL.as_millis()).unwrap_or_default());
    connection
        .run(
            &agent.actor(),
            UpdateAgent {
                status,
                busy_for,
                ..UpdateAgent::default()
            },
        )
        .await?;
    for lock in agent
        .locks(&connection.store().await?)
        .await?
        .into_iter()
        .filter(|lock| lock.checkout.is_some())
    {
        connection
            .run(
                &agent.actor(),
                RenewLock {
                    number: lock.number,
                    ttl: Some(TTL),
                },
            )
            .await?;
    }
    Ok(())
}
