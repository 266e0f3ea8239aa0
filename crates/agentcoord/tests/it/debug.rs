//! The `Debug` output of every public type is short, and has no secrets in it.

use std::any::type_name_of_val;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::path::Path;
use std::time::Duration;

use agentcoord::NewTask;
use agentcoord::approval::approver::{Approvers, KeyList, Roll};
use agentcoord::backend::Config;
use agentcoord::internal::Asked;
use agentcoord::internal::Purge;
use agentcoord::testing::TempWorkspace;
use agentcoord_testkit::redis_server::RedisServer;
use walkdir::{DirEntry, WalkDir};

use crate::support::start_workflow;
use crate::support::test_env::TestEnv;

const PASSWORD: &str = "hunter2-correct-horse";
const MAX_BYTES: usize = 1_000;

/// The types that only hold what their caller gave them or asked for, and never see the configuration.
const PLAIN_DATA: &str = "Advisory Anchor ApprovalOutcome BackendChange BackendChoice Ballot Chunk ChunkKind \
    Decision Definition Description Doubt Entry Failure FailureCause Fate LeftBehind Letter Missing OnEarlierProcesses OutcomeKind \
    ProcessLifetime Purged RedisNow Report Routes Spelling Standing StreamItem Caller EarlierCalls Listing Method Retry \
    SavedOutcome Scheduler Switched TaskOutcome TaskSelection Upgraded WorkerSummary WorkflowError Workspace";

/// The parts of `src/` that only the CLI and the Python package use.
const INTERNAL: [&str; 5] = [
    "backend/outage.rs",
    "backend/state_file.rs",
    "monitoring",
    "session/expired.rs",
    "settings",
];

/// Lists the structs and enums that the crate defines and exports. A lint rejects `pub` on any others.
fn list_public_types() -> Vec<String> {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let is_public = |entry: &DirEntry| !INTERNAL.iter().any(|part| entry.path() == src.join(part));

    let mut names = Vec::new();
    for entry in WalkDir::new(&src).into_iter().filter_entry(is_public) {
        let entry = entry.unwrap();
        if entry.file_type().is_dir() {
            continue;
        }
        for line in std::fs::read_to_string(entry.path()).unwrap().lines() {
            if let Some(rest) = line.strip_prefix("pub struct ").or(line.strip_prefix("pub enum ")) {
                names.push(rest.chars().take_while(char::is_ascii_alphanumeric).collect());
            }
        }
    }
    names
}

#[derive(Default)]
struct Checked(BTreeSet<&'static str>);

impl Checked {
    fn check(&mut self, value: &impl Debug) {
        let path = type_name_of_val(value).split('<').next().unwrap();
        let text = format!("{value:?}");
        assert!(!text.contains(PASSWORD) && text.len() <= MAX_BYTES, "{path}: {text}");
        self.0.extend(path.rsplit("::").next());
    }
}

#[tokio::test]
async fn debug_is_short_and_hides_the_password() {
    let server = RedisServer::start();
    server.command(&[
        "ACL",
        "SETUSER",
        "app",
        "on",
        &format!(">{PASSWORD}"),
        "~*",
        "&*",
        "+@all",
    ]);
    let url = server.url().replace("://", &format!("://app:{PASSWORD}@"));
    let env = TestEnv::with_redis_at(&url).patient();
    let client = env.session("agent").await.unwrap();
    let connection = client.connection();

    let large = NewTask::titled("Work").payload("x".repeat(100_000)).unwrap();
    let id = client.create_task(large).await.unwrap();
    let task = client.claim_task([]).await.unwrap().unwrap();
    let semaphore = client.semaphore("model", 2);
    let limiter = client.limiter("model", Duration::from_secs(60)).requests(10);
    let keys = KeyList::Read("keys".into(), vec![b'#'; 10_000]);
    let opened = connection.opened().await.unwrap();
    let purge = Purge::of(Config {
        namespace: Some(connection.namespace().to_owned()),
        ..env.config()
    })
    .unwrap();

    let mut checked = Checked::default();
    macro_rules! check {
        ($($value:expr),+ $(,)?) => { $(checked.check(&$value);)+ };
    }
    check!(
        env.session("agent"),
        client,
        *connection,
        env.config(),
        TempWorkspace::new().unwrap()
    );
    check!(
        client.store().await.unwrap(),
        *opened,
        opened.serving,
        connection.condition().await.unwrap().unwrap()
    );
    check!(agentcoord::session::ReopeningClient::new(client.clone()));
    check!(purge, purge.extent().await.unwrap());
    check!(client.lock_file("a"), client.lock_file("a").await.unwrap());
    check!(limiter, limiter.take(1), limiter.take(1).await.unwrap());
    check!(client.schedule("digest", "@daily", "Write the digest"));
    check!(semaphore, semaphore.acquire(), semaphore.acquire().await.unwrap());
    check!(task, client.claim_task([]), client.worker([]));
    check!(
        client.send_to_task("id", "hello"),
        client.send_or_start(NewTask::titled("Chat").key("chat"), "hello"),
        task.receive::<String>("turn"),
        task.ask::<String>("review", "Check the draft")
            .payload("x".repeat(100_000)),
        agentcoord::testing::TestDriver::new(client.clone())
    );
    let handler = async |_| Ok::<_, agentcoord::Failure>(());
    check!(start_workflow("Work", handler).await);
    check!(client.wait_task(&id), client.wait_tasks(vec![&id; 1_000]));
    check!(
        client.watch_task(id.as_ref()).await.unwrap(),
        client.stream(id.as_ref(), None).await.unwrap(),
        agentcoord::task::StreamReader::new(client.connection().clone(), &task.detail().task),
        task.open_call(
            agentcoord::workflow::Method::Step,
            "draft",
            agentcoord::internal::WorkflowCaller::default()
        )
        .unwrap(),
        task.step("plan", async || anyhow::Ok(())),
        task.approval("publish", "Publish the draft"),
        task.subtasks("reviews", [NewTask::titled("Review")])
    );
    check!(
        client.post_thread("News", "Hello"),
        client.reply("1234", "Hello"),
        client.mailbox(),
        connection.events(None)
    );
    check!(
        client.request_approval("deploy", "Ship it"),
        client.approval("1234"),
        Asked::known_as("1234")
    );
    check!(
        keys,
        Roll::default(),
        Approvers {
            allowed_signers: keys.clone(),
            revoked_keys: None
        }
    );

    for broken in [format!("{url}/not-a-number"), url.replace("redis:", "reddis:")] {
        let env = TestEnv::with_redis_at(&broken);
        check!(env.config(), env.session("agent").await.unwrap_err());
    }

    let mut unchecked = list_public_types();
    assert!(unchecked.iter().any(|name| name == "CoordinationClient"));
    unchecked.retain(|name| !checked.0.contains(name.as_str()));
    unchecked.retain(|name| !PLAIN_DATA.split_whitespace().any(|plain| plain == name));
    assert!(
        unchecked.is_empty(),
        "check these types, or list them as plain data: {unchecked:?}"
    );
}
