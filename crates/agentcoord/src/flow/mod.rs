//! Flow control: semaphores, rate limits, schedules and pauses.
//!
//! Each of them applies to every process and machine in the workspace.
//!
//! | To | Start with |
//! |---|---|
//! | limit how many calls run at once | [`semaphore`](crate::CoordinationClient::semaphore) |
//! | stay within a provider's rate limit | [`limiter`](crate::CoordinationClient::limiter) |
//! | create tasks on a schedule | [`schedule`](crate::CoordinationClient::schedule) |
//! | keep tasks from starting | [`pause_tasks`](crate::CoordinationClient::pause_tasks) |
//! | cancel many tasks | [`cancel_tasks`](crate::CoordinationClient::cancel_tasks) |
//! | retry many tasks | [`retry_tasks`](crate::CoordinationClient::retry_tasks) |
//! | run related tasks in order, or a few at a time | [`NewTask::group`](crate::NewTask::group) |

mod bulk;
pub(crate) mod causes;
mod limiter;
mod pause;
mod schedule;
mod selection;
mod semaphore;

#[doc(hidden)]
pub use self::bulk::Retry;
pub use self::limiter::{Limiter, Reservation, TakeBuilder};
pub use self::schedule::ScheduleBuilder;
#[doc(hidden)]
pub use self::schedule::Scheduler;
#[doc(hidden)]
pub use self::selection::Listing;
pub use self::selection::TaskSelection;
pub use self::semaphore::{Permit, PermitBuilder, Semaphore};

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    schedule::Schedule,
    task::{Pause, TaskScope},
};
