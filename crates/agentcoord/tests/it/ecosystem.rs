//! The library works with other crates' errors, with `tracing`, and with the types that programs have at hand.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use agentcoord::task::TaskStatus;
use agentcoord::testing::TempWorkspace;
use agentcoord::workflow::WorkflowError;
use agentcoord::{CoordinationClient, Failure, NewTask, Task};
use anyhow::Context;
use tracing::Instrument;

use crate::support::log::Log;
use crate::support::{WORKFLOW, start_workflow};

async fn open_session() -> CoordinationClient {
    TempWorkspace::new().unwrap().session("agent").await.unwrap()
}

fn read_config() -> anyhow::Result<()> {
    Err(std::io::Error::other("disk on fire")).context("could not read the config")
}

async fn with_boxed_error(_: Arc<Task>) -> Result<(), Box<dyn Error + Send + Sync>> {
    Ok(read_config()?)
}

#[tokio::test]
async fn reason_keeps_the_causes_of_any_error() {
    let client = open_session().await;
    let tasks = ["Work"; 3].map(|title| NewTask::titled(title).max_attempts(1));
    let ids = client.create_tasks(tasks.into()).await.unwrap();
    let once = || client.worker([]).limit(1);

    once().run(async |_| Ok(read_config()?)).await.unwrap();
    once()
        .run(async |_| read_config().map_err(Failure::fatal))
        .await
        .unwrap();
    once()
        .run(async |task| Ok(with_boxed_error(task).await?))
        .await
        .unwrap();

    for id in ids {
        let error = client.task(id.id()).await.unwrap().task.error.clone();
        assert_eq!(error.as_deref(), Some("could not read the config: disk on fire"));
    }
}

