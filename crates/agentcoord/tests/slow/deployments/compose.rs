//! The server in docker-compose.yml, with and without a password.

use agentcoord_testkit::redis_server::RedisServer;

use super::lock_and_release;
use super::misconfiguration::assert_refused;
use crate::failover::hosts::open_session;
use crate::support::test_env::TestEnv;

/// Starts a server with the file's command line, using `password` for `REDIS_PASSWORD`.
fn start_server(password: &str) -> RedisServer {
    let file = include_str!("../../../../../docker-compose.yml");
    let command = file
        .lines()
        .find_map(|line| line.trim().strip_prefix("command: "))
        .expect("a command");

    for option in [
        "--appendonly yes",
        "--appendfsync everysec",
        "--maxmemory-policy noeviction",
    ] {
        assert!(command.contains(option), "the server is started without {option}");
    }

    let variable = "\"${REDIS_PASSWORD:-}\"";
    let words: Vec<&str> = command
        .split(' ')
        .map(|word| if word == variable { password } else { word })
        .collect();
    RedisServer::start_with(words[0], &words[1..])
}

#[tokio::test]
async fn compose_server_is_durable_and_requires_its_password() {
    let local = start_server("");
    lock_and_release(&open_session(&TestEnv::shared_at(&local.url()), "one").await, "a.rs").await;

    let shared = start_server("secret");
    assert_refused(&shared.url(), "needs a password").await;

    let env = TestEnv::shared_at(&shared.url().replace("://", "://:secret@"));
    lock_and_release(&open_session(&env, "one").await, "a.rs").await;
}
