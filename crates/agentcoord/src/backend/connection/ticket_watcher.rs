//! The events that prompt the holder of a lock or claim to check with the backend again.

use std::time::Duration;

use agentcoord_core::ids::Ticket;
use tokio::sync::watch;

use super::Connection;
use crate::backend::engine::notifications::Interest;

/// Watches for anything that may affect one ticket.
#[derive(Debug)]
pub(crate) struct TicketWatcher {
    interest: Interest,
    switches: watch::Receiver<u64>,
}

impl TicketWatcher {
    /// Starts watching a ticket. Without one, this only watches for backend switches.
    pub(crate) fn new(ticket: Option<&Ticket>, connection: &Connection) -> Self {
        let topic = ticket.map_or("", Ticket::as_str);
        Self {
            interest: connection.notifications().subscribe(topic),
            switches: connection.engine().watch_switches(),
        }
    }

    /// Waits for a wake-up or a backend switch, but no longer than `timeout`, because wake-ups can be lost.
    pub(crate) async fn wait(&mut self, timeout: Duration) {
        tokio::select! {
            () = self.interest.changed() => {}
            _ = self.switches.changed() => {}
            () = tokio::time::sleep(timeout) => {}
        }
    }
}
