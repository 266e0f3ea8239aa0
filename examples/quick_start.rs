//! The README's Rust quick start.

use agentcoord::CoordinationClient;

#[tokio::main]
async fn main() -> agentcoord::Result<()> {
    let coord = CoordinationClient::session("amber").await?;
    coord.create_task("Add a /health endpoint").await?;

    while let Some(task) = coord.claim_task([]).await? {
        let lock = coord.lock_file("src/api.py").intent(task.title()).await?;
        // Edit the file here.
        lock.release().await?;
        task.complete("done").await?;
    }
    coord.close().await
}

#[cfg(test)]
#[test]
fn quick_start_completes_its_task() -> Result<(), Box<dyn std::error::Error>> {
    let project = tempfile::tempdir()?;
    assert!(
        std::process::Command::new("git")
            .args(["init", "--quiet"])
            .arg(project.path())
            .status()?
            .success()
    );
    std::env::set_current_dir(project.path())?;

    main()?;

    let read_counts = async { CoordinationClient::session("test").await?.store().await?.now().await };
    let (counts, _) = tokio::runtime::Runtime::new()?.block_on(read_counts)?;
    assert_eq!((counts.completed, counts.locks), (1, 0));
    Ok(())
}
