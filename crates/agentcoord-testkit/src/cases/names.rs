//! Generated names: each belongs to one conversation, and so does the mail that's sent to it.

use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::board::{OpenThread, PostMessage, ThreadStatus, UpdateThread};
use agentcoord_core::history::PruneHistory;
use agentcoord_core::limits;

use crate::actor::{Scene, TestClient, registration, strings};

fn conversation(name: &str, key: &str) -> Register {
    Register {
        key: key.to_owned(),
        kind: SessionKind::Shell,
        resume: true,
        ttl: limits::SHELL_SESSION_TTL,
        ..registration(name)
    }
}

/// Starts or resumes a conversation whose generated name is "wren".
async fn wren(scene: &Scene, key: &str) -> TestClient {
    scene
        .agent_as(Register {
            is_generated: true,
            ..conversation("wren", key)
        })
        .await
}

async fn send_message(scene: &Scene, recipient: &TestClient) -> String {
    let thread = OpenThread {
        to: strings(&[recipient.name()]),
        ..OpenThread::new("an order", Some("discard your changes".to_owned()))
    };
    scene.human("ann").await.run(thread).await.expect("accepted").thread
}

async fn count_unread(scene: &Scene, reader: &TestClient) -> usize {
    let address = format!("agent:{}", reader.name());
    scene.store().board().unread(&address, 10).await.expect("readable")
}

/// Returns how many agents were pruned.
async fn leave_and_prune(scene: &Scene, agent: &TestClient) -> u64 {
    agent.deregister().await;
    scene.advance(1_000).await;

    let prune = PruneHistory {
        older_than: 0,
        keep: 1_000,
    };
    scene.system().await.run(prune).await.expect("accepted").agents
}

/// Checks that a later conversation gets a number, and that the earlier one finds its mail when it resumes.
pub async fn generated_name_stays_with_its_conversation(scene: Scene) {
    let first = wren(&scene, "one").await;
    send_message(&scene, &first).await;
    first.deregister().await;

    let second = wren(&scene, "two").await;
    assert_eq!(second.name(), "wren-2");
    assert_eq!(count_unread(&scene, &second).await, 0);

    let resumed = wren(&scene, "one").await;
    assert_eq!((resumed.name(), resumed.agent()), ("wren", first.agent()));
    assert_eq!(count_unread(&scene, &resumed).await, 1);
}

/// Checks that pruning an agent frees its generated name, unless it has messages to come back to.
pub async fn generated_name_is_reused_only_without_its_mail(scene: Scene) {
    assert_eq!(leave_and_prune(&scene, &wren(&scene, "one").await).await, 1);

    let second = wren(&scene, "two").await;
    assert_eq!(second.name(), "wren");
    let thread = send_message(&scene, &second).await;
    assert_eq!(leave_and_prune(&scene, &second).await, 0);

    let third = wren(&scene, "three").await;
    assert_eq!(third.name(), "wren-2");
    let resumed = wren(&scene, "two").await;
    assert_eq!((resumed.name(), count_unread(&scene, &resumed).await), ("wren", 1));
    assert_eq!(leave_and_prune(&scene, &resumed).await, 0);

    let resolve = UpdateThread::to(thread, ThreadStatus::Resolved);
    scene.human("ann").await.run(resolve).await.expect("accepted");
    assert_eq!(leave_and_prune(&scene, &third).await, 2);
    assert_eq!(wren(&scene, "four").await.name(), "wren");
}

/// Checks that the answer to a pruned agent's question doesn't reach the next conversation with its name.
pub async fn reply_skips_a_later_holder_of_a_generated_name(scene: Scene) {
    let question = || OpenThread::new("a question", Some("may I delete it?".to_owned()));
    let person = scene.human("ann").await;

    let first = wren(&scene, "one").await;
    let old_thread = first.run(question()).await.expect("accepted").thread;
    leave_and_prune(&scene, &first).await;

    let second = wren(&scene, "two").await;
    assert_eq!(second.name(), "wren");
    let own_thread = second.run(question()).await.expect("accepted").thread;

    for (thread, unread) in [(&old_thread, 0), (&old_thread, 0), (&own_thread, 1)] {
        person.run(PostMessage::new(thread, "yes")).await.expect("accepted");
        assert_eq!(count_unread(&scene, &second).await, unread);
    }
}

/// Checks that a conversation is one agent, whether it asks for its configured name or the numbered one it was given.
pub async fn numbered_name_finds_the_same_agent(scene: Scene) {
    wren(&scene, "one").await;
    let second = wren(&scene, "two").await;

    let continued = scene.agent_as(conversation("wren-2", "two")).await;
    assert_eq!(continued.session(), second.session());

    second.deregister().await;
    let restarted = scene.agent_as(conversation("wren-2", "two")).await;
    assert_eq!(restarted.agent(), second.agent());
    assert_eq!(wren(&scene, "two").await.session(), restarted.session());
}

/// Checks that a process gets its former name back, whether or not the backend remembers it, unless it's in use.
pub async fn returning_process_keeps_its_name(scene: Scene) {
    let returning = |name: &str| Register {
        former_name: Some(name.to_owned()),
        ..registration("worker")
    };

    for name in ["worker-3", "worker", "worker-3", "worker"] {
        let agent = scene.agent_as(returning(name)).await;
        assert_eq!(agent.name(), name);
        agent.deregister().await;
    }

    scene.agent_as(returning("worker")).await;
    assert_eq!(scene.agent_as(returning("worker")).await.name(), "worker-3");
}
