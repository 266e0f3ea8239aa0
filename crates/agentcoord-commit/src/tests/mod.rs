//! Tests against real repositories.

mod checks;
mod commits;
mod locks;
mod repository;
