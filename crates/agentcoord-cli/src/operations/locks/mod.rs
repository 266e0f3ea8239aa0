//! Lock operations shared by several commands.

pub(crate) mod any;
pub(crate) mod guard;
pub(crate) mod scripts;
pub(crate) mod suggest;
