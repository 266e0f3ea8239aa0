//! Unit tests for auto-merging, by kind of file.

mod code;
mod config;
mod fixture;
mod properties;
mod prose;
