//! Measures Redis's memory as tasks are queued, completed and pruned.

use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;
use redis::{Client, InfoDict};

use crate::place::{Place, start_redis};
use crate::tasks::{ON_REDIS, TEXT_BYTES, create, work_in_slots};
use crate::{Outcome, Rounds};

/// How much more memory than an empty server Redis may use after a full prune.
const MAX_LEFTOVER_BYTES: f64 = 5e6;

pub(crate) async fn through_a_prune(place: &Place) -> Outcome<[Rounds; 4]> {
    let server = start_redis();
    let empty = used_memory(&server)?;
    let growth = || Outcome::Ok(used_memory(&server)? - empty);

    let client = place.on_redis(&server, "worker").await?;
    create(&client, place.many()).await?;
    let queued = growth()?;

    work_in_slots(&client, ON_REDIS, place.many()).await?;
    client.close().await?;
    let completed = growth()?;

    prune(place, &server, &[])?;
    let pruned = growth()?;
    prune(place, &server, &["--events"])?;
    let trimmed = growth()?;

    let payloads = (place.many() * TEXT_BYTES) as f64;
    Ok([
        vec![[queued, payloads]],
        vec![[completed, 2.0 * payloads]],
        vec![[pruned, completed]],
        vec![[trimmed, MAX_LEFTOVER_BYTES]],
    ])
}

/// Runs `store prune` like an operator on another machine.
fn prune(place: &Place, server: &RedisServer, flags: &[&str]) -> Outcome<()> {
    let dir = place.workspace("operator")?;
    let output = Command::new(&place.program)
        .args(["store", "prune", "--older-than", "0s"])
        .args(flags)
        .current_dir(&dir)
        .env_clear()
        .env("AGENTCOORD_STATE_DIR", dir.join("state"))
        .env("AGENTCOORD_REDIS_URL", server.url())
        .env("AGENTCOORD_BACKEND", "redis")
        .env("AGENTCOORD_NAMESPACE", "bench")
        .output()?;

    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into());
    }
    Ok(())
}

pub(crate) fn used_memory(server: &RedisServer) -> Outcome<f64> {
    let mut connection = Client::open(server.url())?.get_connection()?;
    let info: InfoDict = redis::cmd("INFO").arg("memory").query(&mut connection)?;
    Ok(info.get("used_memory").ok_or("Redis hides its memory")?)
}
