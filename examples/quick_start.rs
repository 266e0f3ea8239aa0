//! The README's Rust quick start.
#![allow(clippy::print_stdout)]

use std::sync::Arc;

use agentcoord::prelude::*;

const REVIEW: Definition<u32, String> = Definition::new("review");

async fn review(task: Arc<Task>, pull: u32) -> Result<String, Failure> {
    task.progress("reading the diff", Some(10)).await?;
    Ok(format!("#{pull} looks good")) // Call your model here.
}

#[tokio::main]
async fn main() -> agentcoord::Result<()> {
    let coord = CoordinationClient::session("amber").await?;
    let task = coord.create_task(REVIEW.task(7)?).await?;

    let routes = Routes::new().route(REVIEW, review);
    coord.worker([]).until_empty().run_routes(routes).await?;
    println!("{}", coord.wait_task(&task).await?.result()?);
    coord.close().await
}

#[cfg(test)]
#[test]
fn quick_start_completes_its_task() -> Result<(), Box<dyn std::error::Error>> {
    use std::process::Command;

    if std::env::var_os("QUICK_START").is_some() {
        return Ok(main()?);
    }

    let project = tempfile::tempdir()?;
    let init = Command::new("git")
        .args(["init", "--quiet"])
        .arg(project.path())
        .status()?;
    assert!(init.success());

    // Run this test again in a process that has none of the developer's settings.
    let mut quick_start = Command::new(std::env::current_exe()?);
    quick_start.current_dir(&project).env_clear().env("QUICK_START", "1");
    assert!(quick_start.env("AGENTCOORD_STATE_DIR", "state").status()?.success());

    let session = CoordinationClient::session("test")
        .isolated()
        .dir(project.path())
        .state_dir(project.path().join("state"));
    let read_counts = async { session.await?.store().await?.now().await };
    let (counts, _) = tokio::runtime::Runtime::new()?.block_on(read_counts)?;
    assert_eq!(counts.completed, 1);
    Ok(())
}
