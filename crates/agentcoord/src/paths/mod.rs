//! Finds the workspace and its checkouts, and gives each file a single name, however a caller spells it.

pub(crate) mod checkout;
pub(crate) mod lock_paths;
pub(crate) mod path_like;
mod real_path;
pub(crate) mod spelling;
pub(crate) mod workspace;
