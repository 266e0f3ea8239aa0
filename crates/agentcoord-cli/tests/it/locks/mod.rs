//! `locks` and its subcommands.

mod acquire_any;
mod contention;
mod nested;
mod paths;
mod scripts;
