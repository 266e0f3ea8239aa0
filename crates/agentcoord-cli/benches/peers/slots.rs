//! A worker on Redis for `queue-against`, which another version of AgentCoord can build. Copy this file to
//! `crates/agentcoord-cli/src/bin/` in that version's checkout, and run `cargo build --release --bin slots`.
//!
//! Its arguments are a Redis URL and the number of slots. Each line on stdin is `add` or `work` and a number of tasks.
#![expect(clippy::print_stdout, reason = "the benchmark reads its answers")]

use std::error::Error;

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord::task::Definition;
use agentcoord::worker::Routes;

const SUMMARIZE: Definition<String, String> = Definition::new("summarize");

fn text() -> String {
    "x".repeat(200)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let url = std::env::args().nth(1).ok_or("expected a Redis URL")?;
    let slots: usize = std::env::args().nth(2).ok_or("expected a number of slots")?.parse()?;
    let dir = std::env::current_dir()?;
    let client = CoordinationClient::session("ann")
        .state_dir(dir.join("state"))
        .dir(dir)
        .redis_url(url)
        .backend(BackendChoice::Redis)
        .namespace("bench")
        .await?;

    println!("ready");
    loop {
        // The session's heartbeats have to continue while it's the other side's turn.
        let Some(line) = tokio::task::spawn_blocking(|| std::io::stdin().lines().next()).await? else {
            return Ok(());
        };
        let line = line?;
        let (verb, count) = line.split_once(' ').ok_or("expected a verb and a number")?;
        let count: usize = count.parse()?;

        if verb == "add" {
            let priorities = (1..=5).cycle().take(count);
            let tasks = priorities.map(|priority| SUMMARIZE.task(text()).map(|task| task.priority(priority)));
            client.create_tasks(tasks.collect::<Result<_, _>>()?).await?;
        } else {
            let worker = client.worker([]).concurrency(slots).limit(count as u64);
            let routes = Routes::new().route(SUMMARIZE, async |_task, _payload| anyhow::Ok(text()));
            let worked = worker.run_routes(routes).await?;
            assert_eq!(worked.completed, count as u64);
        }
        println!("done");
    }
}
