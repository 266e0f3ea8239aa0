//! Which commands use the slots of the machine, and how many wait.

use std::collections::BTreeMap;

use agentcoord::core::store::Backend;
use agentcoord::settings::Settings;
use serde::{Deserialize, Serialize};

use super::machine::{context as machine_of, number};
use crate::context::{Context, SLOTS};
use crate::error::CliError;
use crate::output::{Stamp, ago};

/// A slot that a command uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Used {
    pub(crate) slot: String,
    /// The agent, and what it runs.
    pub(crate) intent: String,
    /// When it began, in milliseconds since 1970.
    pub(crate) since_ms: u64,
}

/// Names the commands in some slots, and when each began.
pub(crate) fn listed(running: &[Used]) -> String {
    running
        .iter()
        .map(|used| format!("{}, {}", used.intent, ago(Stamp(used.since_ms))))
        .collect::<Vec<_>>()
        .join("; ")
}

/// The slots of a name.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Standing {
    pub(crate) name: String,
    pub(crate) slots: usize,
    pub(crate) running: Vec<Used>,
    pub(crate) waiting: usize,
}

impl Standing {
    pub(crate) fn words(&self) -> String {
        let (used, list) = (self.running.len(), listed(&self.running));
        let colon = if used == 0 { "" } else { ": " };
        format!(
            "{SLOTS}{} {used} of {} used, {} waiting{colon}{list}",
            self.name, self.slots, self.waiting
        )
    }
}

/// # Errors
/// When the store of the machine cannot be read.
pub(super) async fn read(machine: &Context, name: &str) -> Result<Standing, CliError> {
    Ok(all(machine).await?.remove(name).unwrap_or_default())
}

/// Returns all slots that are used or wanted; none where nothing has ever taken a turn.
pub(crate) async fn of(settings: &Settings) -> Vec<Standing> {
    if !settings.machine_dir().exists() {
        return Vec::new();
    }
    // Without an answer, the other parts of a status still count.
    let all = all(&machine_of(settings)).await.unwrap_or_default();
    all.into_values()
        .map(|one| Standing {
            slots: number(settings, &one.name).max(one.running.len()),
            ..one
        })
        .collect()
}

async fn all(machine: &Context) -> Result<BTreeMap<String, Standing>, CliError> {
    let mut all: BTreeMap<String, Standing> = BTreeMap::new();
    for (path, state) in machine.store().await?.locks().list().await? {
        let Some(name) = path.as_str().strip_prefix(SLOTS) else {
            continue;
        };
        let (name, slot) = name.split_once('/').unwrap_or((name, ""));
        let standing = all.entry(name.to_owned()).or_default();
        standing.name = name.to_owned();
        if slot.is_empty() {
            // The holder of the queue waits for a slot.
            standing.waiting += state.holders.len() + state.waiters.len();
            continue;
        }
        standing.running.extend(state.holders.into_iter().map(|lock| Used {
            slot: slot.to_owned(),
            since_ms: lock.since,
            intent: lock.record.intent.unwrap_or_default(),
        }));
    }
    Ok(all)
}
