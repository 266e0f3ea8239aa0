//! Flow control: semaphores, rate limits, schedules and pauses.

mod limiter;
mod pause;
mod schedule;
mod semaphore;

pub use self::limiter::{Limiter, Reservation, TakeBuilder};
pub use self::schedule::ScheduleBuilder;
#[doc(hidden)]
pub use self::schedule::Scheduler;
pub use self::semaphore::{Permit, PermitBuilder, Semaphore};
