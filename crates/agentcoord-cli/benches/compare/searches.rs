//! Times searches that find nothing, in a large workspace and in one a tenth of its size.

use agentcoord::audit;
use agentcoord_testkit::redis_server::RedisServer;
use futures_util::future::try_join_all;

use crate::place::{Place, timed};
use crate::programs::{agentcoord, run};
use crate::{Outcome, Rounds};

/// How many agents fill a workspace concurrently.
const AGENTS: usize = 20;
/// Searches per round, on each side.
const SEARCHES: usize = 10;
const TEXT: &str = "The keys are in a file of their own, so that they can be rotated without a restart.";

pub(crate) async fn in_the_audit_log(place: &Place) -> Outcome<Rounds> {
    let fill = async |name: &str, entries: usize| {
        let write = async |agent| {
            let client = place.on_sqlite(name, &format!("agent-{agent}")).await?;
            for _ in 0..entries / AGENTS {
                client.log_decision("design", "keys", TEXT).await?;
            }
            audit::seal(client.connection(), u64::MAX).await?;
            Outcome::Ok(client.close().await?)
        };
        try_join_all((0..AGENTS).map(write)).await
    };
    fill("large", place.many()).await?;
    fill("small", place.many() / 10).await?;
    compare(place, [&["--backend", "sqlite"]; 2], &["audit", "--agent", "stranger"]).await
}

pub(crate) async fn on_the_board(place: &Place) -> Outcome<Rounds> {
    let fill = async |name: &str, messages: usize| {
        let server = RedisServer::start();
        let client = place.on_host(&server, name, "ann").await?;
        for _ in 0..messages / AGENTS {
            let thread = client.post_thread("Keys", TEXT).await?.thread;
            try_join_all((1..AGENTS).map(|_| client.reply(&thread, TEXT).into_future())).await?;
        }
        client.close().await?;
        Outcome::Ok(server)
    };
    let servers = [
        fill("large", place.many()).await?,
        fill("small", place.many() / 10).await?,
    ];
    let urls = servers.each_ref().map(RedisServer::url);
    let [large, small] = urls
        .each_ref()
        .map(|url| ["--backend", "redis", "--namespace", "bench", "--redis-url", url]);
    compare(place, [&large, &small], &["board", "search", "zebra"]).await
}

/// Runs a command in both workspaces, each with its own backend flags.
async fn compare(place: &Place, [large, small]: [&[&str]; 2], words: &[&str]) -> Outcome<Rounds> {
    let search = async |name, engine| {
        let command = agentcoord(place, name, engine, words)?;
        timed(async { run(command) }).await
    };
    place
        .in_turn(
            SEARCHES,
            async || search("large", large).await,
            async || search("small", small).await,
        )
        .await
}
