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
//! | run related tasks in order, or a few at a time | [`NewTask::group`](crate::NewTask::group) |

mod limiter;
mod pause;
mod schedule;
mod semaphore;

pub use self::limiter::{Limiter, Reservation, TakeBuilder};
pub use self::schedule::ScheduleBuilder;
#[doc(hidden)]
pub use self::schedule::Scheduler;
pub use self::semaphore::{Permit, PermitBuilder, Semaphore};

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    schedule::Schedule,
    task::{Hold, Pause, TaskScope},
};
