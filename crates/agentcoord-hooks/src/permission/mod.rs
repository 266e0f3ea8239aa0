//! Turns a coding agent's permission prompts into approvals, which people can answer from any terminal.
//!
//! Only a valid approval allows a tool to run. In every other case but a rejection, including errors, the hook says
//! nothing and the coding agent asks its user as usual.

pub(crate) mod prompt;
pub(crate) mod request;