#[derive(Debug, thiserror::Error)]
enum ShopError {
    #[error("could not charge the card")]
    Charge(#[from] WorkflowError),
}

#[tokio::test]
async fn a_steps_cause_survives_thiserror_a_box_and_a_fatal_failure() {
    type Convert = fn(WorkflowError) -> Result<(), Failure>;
    let conversions: [(Convert, &str); 3] = [
        (|error| Err(Failure::fatal(error)), ""),
        (|error| Err(ShopError::from(error))?, "could not charge the card: "),
        (|error| Err(Box::<dyn Error + Send + Sync>::from(error))?, ""),
    ];

    for (convert, prefix) in conversions {
        let test = start_workflow("Order", async move |task: Arc<Task>| {
            let charge = async || Err::<(), _>(Failure::fatal("declined"));
            task.step("charge", charge).await.or_else(convert)
        });
        let task = test.await.task().await.unwrap().task;

        assert_eq!(task.status, TaskStatus::Failed);
        assert_eq!(task.error, Some(format!("{prefix}step `charge` failed: declined")));
    }
}

#[test]
fn failure_survives_any_trip_through_anyhow() {
    type Wrap = fn(Failure) -> anyhow::Result<()>;
    let wraps: [(Wrap, &str); 4] = [
        (|failure| Ok(Err(failure)?), ""),
        (|failure| anyhow::bail!(failure), ""),
        (|failure| Err(anyhow::anyhow!(failure)), ""),
        (
            |failure| Err(anyhow::Error::from(failure)).context("in a tool"),
            "in a tool: ",
        ),
    ];
    let kinds: [fn(String) -> Failure; 4] = [Failure::retry, Failure::fatal, Failure::put_back, |reason| {
        Failure::snooze(std::time::Duration::from_secs(9), reason)
    }];

    for (wrap, prefix) in wraps {
        for kind in kinds {
            let error = || wrap(kind("declined".into())).unwrap_err();
            let expected = kind(format!("{prefix}declined"));

            assert_eq!(error().downcast_ref(), Some(&kind("declined".into())));
            assert_eq!(Failure::from(error()), expected);
            assert_eq!(Failure::from(Box::<dyn Error + Send + Sync>::from(error())), expected);
        }
    }
}

#[tokio::test]
async fn outcomes_can_be_returned_as_json() {
    let handler = async |task: Arc<Task>| Ok::<_, Failure>(task.approval("ship", "Ship it").await?);
    let mut test = start_workflow("Ship", handler).await;
    test.approve().await.unwrap();

    let approval: serde_json::Value = test.result().await.unwrap();
    assert_eq!(approval["status"], "approved");
    assert_eq!(approval["votes"][0]["verdict"], "approve");

    let id = test.task().await.unwrap().task.key;
    let outcome = test.client().wait_task(&id).await.unwrap();
    let json = serde_json::to_value(&outcome).unwrap();
    assert_eq!((&json["id"], &json["title"]), (&id.into(), &"Ship".into()));
    assert_eq!(
        serde_json::from_value::<agentcoord::task::TaskOutcome>(json).unwrap(),
        outcome
    );
}

#[tokio::test]
async fn each_task_runs_in_a_child_span() {
    let mut log = Log::open();
    let client = open_session().await;
    let tasks = ["works", "fails", "panics"].map(|title| NewTask::titled(title).max_attempts(1));
    let ids = client.create_tasks(tasks.into()).await.unwrap();

    let worker = client.worker([]).until_empty().run(async |task| {
        tracing::info!("in the handler");
        match task.title() {
            "works" => Ok(()),
            "fails" => Err(Failure::fatal("broken")),
            _ => panic!("on purpose"),
        }
    });
    worker.instrument(tracing::info_span!("service")).await.unwrap();

    for (id, outcome) in ids.iter().zip(["task completed", "broken", "panicked: on purpose"]) {
        for text in ["in the handler", outcome] {
            let line = log.wait_for_line(text).await;
            assert!(line.contains("service") && line.contains(id.id()), "{line}");
        }
    }
}

#[tokio::test]
async fn step_has_a_span_under_a_task_that_names_its_parent() {
    let mut log = Log::open();
    let handler = async |task: Arc<agentcoord::Task>| match task.parent_id() {
        None => task
            .subtasks("split", [NewTask::titled("child").tag(WORKFLOW)])
            .await
            .map(drop),
        Some(_) => {
            task.step("fetch", async || {
                tracing::info!("in the step");
                Ok::<_, Failure>(())
            })
            .await
        }
    };
    let test = start_workflow("parent", handler).await;

    let line = log.wait_for_line("in the step").await;
    assert!(
        line.contains("fetch") && line.contains(&test.task().await.unwrap().task.key),
        "{line}"
    );
}

#[tokio::test]
async fn ordinary_calls_compile_and_work() -> agentcoord::Result<()> {
    let client = open_session().await;

    let created = client.create_task(format!("Task {}", 1)).await?;
    let task = client.claim_task_by_id(created.id()).await?;
    assert_eq!(task.payload::<Option<u8>>()?, None);
    let mismatch = || -> agentcoord::Result<u8> { Ok(task.payload()?) };
    assert!(mismatch().unwrap_err().to_string().contains("expected u8"));
    assert_eq!(format!("{}", Failure::retry("broken")), "broken");

    let outer = client.lock_file(Path::new("src/")).await?;
    let path = PathBuf::from("src/a.rs");
    let inner = outer.lock_file(&path).await?;
    let other = task.lock_file(path.with_file_name("../b.rs")).await?;
    assert_eq!(
        [&outer, &inner, &other].map(|lock| lock.paths()[0].to_string()),
        ["src/", "src/a.rs", "b.rs"]
    );

    // These wouldn't compile if the conversions were any more general.
    let tag = String::from("none");
    assert!(client.claim_task(tag.as_ref()).await?.is_none());
    assert!(client.lock_files::<&str>([]).await.is_err());
    let not_send = |mutex: &Mutex<u8>| -> Result<u8, Failure> { Ok(*mutex.lock().map_err(Failure::retry)?) };
    assert_eq!(not_send(&Mutex::new(1)), Ok(1));
    Ok(())
}

#[cfg(unix)]
#[tokio::test]
async fn non_utf8_path_is_refused() {
    use std::os::unix::ffi::OsStrExt;

    let path = Path::new(std::ffi::OsStr::from_bytes(b"caf\xe9.rs"));
    let refused = open_session().await.lock_file(path).await.unwrap_err();
    assert!(refused.to_string().contains("valid UTF-8"), "{refused}");
}
