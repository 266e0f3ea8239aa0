//! Says once that the backend can't be reached, and again when it can.

use std::time::{Duration, Instant};

use agentcoord::core::time::millis;
use agentcoord_util::duration::format_short;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::channels::Channel;
use crate::message::{Message, title_with_repository};

/// A backend that's back within this time, as after a restart, isn't worth two notifications.
const GRACE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Outage {
    /// When a check first failed, unless one has succeeded since.
    since: Option<Instant>,
    is_announced: bool,
}

impl Outage {
    pub(crate) fn is_ongoing(&self) -> bool {
        self.since.is_some()
    }

    /// Records a check that couldn't reach the backend.
    pub(crate) fn record(&mut self, error: &CliError, context: &Context, channel: &Channel) {
        let since = self.since.get_or_insert_with(Instant::now);
        if self.is_announced || since.elapsed() < GRACE {
            return;
        }

        self.is_announced = true;
        let body = format!(
            "{}\nNothing else can be announced until it's back.\nWhat to do: check the server, or run \
             agentcoord doctor",
            error.message
        );
        send("Can't reach the backend", &body, context, channel);
    }

    /// Records a check that has succeeded.
    pub(crate) fn end(&mut self, context: &Context, channel: &Channel) {
        let Self { since, is_announced } = std::mem::take(self);
        if let Some(since) = since.filter(|_| is_announced) {
            let body = format!("It was unreachable for {}.", format_short(millis(since.elapsed())));
            send("The backend is back", &body, context, channel);
        }
    }
}

fn send(title: &str, body: &str, context: &Context, channel: &Channel) {
    channel.send(Message::new(
        &title_with_repository(title, context),
        body,
        String::new(),
    ));
}
