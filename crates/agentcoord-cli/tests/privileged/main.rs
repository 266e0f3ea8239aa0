//! Tests that mount file systems or give files to another user. They need Linux with user namespaces, and root or
//! passwordless `sudo`, so `cargo test` leaves them out. Run them with `cargo xtask ci privileged`.
#![allow(clippy::unwrap_used)]

mod containers;
mod foreign_disks;
mod full_disk;
mod other_hosts;
mod other_users;
#[path = "../support/terminal.rs"]
#[allow(dead_code)]
mod terminal;
