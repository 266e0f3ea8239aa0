//! Steps that find tasks and change them.

pub mod id;
pub mod lookup;
pub mod search;
pub mod titles;
