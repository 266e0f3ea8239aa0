//! The clients in a test case, with shorthand methods for their requests.

mod client;
mod outcomes;
mod requests;
mod scene;
mod workflows;

pub use self::client::TestClient;
pub use self::outcomes::{
    assert_invalid, assert_refused, expect_claimed, expect_contended, expect_granted, expect_queued, expect_waiting,
};
pub use self::requests::{consume_request, id_prefix, lane, lock_path, lock_request, registration, strings, vote};
pub use self::scene::Scene;
pub(crate) use self::workflows::{Run, numbered_tasks};
