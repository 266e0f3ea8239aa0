//! Messages follow a service through its deploys, whatever its processes end up being called.

use agentcoord::CoordinationClient;
use agentcoord::core::history::PruneHistory;
use agentcoord::core::op::Actor;
use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use crate::support::test_env::TestEnv;
use crate::support::without_timers;

async fn take_messages(client: &CoordinationClient, limit: usize) -> Vec<String> {
    let page = client.inbox(limit).await.unwrap();
    assert!(page.items.len() <= limit);
    client.mark_read(&page).await.unwrap();
    page.items.into_iter().map(|mail| mail.message.content).collect()
}

#[tokio::test]
async fn every_message_is_read_once_while_replicas_come_and_go() {
    for (seed, env) in [(1, TestEnv::sqlite()), (2, TestEnv::shared())] {
        let mut random = Random::new(seed);
        let planner = env.session("planner").await.unwrap();
        let mut replicas = vec![env.session("reviewer").await.unwrap()];
        let mut sent = Vec::new();
        let mut received = Vec::new();

        for step in 1..=size::pick(200, 1_000) {
            let chosen = random.below(replicas.len());
            match random.below(12) {
                0..2 if replicas.len() < 4 => replicas.push(env.session("reviewer").await.unwrap()),
                2..4 if replicas.len() > 1 => replicas.remove(chosen).close().await.unwrap(),
                4 => {
                    let prune = PruneHistory { older_than: 0, keep: 0 };
                    planner.connection().run(&Actor::System, prune).await.unwrap();
                }
                5..9 => received.extend(take_messages(&replicas[chosen], 1 + random.below(3)).await),
                _ => {
                    let to = if random.one_in(3) {
                        replicas[chosen].name()
                    } else {
                        "reviewer"
                    };
                    let text = format!("{step:04}");
                    let posted = planner.post_thread("Review", &text).to(to).await.unwrap();
                    assert!(posted.away.is_empty());
                    sent.push(text);
                }
            }

            // Check along the way, because a stranded message would still arrive once its name is reused.
            if step % 20 == 0 {
                for replica in &replicas {
                    received.extend(take_messages(replica, usize::MAX).await);
                }
                received.sort();
                assert_eq!(received, sent);
            }
        }
    }
}

#[tokio::test]
async fn conversation_continues_through_deploys() {
    let env = TestEnv::shared();
    let planner = env.session("planner").await.unwrap();
    let mut reviewer = env.session("reviewer").await.unwrap();
    let thread = planner
        .post_thread("Review", "question")
        .to("reviewer")
        .await
        .unwrap()
        .thread;

    for name in ["reviewer-2", "reviewer", "reviewer-2", "reviewer"] {
        planner.post_thread("News", "to all").to("role:Engineer").await.unwrap();
        let replacement = env.session("reviewer").await.unwrap();
        assert_eq!(replacement.name(), name);
        reviewer.close().await.unwrap();
        reviewer = replacement;

        assert_eq!(take_messages(&reviewer, 10).await, ["question", "to all"]);
        reviewer.reply(&thread, "answer").await.unwrap();
        planner.reply(&thread, "question").await.unwrap();
    }
}

#[tokio::test]
async fn waiting_successor_is_woken_for_old_and_new_messages() {
    for env in [TestEnv::sqlite(), TestEnv::shared()] {
        let planner = env.session("planner").await.unwrap();
        let old = env.session("reviewer").await.unwrap();
        let new = env.session("reviewer").await.unwrap();
        planner.post_thread("Review", "unread").to("reviewer").await.unwrap();
        let mut mailbox = new.mailbox();

        let (mail, closed) = without_timers(async { tokio::join!(mailbox.next(), old.close()) }).await;
        closed.unwrap();
        assert_eq!(mail.unwrap().message.content, "unread");

        let post = planner.post_thread("Review", "new").to("reviewer").into_future();
        let (mail, posted) = without_timers(async { tokio::join!(mailbox.next(), post) }).await;
        posted.unwrap();
        assert_eq!(mail.unwrap().message.content, "new");
    }
}

#[tokio::test]
async fn mailbox_leaves_its_backlog_to_an_agent_that_returns() {
    let env = TestEnv::sqlite();
    let planner = env.session("planner").await.unwrap();
    let old = env.session("reviewer").await.unwrap();
    let successor = env.session("reviewer").await.unwrap();
    old.close().await.unwrap();
    for (text, to) in [("first", "reviewer"), ("second", "reviewer"), ("own", "reviewer-2")] {
        planner.post_thread("Review", text).to(to).await.unwrap();
    }

    let mut mailbox = successor.mailbox();
    assert_eq!(mailbox.next().await.unwrap().message.content, "first");
    let returned = env.session("reviewer").await.unwrap();
    assert_eq!(mailbox.next().await.unwrap().message.content, "own");
    assert_eq!(take_messages(&returned, 10).await, ["second"]);
}
