//! News about a lock or a claim: what makes its holder ask the store again.

use std::time::Duration;

use agentcoord_core::ids::Ticket;
use tokio::sync::watch;

use super::Connection;
use crate::engine::notifications::Interest;

/// The sources of news about one ticket.
#[derive(Debug)]
pub(crate) struct News {
    interest: Interest,
    switches: watch::Receiver<u64>,
}

impl News {
    /// Returns the news about a ticket from now on; without a ticket, only switches of the engine.
    pub(crate) fn about(ticket: Option<&Ticket>, connection: &Connection) -> Self {
        let topic = ticket.map_or("", Ticket::as_str);
        Self {
            interest: connection.notifications().subscribe(topic),
            switches: connection.engine().switches(),
        }
    }

    /// Waits for a wake-up or a switch of the engine, at most for `pause`, because a wake-up can be lost.
    pub(crate) async fn next(&mut self, pause: Duration) {
        tokio::select! {
            () = self.interest.changed() => {}
            _ = self.switches.changed() => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}
