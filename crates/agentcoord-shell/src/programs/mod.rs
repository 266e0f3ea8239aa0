//! What we know about individual programs: which ones start others, and which files they write.

pub(crate) mod arguments;
pub(crate) mod git;
pub(crate) mod wrappers;
pub(crate) mod writers;
