//! The dependency graph of a workspace's tasks: what blocks what, and the overall progress.

mod build;
mod load;
mod mermaid;
mod model;
mod select;

pub use self::load::GraphRecords;
pub use self::mermaid::Flowchart;
pub use self::model::{GraphProgress, Node, NodeState, Omitted, TaskGraph};
