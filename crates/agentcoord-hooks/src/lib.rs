//! Installs and handles the hooks of coding agents.
//!
//! This crate is internal to AgentCoord, and its API may change in any release.
//!
//! - [`integrations`] describes each supported coding agent: its events, its tools and its configuration files.
//! - [`install`] adds the hooks to a repository, removes them, and finds gaps in the protection.

pub mod install;
pub mod integrations;
