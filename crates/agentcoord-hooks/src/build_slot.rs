//! Makes a heavy command wait for one of the machine's build slots.
//!
//! The command itself isn't rewritten, so permission rules and prompts see exactly what the agent typed. Instead, a
//! keeper process holds the slot for as long as the command runs.

use std::path::Path;
use std::pin::pin;
use std::time::{Duration, Instant};

use agentcoord::core::agent::UpdateAgent;
use agentcoord::core::redact;
use agentcoord::monitoring::activity::Activity;
use agentcoord::monitoring::outcome::Outcome;
use agentcoord::settings::Settings;
use agentcoord::settings::keys::HOOKS_HEAVY;
use agentcoord_build_queue::{
    BUILD, BuildOwner, BuildQueue, Busy, Keeper, KeeperReply, KeptSlot, MAX_HOOK_WAIT, SlotRequest, WatchedCommand,
    describe_busy_slots,
};
use agentcoord_caller::find_command_parent;
use agentcoord_util::duration::millis;
use agentcoord_util::escape::quote;

use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::context::outcomes::record_outcome;
use crate::context::status::{mark_agent_busy, update_agent};
use crate::event::Event;
use crate::guard::renewal::renew_locks_while_waiting;
use crate::integrations::Reply;

/// A shorter wait doesn't show up in the agent's status or the event log.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(1);

/// How often a waiting agent's locks are renewed. They'd expire after ten minutes.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(180);

/// Returns the part of the event's command that needs a build slot, unless the build queue is turned off.
pub(crate) fn find_heavy_command(event: &Event, settings: &Settings) -> Option<String> {
    let shell = event.change.as_shell()?;
    let command = agentcoord_shell::find_heavy_command(&shell.command, shell.dialect, settings.list(HOOKS_HEAVY))?;

    (BuildQueue::new(settings).slot_count(BUILD) > 0).then_some(command)
}

/// Waits for a slot for `command`, the heavy part of `script`. Refuses it if the machine stays busy for too long.
pub(crate) async fn wait_for_build_slot(
    agent: &Agent,
    settings: &Settings,
    executable: &Path,
    script: &str,
    command: String,
) -> Result<Reply> {
    let request = SlotRequest {
        name: BUILD,
        intent: &format!("{} runs {}", agent.name, redact::command(&command)),
        max_wait: MAX_HOOK_WAIT,
    };
    let keeper = BuildQueue::new(settings).start_keeper(executable, request)?;

    let wait_started = Instant::now();
    let slot = match wait_for_keeper(keeper, agent, &command).await? {
        KeeperReply::Granted(slot) => slot,
        KeeperReply::Busy(busy) => {
            record_slot_wait(agent, &command, wait_started.elapsed()).await;
            return Ok(Reply::BlockTool(describe_busy_machine(&busy)));
        }
    };

    let reply = describe_wait(&slot).map_or(Reply::Silence, Reply::from_line);
    let waited = slot.waited;
    let owner = BuildOwner {
        agent: agent.name.clone(),
        session: agent.owner.session.clone(),
        command: redact::command(&command).to_string(),
    };
    slot.hold_for(&upcoming_command(command.clone()), Some(&owner))?;
    record_slot_wait(agent, &command, waited).await;

    // If this fails, the agent's next event corrects its status.
    if wait_started.elapsed() >= NOTICEABLE_WAIT
        && let Err(error) = mark_agent_busy(agent, script).await
    {
        tracing::debug!(%error, "could not show that an agent has stopped waiting");
    }
    Ok(reply)
}

/// Frees the slot of the event's command, which may have finished before its keeper ever saw it running.
pub(crate) fn release_build_slot(event: &Event, settings: &Settings) {
    if let Some(command) = find_heavy_command(event, settings) {
        BuildQueue::new(settings).report_finished(&upcoming_command(command));
    }
}

async fn record_slot_wait(agent: &Agent, command: &str, waited: Duration) {
    if waited >= NOTICEABLE_WAIT {
        let outcome = Outcome::WaitedForSlot {
            command: redact::command(command).to_string(),
            millis: millis(waited),
        };
        record_outcome(agent, outcome).await;
    }
}

/// Waits for the keeper's reply, and keeps the agent's status and locks fresh in the meantime.
async fn wait_for_keeper(keeper: Keeper, agent: &Agent, command: &str) -> Result<KeeperReply> {
    let mut reply = pin!(keeper.wait_for_slot());
    let mut delay = NOTICEABLE_WAIT;

    loop {
        if let Ok(reply) = tokio::time::timeout(delay, &mut reply).await {
            return Ok(reply?);
        }

        // The build queue doesn't depend on the repository's backend, so keep waiting regardless.
        if let Err(error) = report_waiting(agent, command).await {
            tracing::debug!(%error, "could not renew a waiting agent's status and locks");
        }
        delay = RENEWAL_INTERVAL;
    }
}

async fn report_waiting(agent: &Agent, command: &str) -> Result<()> {
    let update = UpdateAgent {
        status: Some(Activity::WaitingForSlot(&redact::command(command)).to_status()),
        // Two intervals, so that one late renewal doesn't make the agent look stuck.
        busy_for: Some(2 * millis(RENEWAL_INTERVAL)),
        ..UpdateAgent::default()
    };
    update_agent(agent, update).await?;

    renew_locks_while_waiting(agent).await
}

/// The command isn't a child of this hook. The coding agent starts it after reading the response.
fn upcoming_command(words: String) -> WatchedCommand {
    WatchedCommand::Upcoming {
        ancestor: find_command_parent().unwrap_or_default(),
        words,
    }
}

/// Explains a wait that was long enough to notice.
fn describe_wait(slot: &KeptSlot) -> Option<String> {
    let reason = quote(slot.waited_behind.as_ref()?);
    let seconds = slot.waited.as_secs();

    Some(format!(
        "This command waited {seconds} s for a build slot, because {reason}."
    ))
}

fn describe_busy_machine(busy: &Busy) -> String {
    let running = describe_busy_slots(&busy.running);
    let waiting = match busy.waiting {
        0 => String::new(),
        1 => ", and 1 more command is waiting".to_owned(),
        count => format!(", and {count} more commands are waiting"),
    };

    format!("This machine is busy: {running}{waiting}. Do something else, then run the same command again later.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_machine_only_mentions_commands_that_are_waiting() {
        let describe = |waiting| {
            describe_busy_machine(&Busy {
                running: Vec::new(),
                waiting,
            })
        };

        assert!(!describe(0).contains("waiting"));
        assert!(describe(1).contains("1 more command is waiting."));
        assert!(describe(2).contains("2 more commands are waiting."));
    }
}
