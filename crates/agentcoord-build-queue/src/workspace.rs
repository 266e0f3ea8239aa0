//! A session in the machine's workspace, through which this process takes slots itself.

use agentcoord::core::ids::Token;
use agentcoord::settings::Settings;
use agentcoord::{CoordinationClient, Semaphore};
use agentcoord_land::BuildSlots;

use super::machine::{BUILD, context as machine_of, number};
use crate::context::{Context, SLOTS};
use crate::error::CliError;

/// The machine's build slots, for a check.
pub(crate) struct MachineSlots {
    client: CoordinationClient,
    pub(crate) slots: BuildSlots,
}

impl MachineSlots {
    /// Returns `None` if build slots are turned off or can't be used, as in a sandbox. Checks then run at once.
    pub(crate) async fn open(settings: &Settings, enclosing: Vec<Token>) -> Option<Self> {
        if number(settings, BUILD) == 0 {
            return None;
        }

        let opened = open_semaphore(settings, &machine_of(settings), BUILD).await;
        let (client, semaphore) = opened
            .inspect_err(|error| tracing::info!("no build slots: {}", error.message))
            .ok()?;
        Some(Self {
            client,
            slots: BuildSlots { semaphore, enclosing },
        })
    }

    pub(crate) async fn close(self) {
        // The session ends with this process anyway.
        drop(self.client.close().await);
    }
}

/// Opens a session in the machine's workspace, which all repositories share, and returns the slots called `name`.
pub(super) async fn open_semaphore(
    settings: &Settings,
    machine: &Context,
    name: &str,
) -> Result<(CoordinationClient, Semaphore), CliError> {
    let connection = machine.long_lived_connection().await?.clone();
    let client = CoordinationClient::session("turn")
        .role("command")
        .dir(&machine.settings().cwd)
        .on(connection)
        .await?;

    let semaphore = client.semaphore(
        format!("{}{name}", SLOTS.trim_start_matches('@')),
        number(settings, name).max(1),
    );
    Ok((client, semaphore))
}
