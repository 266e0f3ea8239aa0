//! Checks `/metrics` with Prometheus's own linter. `cargo xtask ci promtool` installs it and runs this.
#![allow(clippy::unwrap_used)]

#[path = "../support/http.rs"]
#[allow(dead_code)]
mod http;
#[path = "../support/terminal.rs"]
#[allow(dead_code)]
mod terminal;

use std::process::Command;

use crate::http::Server;
use crate::terminal::{Repository, run_with_input};

#[test]
fn promtool_accepts_the_metrics() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("ann").data(&["tasks", "add", "job"]);
    let metrics = Server::start(&terminal, &[]).get("/metrics").body;
    assert!(
        metrics.contains("\nagentcoord_oldest_ready_task_age_seconds "),
        "{metrics}"
    );

    run_with_input(Command::new("promtool").args(["check", "metrics"]), metrics.as_bytes()).expect_success();
}
