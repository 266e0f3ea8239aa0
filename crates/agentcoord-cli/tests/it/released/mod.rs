//! Backward compatibility and stored with earlier releases works with this one. `compat/` has it.

mod answers;
mod flags;
mod repository;
mod scripts;
mod stored;
mod tasks;
