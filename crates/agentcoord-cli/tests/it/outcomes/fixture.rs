//! Runs a test on both backends, and reads the log.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::support::conversation::Conversation;
use crate::support::terminal::{Repository, Terminal};

pub(super) fn on_each_backend(test: fn(&Repository, &Terminal)) {
    let repository = Repository::new();
    test(&repository, &repository.terminal());

    let repository = Repository::new();
    let server = RedisServer::start();
    test(&repository, &repository.on_redis(&server.url()));
}

pub(super) fn coding_agent(repository: &Repository, terminal: &Terminal, session: &'static str) -> Conversation {
    Conversation {
        terminal: terminal.clone(),
        ..Conversation::new(repository, "claude-code", session)
    }
}

/// Returns the entries of `log` as `WHO WHAT`, oldest first.
pub(super) fn read_log(terminal: &Terminal, options: &[&str]) -> Vec<String> {
    let log = terminal.data(&[&["log"], options].concat());
    let describe = |entry: &Value| {
        let [by, what] = ["by", "what"].map(|field| entry[field].as_str().unwrap());
        format!("{} {what}", by.strip_prefix("agent:").unwrap_or(by))
    };

    log["items"].as_array().unwrap().iter().rev().map(describe).collect()
}

/// Returns the entries of `log` that contain `text`.
pub(super) fn search_log(terminal: &Terminal, text: &str) -> Vec<String> {
    let mut entries = read_log(terminal, &[]);
    entries.retain(|entry| entry.contains(text));
    entries
}
