//! Follows the events of the workspace and describes them, for `watch`, `status --watch`, `log` and the user interfaces.

mod detail;
mod follow;
mod formatter;
mod name_cache;
mod outcomes;
mod sentences;
mod subjects;

pub(crate) use self::detail::{COMMAND_ROLE, Detail};
pub(crate) use self::follow::{next_event, print_events, retry_while_unavailable};
pub(crate) use self::formatter::{Description, EventFormatter, Line};
pub(crate) use self::outcomes::{Repeats, format_duration};
pub(crate) use self::subjects::{affects_agent, find_task_key};
