//! Prepares the scratch worktrees in which checks and commit hooks run. `docs/reference/semantics/landing.md`
//! describes what they contain.
//!
//! The goal is that a command there sees one tree and nothing else: no files from an agent's checkout except its
//! dependencies, no leftovers from another branch except build caches, and no path that leads back into a checkout.

mod copies;
mod dependencies;
mod equivalence;
mod explanation;
mod filling;
mod ignored;
mod imports;
mod included;
mod installation;
mod instructions;
mod mirror;
mod outdated;
mod python;
mod relocate;
mod settings;
mod submodules;
mod tracked;
mod variables;
mod worktree;

pub use filling::remove_unwanted_links;
pub use ignored::{is_disposable, is_generated};
pub use settings::{Contents, Purpose, ScratchSettings};
pub use worktree::PreparedWorktree;
