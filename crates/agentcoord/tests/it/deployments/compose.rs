//! The server of docker-compose.yml, for this machine alone and for others.

use agentcoord_testkit::redis_server::RedisServer;

use super::mistakes::refused;
use crate::failover::hosts::{host_at, session};

/// Starts the server with the command line of the file. `password` stands for the variable of that name.
fn start(password: &str) -> RedisServer {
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
async fn server_of_the_compose_file_keeps_all_data_and_asks_for_its_password() {
    let local = start("");
    session(&host_at(&local.url()), "one")
        .await
        .lock_file("a.rs")
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
    let shared = start("secret");
    refused(&shared.url(), "needs a password").await;
    let place = host_at(&shared.url().replace("://", "://:secret@"));
    session(&place, "one")
        .await
        .lock_file("a.rs")
        .await
        .unwrap()
        .release()
        .await
        .unwrap();
}
