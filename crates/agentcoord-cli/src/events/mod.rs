//! Follows the events of the workspace and describes them, for `watch`, `status --watch`, `log` and the user interfaces.

mod follow;
mod formatter;
mod name_cache;
mod sentences;

pub(crate) use self::follow::{next_event, print_events, retry_while_unavailable};
pub(crate) use self::formatter::{Description, EventFormatter};
