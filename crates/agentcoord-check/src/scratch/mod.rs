//! Prepares the scratch worktrees in which checks and commit hooks run. `docs/guides/checks.md` describes what they contain.
//!
//! The goal is that a command there sees one tree and nothing else: no files from an agent's checkout except its
//! dependencies, no leftovers from another branch except build caches, and no path that leads back into a checkout.

mod filling;
mod ignored;
mod mirror;
mod python;
mod relocate;
mod settings;
mod setup;
mod submodules;
mod tracked;
mod worktree;

pub use settings::{Contents, Purpose, ScratchSettings};
pub use setup::{is_requirements_file, is_suggested_setup, suggest_setup};
pub use worktree::PreparedWorktree;
