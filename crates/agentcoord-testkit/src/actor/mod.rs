//! The actors in a test case, with shorthand methods for their requests.

mod outcomes;
mod player;
mod requests;
mod scene;

pub use self::outcomes::{claimed, contended, granted, queued, waiting};
pub use self::player::Player;
pub use self::requests::{id, lane, lock_path, locking, registration, strings, verdict, vote};
pub use self::scene::Scene;
