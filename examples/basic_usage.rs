//! Two agents and a person in one program, using locks, tasks, the message board, approvals and the audit log.
//!
//! This uses SQLite, unless you pass a Redis URL as the first argument:
//!
//! ```console
//! $ cargo run -p agentcoord --example basic_usage
//! $ cargo run -p agentcoord --example basic_usage redis://127.0.0.1:6379
//! ```

use agentcoord::approval::{Ballot, Decision};
use agentcoord::messaging::ThreadPriority;
use agentcoord::session::SessionBuilder;
use agentcoord::testing::TempWorkspace;
use agentcoord::{NewTask, Result};
use serde_json::json;

/// Builds a session in a temporary workspace, so that the example leaves nothing behind.
fn session(workspace: &TempWorkspace, role: &str, name: &str) -> SessionBuilder {
    let builder = workspace.session(name).role(role);
    match std::env::args().nth(1) {
        Some(url) => builder.redis_url(url),
        None => builder,
    }
}

#[tokio::main]
#[allow(clippy::print_stdout, reason = "an example prints its results")]
async fn main() -> Result<()> {
    let workspace = TempWorkspace::new()?;
    let coord = session(&workspace, "Engineer", "Agent-1")
        .working_on("Building features")
        .await?;
    let other = session(&workspace, "Reviewer", "Agent-2").await?;
    println!("backend: {}", coord.store().await?.kind().word());

    // Lock a file. The lock is exclusive and comes with a fencing token.
    let lock = coord
        .lock_file("backend/main.py")
        .intent("Add /health endpoint")
        .await?;
    println!("Agent-1 holds {} with token {}", lock.paths()[0], lock.token());
    let refused = other.lock_file("backend/main.py").await;
    println!(
        "Agent-2 is refused: {}",
        refused.err().map_or("nothing".into(), |e| e.to_string())
    );
    lock.release().await?;

    // Add a task to the queue, then claim and complete it.
    other
        .create_task(NewTask::titled("Add /health endpoint").tag("backend").priority(5))
        .await?;
    if let Some(task) = coord.claim_task("backend").await? {
        println!("Working on: {}", task.title());
        task.complete(json!({"commit": "abc123"})).await?;
    }

    // Post to the message board and read the reply.
    let thread = coord
        .post_thread("Deployment complete", "Backend v2.0 deployed successfully")
        .priority(ThreadPriority::High)
        .await?;
    other.reply(thread.thread, "Looks good from here").await?;
    let mut mailbox = coord.mailbox();
    println!("{} says: {}", other.name(), mailbox.next().await?.message.content);

    // Request an approval. Normally the agent would wait for a person to run `agentcoord approve <id>`, but this
    // example casts the vote itself.
    let approval = coord
        .request_approval("deployment", "Deploy backend v2.0 to production")
        .await?;
    let request = approval.look().await?;
    let vote = coord.connection().vote("ada", &request, Ballot::approve());
    let (decision, voted) = tokio::join!(approval.decision(), vote);
    voted?;
    println!("approved: {}", decision? == Decision::Approved);

    // Record the decision in the audit log.
    coord
        .log_decision("deployment", "Backend v2.0", "New features tested and ready")
        .await?;

    other.close().await?;
    coord.close().await
}
