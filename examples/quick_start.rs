//! The README's Rust quick start.

use agentcoord::CoordinationClient;

#[tokio::main]
async fn main() -> agentcoord::Result<()> {
    let coord = CoordinationClient::session("amber").use_settings().await?;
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
        .dir(project.path())
        .state_dir(project.path().join("state"));
    let read_counts = async { session.await?.store().await?.now().await };
    let (counts, _) = tokio::runtime::Runtime::new()?.block_on(read_counts)?;
    assert_eq!((counts.completed, counts.locks), (1, 0));
    Ok(())
}
