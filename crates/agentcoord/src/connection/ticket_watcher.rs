//! The events that prompt the holder of a lock or claim to check with the backend again.

use std::time::Duration;

use agentcoord_core::ids::Ticket;
use tokio::sync::watch;

use super::Connection;
use crate::engine::notifications::Interest;

/// Watches for anything that may affect one ticket.
#[derive(Debug)]
// RENAME: TicketWatcher
pub(crate) struct News {
    interest: Interest,
    switches: watch::Receiver<u64>,
}

impl News {
    /// Starts watching a ticket. Without one, this only watches for backend switches.
    // RENAME: new
    pub(crate) fn about(ticket: Option<&Ticket>, connection: &Connection) -> Self {
        let topic = ticket.map_or("", Ticket::as_str);
        Self {
            interest: connection.notifications().subscribe(topic),
            switches: connection.engine().switches(),
        }
    }

    /// Waits for a wake-up or a backend switch, but no longer than `timeout`, because wake-ups can be lost.
    // RENAME: wait
    pub(crate) async fn next(&mut self, timeout: Duration) {
        tokio::select! {
            () = self.interest.changed() => {}
            _ = self.switches.changed() => {}
            () = tokio::time::sleep(timeout) => {}
        }
    }
}
