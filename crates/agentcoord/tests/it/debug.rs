//! The `Debug` output of every public type is short, and has no secrets in it.

use std::any::type_name_of_val;
use std::collections::BTreeSet;
use std::fmt::Debug;

use agentcoord::approver::{KeyList, Roll};
use agentcoord::purge::Purge;
use agentcoord::{Approvers, Asked, Config, NewTask, TempWorkspace};
use agentcoord_testkit::redis_server::RedisServer;

use crate::test_env::TestEnv;

const PASSWORD: &str = "hunter2-correct-horse";
const MAX_BYTES: usize = 1_000;

/// The types that only hold what their caller gave them or asked for, and never see the configuration.
const PLAIN_DATA: &str = "Anchor BackendChoice Ballot Decision Disposition Doubt Durability Entry Failure Liveness Live \
    Missing NewTask Note Noun OutcomeKind ProcessLifetime Purged RedisNow Report Risk Running Sight Spelling Standing \
    StreamItem Style Switched TaskOutcome Worked WorkerSummary Workspace";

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
    let env = TestEnv::with_redis_at(&url);
    let client = env.session("agent").await.unwrap();
    let connection = client.connection();

    let large = NewTask::titled("Work").payload("x".repeat(100_000)).unwrap();
    let id = client.create_task(large).await.unwrap();
    let task = client.claim_task([]).await.unwrap().unwrap();
    let semaphore = client.semaphore("model", 2);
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
    check!(purge, purge.extent().await.unwrap());
    check!(client.lock_file("a"), client.lock_file("a").await.unwrap());
    check!(semaphore, semaphore.acquire(), semaphore.acquire().await.unwrap());
    check!(
        task,
        client.claim_task([]),
        task.complete_and_claim((), []),
        client.worker([])
    );
    check!(client.wait_task(&id), client.wait_tasks(vec![&id; 1_000]));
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

    let public = include_str!("../../../../compat/lists/rust.txt").lines();
    let unchecked: Vec<&str> = public
        .filter(|line| line.starts_with("struct agentcoord::") || line.starts_with("enum agentcoord::"))
        .filter_map(|line| line.rsplit("::").next())
        .filter(|name| !checked.0.contains(name) && !PLAIN_DATA.split_whitespace().any(|plain| plain == *name))
        .collect();
    assert!(
        unchecked.is_empty(),
        "check these types, or list them as plain data: {unchecked:?}"
    );
}
