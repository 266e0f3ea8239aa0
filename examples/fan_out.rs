//! Summarizes a report with several worker processes, then asks a person before publishing the summary.
//!
//! The planner creates a task for each section, and a join task that depends on them all. Workers call a stand-in model
//! that sometimes returns HTTP 429. Run each of these in its own terminal, with as many workers as you like:
//!
//! ```console
//! $ cargo run -p agentcoord --example fan_out worker
//! $ cargo run -p agentcoord --example fan_out planner
//! ```
//!
//! Try killing a worker halfway through. Another one picks up its tasks.
#![allow(clippy::print_stdout, reason = "an example prints its results")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use agentcoord::approval::Decision;
use agentcoord::prelude::*;
use agentcoord::{Error, Result};

const SUMMARIZE: Definition<String, String> = Definition::new("summarize").timeout(Duration::from_secs(60));
const COMBINE: Definition<(), String> = Definition::new("combine");

const REPORT: [&str; 6] = [
    "Revenue grew by a tenth. Most of the growth came from renewals.",
    "Costs were flat. Cheaper storage made up for two new hires.",
    "We had one outage. It lasted twelve minutes and lost no data.",
    "The mobile app shipped. A third of our customers have tried it.",
    "Support got faster. The median reply now takes two hours.",
    "Next up is search. A prototype already handles most queries.",
];

#[tokio::main]
async fn main() -> Result<()> {
    run(&std::env::args().nth(1).unwrap_or_default()).await
}

pub(crate) async fn run(role: &str) -> Result<()> {
    let session = CoordinationClient::session(role);
    match role {
        "planner" => plan(session.await?).await,
        "worker" => work(session.await?).await,
        _ => Err(Error::invalid("role", role, "planner or worker")),
    }
}

async fn plan(coord: CoordinationClient) -> Result<()> {
    let sections = REPORT.iter().map(|text| SUMMARIZE.task(text.to_string()));
    let sections = coord.create_tasks(sections.collect::<Result<_>>()?).await?;
    let join = COMBINE.task(())?.title("Combine the summaries");
    let join = coord.create_task(join.depends_on_all(&sections)).await?;
    println!("Waiting for the workers");

    // If a section runs out of attempts, this ends with an error that names it.
    let summary = coord.wait_task(&join).await?.result()?;

    let request = coord.request_approval("publish", "Publish the summary of the report");
    let approval = request.payload(&summary).await?;
    println!("To publish the summary, run: agentcoord approve {}", approval.id());

    match approval.decision().await? {
        Decision::Approved => println!("Published: {summary}"),
        decision => println!("Not published: {decision:?}"),
    }
    coord.close().await
}

async fn work(coord: CoordinationClient) -> Result<()> {
    let routes = Routes::new().route(SUMMARIZE, summarize).route(COMBINE, combine);
    coord.worker([]).concurrency(4).run_routes(routes).await?;
    coord.close().await
}

async fn summarize(task: Arc<Task>, section: String) -> Result<String, Failure> {
    // However many workers there are, at most two calls to the model run at once.
    let _permit = task.client().semaphore("model", 2).acquire().await?;
    call_model(&section)
        .await
        // This uses no attempt. The handler will start again, so any earlier paid call would have to be a `task.step`.
        .map_err(|limit| Failure::snooze(limit.retry_after, "the model returned 429"))
}

async fn combine(task: Arc<Task>, (): ()) -> Result<String, Failure> {
    let mut summaries = Vec::new();
    for section in task.dependency_results().await? {
        summaries.push(SUMMARIZE.result(&section)?);
    }
    Ok(summaries.join(" "))
}

struct RateLimited {
    retry_after: Duration,
}

/// Stands in for a model. It returns the first sentence, and refuses every third call.
async fn call_model(text: &str) -> Result<String, RateLimited> {
    static CALLS: AtomicU32 = AtomicU32::new(0);

    tokio::time::sleep(Duration::from_millis(200)).await;
    if CALLS.fetch_add(1, Ordering::Relaxed) % 3 == 2 {
        let retry_after = Duration::from_millis(300);
        return Err(RateLimited { retry_after });
    }
    Ok(text.split_inclusive('.').take(1).collect())
}
