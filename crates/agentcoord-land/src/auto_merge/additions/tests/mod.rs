//! Unit tests for auto-merging, by kind of file.

mod claims;
mod code;
mod config;
mod fixture;
mod properties;
mod prose;
