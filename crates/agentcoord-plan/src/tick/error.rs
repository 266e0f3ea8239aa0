//! Why a plan couldn't be ticked.

use std::io;

use crate::error::PlanError;

/// Why a plan couldn't be ticked. The file is unchanged in every case.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum TickError {
    #[error("{file} is {format}, and only Markdown checkboxes can be ticked")]
    UnsupportedFormat { file: String, format: &'static str },

    #[error("no tasks were imported from {file}")]
    NotImported { file: String },

    #[error("ticking would change how other parts of {file} are read, so it was left as it is")]
    SideEffects { file: String },

    #[error("{file} changed while it was being ticked, so it was left as it is")]
    Changed { file: String },

    #[error("could not write {file}: {cause}")]
    Unwritable { file: String, cause: io::Error },

    #[error(transparent)]
    Plan(#[from] PlanError),
}

impl From<agentcoord::Error> for TickError {
    fn from(error: agentcoord::Error) -> Self {
        Self::Plan(error.into())
    }
}
