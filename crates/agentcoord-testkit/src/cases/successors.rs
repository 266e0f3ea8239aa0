//! Successors: the processes that read an inbox while its agent is gone.

use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::board::{InheritInboxes, OpenThread, Posted, ReadInbox};
use agentcoord_core::history::PruneHistory;

use crate::actor::{Scene, TestClient, registration, strings};

const REVIEWER: &str = "agent:reviewer";

async fn inherit(reader: &TestClient, up_to: u64) -> Vec<String> {
    let request = InheritInboxes {
        reader: format!("agent:{}", reader.name()),
        inboxes: strings(&[REVIEWER]),
        up_to,
    };
    reader.run(request).await.expect("accepted").inboxes
}

async fn send_message(scene: &Scene, recipient: &str) -> Posted {
    let thread = OpenThread {
        to: strings(&[recipient]),
        ..OpenThread::new("a review", Some("please review".to_owned()))
    };
    scene.human("ann").await.run(thread).await.expect("accepted")
}

async fn count_unread(scene: &Scene) -> usize {
    scene.store().board().unread(REVIEWER, 10).await.expect("readable")
}

/// Checks that the first process to ask keeps an inbox until it's gone too.
pub async fn an_inbox_has_one_successor_at_a_time(scene: Scene) {
    let first = scene.agent("reviewer").await;
    let second = scene.agent("reviewer").await;
    let third = scene.agent("reviewer").await;
    assert!(inherit(&third, 0).await.is_empty());

    let before = scene.csn().await;
    first.deregister().await;
    assert!(
        scene
            .wakeups(before)
            .await
            .contains(&"inbox/agent:reviewer-3".to_owned())
    );
    assert_eq!(inherit(&third, 0).await, [REVIEWER]);
    assert!(inherit(&second, 0).await.is_empty());

    third.deregister().await;
    assert!(inherit(&third, 0).await.is_empty());
    assert_eq!(inherit(&second, 0).await, [REVIEWER, "agent:reviewer-3"]);
}

/// Checks that a numbered name isn't enough, and that a conversation neither has a successor nor is one.
pub async fn only_processes_with_the_same_configured_name_are_successors(scene: Scene) {
    let shell = |name, key: &str| Register {
        key: key.to_owned(),
        kind: SessionKind::Shell,
        ..registration(name)
    };

    for (first, second) in [
        (registration("reviewer"), registration("reviewer-2")),
        (shell("claude", "one"), shell("claude", "two")),
        (shell("codex", "one"), registration("codex")),
        (registration("ada"), shell("ada", "")),
    ] {
        let first = scene.agent_as(first).await;
        let second = scene.agent_as(second).await;
        assert_eq!(second.name(), format!("{}-2", first.name()));
        first.deregister().await;

        assert_eq!(send_message(&scene, first.name()).await.away.len(), 1);
        assert!(inherit(&second, 0).await.is_empty(), "{}", second.name());
    }
}

/// Checks that a read receipt can't swallow messages, whenever the inbox changes hands.
pub async fn a_successor_marks_only_what_it_was_given(scene: Scene) {
    let first = scene.agent("reviewer").await;
    let second = scene.agent("reviewer").await;
    let mark_all = async || second.run(ReadInbox { up_to: 1_000 }).await.expect("accepted").up_to;
    send_message(&scene, "reviewer").await;
    first.deregister().await;

    let last = mark_all().await;
    assert_eq!(count_unread(&scene).await, 1);

    inherit(&second, last).await;
    scene.agent("reviewer").await;
    send_message(&scene, "reviewer").await;
    assert_eq!(count_unread(&scene).await, 2);
    mark_all().await;
    assert_eq!(count_unread(&scene).await, 1);
    assert!(inherit(&second, last).await.is_empty());
}

/// Checks that pruning neither makes the configured name unknown nor strands a numbered name's messages.
pub async fn a_pruned_name_still_reaches_its_successor(scene: Scene) {
    let first = scene.agent("reviewer").await;
    let second = scene.agent("reviewer").await;
    let third = scene.agent("reviewer").await;
    send_message(&scene, "reviewer-2").await;
    first.deregister().await;
    second.deregister().await;

    let prune = PruneHistory { older_than: 0, keep: 0 };
    assert_eq!(scene.system().await.run(prune).await.expect("accepted").agents, 1);

    assert!(send_message(&scene, "reviewer").await.away.is_empty());
    assert_eq!(inherit(&third, 0).await, [REVIEWER, "agent:reviewer-2"]);
    assert_eq!(count_unread(&scene).await, 1);

    // If no process is running during the prune, the next one returns under the name that was kept, and has both inboxes.
    third.deregister().await;
    scene.system().await.run(prune).await.expect("accepted");
    let fourth = scene.agent("reviewer").await;
    assert_eq!(fourth.name(), "reviewer-2");
    assert_eq!(inherit(&fourth, 0).await, [REVIEWER]);
}
