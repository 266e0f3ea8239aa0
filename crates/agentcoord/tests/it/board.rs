//! Inboxes and threads as streams, on both backends.

use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord_testkit::fault_proxy::FaultProxy;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use futures_util::StreamExt;

use crate::support::test_env::TestEnv;
use crate::support::without_timers;

async fn open_sessions(env: &TestEnv) -> (CoordinationClient, CoordinationClient) {
    (env.session("ada").await.unwrap(), env.session("bob").await.unwrap())
}

#[tokio::test]
async fn mailbox_marks_a_message_read_when_the_next_is_requested() {
    for env in [TestEnv::sqlite(), TestEnv::redis()] {
        let (ada, bob) = open_sessions(&env).await;
        for number in 0..40 {
            ada.post_thread("hello", format!("{number}")).to("@bob").await.unwrap();
        }

        let mut mailbox = bob.mailbox();
        for number in 0..40 {
            assert_eq!(mailbox.next().await.unwrap().message.content, number.to_string());
        }
        drop(mailbox);

        let page = bob.inbox(10).await.unwrap();
        assert_eq!(
            page.items.len(),
            1,
            "the last message stays unread until the next is requested"
        );

        bob.mark_read(&page).await.unwrap();
        assert!(bob.inbox(10).await.unwrap().items.is_empty());

        ada.close().await.unwrap();
        bob.close().await.unwrap();
    }
}

#[tokio::test]
async fn message_wakes_its_recipient_by_name_or_role() {
    for env in [TestEnv::sqlite(), TestEnv::redis()] {
        let (ada, bob) = open_sessions(&env).await;
        for to in ["@bob", "role:Engineer"] {
            let mut mailbox = bob.mailbox();
            // Once the first message is marked read, the second call has subscribed and is waiting.
            let waiting = tokio::spawn(async move {
                let first = mailbox.next().await.unwrap().message.content;
                (first, mailbox.next().await.unwrap().message.content)
            });

            ada.post_thread("one", "first").to(to).await.unwrap();
            let unread = async || bob.store().await.unwrap().board().unread("agent:bob", 9).await.unwrap();
            wait::until_async("the messages to be marked as read", async || unread().await == 0).await;

            ada.post_thread("two", "second").to(to).await.unwrap();
            let received = without_timers(waiting).await.unwrap();
            assert_eq!(received, ("first".to_owned(), "second".to_owned()));

            bob.mark_read(&bob.inbox(9).await.unwrap()).await.unwrap();
        }

        ada.close().await.unwrap();
        bob.close().await.unwrap();
    }
}

#[tokio::test]
async fn mailbox_is_a_stream() {
    let env = TestEnv::sqlite();
    let (ada, bob) = open_sessions(&env).await;
    for text in ["one", "two", "three"] {
        ada.post_thread("count", text).to("@bob").await.unwrap();
    }

    let texts: Vec<String> = bob
        .mailbox()
        .take(3)
        .map(|mail| mail.unwrap().message.content)
        .collect()
        .await;
    assert_eq!(texts, ["one", "two", "three"]);

    ada.close().await.unwrap();
    bob.close().await.unwrap();
}

#[tokio::test]
async fn dropped_wait_loses_no_message() {
    let env = TestEnv::sqlite();
    let (ada, bob) = open_sessions(&env).await;
    let mut mailbox = bob.mailbox();

    for number in 0..20 {
        let short = Duration::from_micros(50 * number);
        drop(tokio::time::timeout(short, mailbox.next()).await);
        // The dropped wait doesn't block other calls.
        assert!(bob.claim_task([]).await.unwrap().is_none());
    }

    ada.post_thread("hello", "still there").to("@bob").await.unwrap();
    assert_eq!(mailbox.next().await.unwrap().message.content, "still there");

    ada.close().await.unwrap();
    bob.close().await.unwrap();
}

/// Open questions are read in one batch, however many threads they're in.
#[tokio::test]
async fn many_questions_take_as_many_round_trips_as_one() {
    let server = RedisServer::start();
    let proxy = FaultProxy::start(server.port());
    let env = TestEnv::with_redis_at(&server.url()).patient();
    let agent = env.session("agent").await.unwrap();

    // A session's heartbeats would be counted too. A one-shot connection sends nothing in the background.
    let mut config = env.config();
    config.redis_url = Some(proxy.url());
    let reader = Connection::open(config, ProcessLifetime::OneShot).await.unwrap();
    let store = reader.store().await.unwrap();
    proxy.answer_in_rounds();

    let mut costs = Vec::new();
    for count in [1, 20] {
        for _ in 0..count {
            agent.post_thread("a question", "may I?").to("human:eve").await.unwrap();
        }

        store.questions().await.unwrap();
        let before = proxy.round_trips();
        let found = store.questions().await.unwrap().len();
        costs.push((found, proxy.round_trips() - before));
    }

    assert_eq!(costs, [(1, costs[0].1), (21, costs[0].1)]);
}
