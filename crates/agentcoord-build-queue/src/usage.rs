//! Which commands are using the machine's slots, and how many are waiting.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use agentcoord::core::boxed;
use agentcoord::core::ids::Token;
use agentcoord_util::duration::format_ago;
use agentcoord_util::escape::quote;
use serde::{Deserialize, Serialize};

use crate::error::BuildQueueError;
use crate::names::SLOT_PREFIX;
use crate::queue::BuildQueue;
use crate::workspace::MachineWorkspace;

const LOSS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A slot that a command is using.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BusySlot {
    /// The slot's number.
    pub slot: String,
    /// The agent, and what it's running.
    pub intent: String,
    /// When the command got the slot, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

/// How busy the slots of one name are.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SlotUsage {
    /// The name, without the `@machine/` prefix.
    pub name: String,
    /// How many slots there are.
    pub slots: usize,
    /// The slots that are in use.
    pub running: Vec<BusySlot>,
    /// How many commands are waiting for one.
    pub waiting: usize,
}

impl fmt::Display for SlotUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{SLOT_PREFIX}{} {} of {} used, {} waiting",
            self.name,
            self.running.len(),
            self.slots,
            self.waiting
        )?;

        if !self.running.is_empty() {
            write!(f, ": {}", describe_busy_slots(&self.running))?;
        }
        Ok(())
    }
}

/// Lists the commands in these slots and when each one started, on one line.
pub fn describe_busy_slots(slots: &[BusySlot]) -> String {
    slots
        .iter()
        .map(|slot| format!("{}, {}", quote(&slot.intent), format_ago(slot.since_ms)))
        .collect::<Vec<_>>()
        .join("; ")
}

impl BuildQueue<'_> {
    /// Lists the usage of each name whose slots are in use or being waited for.
    ///
    /// This only adds detail to a status or a note, so the list is empty if the machine's workspace can't be read.
    pub async fn usage(self) -> Vec<SlotUsage> {
        if !self.has_been_used() {
            return Vec::new();
        }

        let by_name = read_usage_by_name(&MachineWorkspace::new(self))
            .await
            .inspect_err(|error| tracing::debug!(%error, "could not read the build queue"))
            .unwrap_or_default();

        by_name
            .into_values()
            .map(|usage| SlotUsage {
                // The running commands may have been started with a higher setting.
                slots: self.slot_count(&usage.name).max(usage.running.len()),
                ..usage
            })
            .collect()
    }

    /// Waits until the slot with this token is no longer held, because it was revoked or its keeper was killed.
    pub async fn wait_for_loss(self, token: Token) {
        let workspace = MachineWorkspace::new(self);

        loop {
            tokio::time::sleep(LOSS_POLL_INTERVAL).await;

            // If the machine's workspace can't be read, nobody else can take the slot either.
            if let Ok(false) = is_held(&workspace, token).await {
                return;
            }
        }
    }
}

#[boxed]
async fn is_held(workspace: &MachineWorkspace<'_>, token: Token) -> Result<bool, BuildQueueError> {
    let locks = workspace.store().await?.locks().list().await?;
    Ok(locks
        .into_iter()
        .flat_map(|(_, state)| state.holders)
        .any(|lock| lock.token == token))
}

/// Reads who is using and waiting for the slots called `name`. It doesn't fill in how many slots there are.
pub(crate) async fn read_usage(workspace: &MachineWorkspace<'_>, name: &str) -> Result<SlotUsage, BuildQueueError> {
    Ok(read_usage_by_name(workspace).await?.remove(name).unwrap_or_default())
}

#[boxed]
async fn read_usage_by_name(workspace: &MachineWorkspace<'_>) -> Result<BTreeMap<String, SlotUsage>, BuildQueueError> {
    let mut by_name: BTreeMap<String, SlotUsage> = BTreeMap::new();

    for (path, state) in workspace.store().await?.locks().list().await? {
        let Some(name_and_slot) = path.as_str().strip_prefix(SLOT_PREFIX) else {
            continue;
        };
        let (name, slot) = name_and_slot.split_once('/').unwrap_or((name_and_slot, ""));

        let usage = by_name.entry(name.to_owned()).or_default();
        usage.name = name.to_owned();

        if slot.is_empty() {
            // This lock is the queue itself. Its holder is first in line, and is still waiting for a slot.
            usage.waiting += state.holders.len() + state.waiters.len();
        } else {
            usage.running.extend(state.holders.into_iter().map(|lock| BusySlot {
                slot: slot.to_owned(),
                since_ms: lock.since,
                intent: lock.record.intent.unwrap_or_default(),
            }));
        }
    }
    Ok(by_name)
}
