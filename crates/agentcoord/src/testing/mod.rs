//! Throwaway workspaces, and unit tests for workflows.

mod driver;
mod temporary;
mod workflow;

#[doc(hidden)]
pub use self::driver::TestDriver;
pub use self::temporary::TempWorkspace;
pub use self::workflow::WorkflowTest;
