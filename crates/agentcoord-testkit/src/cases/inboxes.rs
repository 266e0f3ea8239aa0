//! Inboxes: which readers a message reaches, and what counts as read.

use agentcoord_core::Error;
use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::board::{Inbox, OpenThread, PostMessage, ReadInbox, ThreadStatus, UpdateThread};
use agentcoord_core::limits;

use crate::actor::{Scene, TestClient, assert_refused, registration, strings};
use crate::assert_err;

/// Builds a new thread with recipients.
fn message_to(to: &[&str], text: &str) -> OpenThread {
    OpenThread {
        to: strings(to),
        ..OpenThread::new("a letter", Some(text.to_owned()))
    }
}

async fn read_inbox(scene: &Scene, reader: &str) -> Inbox {
    let board = scene.store().board();
    board.inbox(reader, None, usize::MAX).await.expect("readable")
}

/// Returns the text of a reader's unread messages.
async fn unread_texts(scene: &Scene, reader: &str) -> Vec<String> {
    let page = read_inbox(scene, reader).await;
    page.items.into_iter().map(|mail| mail.message.content).collect()
}

async fn mark_read(client: &TestClient, up_to: u64) -> u64 {
    client.run(ReadInbox { up_to }).await.expect("accepted").up_to
}

async fn agent_with_role(scene: &Scene, name: &str, role: &str) -> TestClient {
    let request = Register {
        role: role.to_owned(),
        ..registration(name)
    };
    scene.agent_as(request).await
}

/// Checks that a message reaches its recipients' inboxes, along with its thread, and nobody else's.
pub async fn an_addressed_message_arrives_in_the_inbox(scene: Scene) {
    let ada = scene.agent("ada").await;
    let _bob = scene.agent("bob").await;
    scene.agent("cyd").await;

    let posted = ada
        .run(message_to(&["bob", "agent:bob"], "hello"))
        .await
        .expect("accepted");
    assert!(posted.away.is_empty());

    let mail = read_inbox(&scene, "agent:bob").await.items;
    assert_eq!(mail.len(), 1);
    assert_eq!(
        (mail[0].thread.key.as_str(), mail[0].thread.title.as_str()),
        (posted.thread.as_str(), "a letter")
    );
    let message = &mail[0].message;
    assert_eq!(
        (message.number, message.author.as_str(), message.content.as_str()),
        (1, "agent:ada", "hello")
    );
    assert_eq!(message.to, ["agent:bob"]);

    for other in ["agent:ada", "agent:cyd", "human:bob"] {
        assert!(unread_texts(&scene, other).await.is_empty(), "{other}");
    }
    assert_eq!(
        scene.store().board().unread("agent:bob", 10).await.expect("readable"),
        1
    );
}

/// Checks that a message to a role reaches every agent with that role. If an agent has the same name as the role, the
/// agent takes precedence.
pub async fn message_reaches_a_whole_role(scene: Scene) {
    let ada = scene.agent("ada").await;
    agent_with_role(&scene, "bob", "reviewer").await;
    agent_with_role(&scene, "cyd", "reviewer").await;

    ada.run(message_to(&["reviewer"], "look")).await.expect("accepted");
    for reader in ["agent:bob", "agent:cyd"] {
        assert_eq!(unread_texts(&scene, reader).await, ["look"], "{reader}");
    }

    let namesake = agent_with_role(&scene, "reviewer", "writer").await;
    ada.run(message_to(&["reviewer"], "you")).await.expect("accepted");
    ada.run(message_to(&["role:reviewer"], "all")).await.expect("accepted");
    assert_eq!(
        unread_texts(&scene, &format!("agent:{}", namesake.name())).await,
        ["you"]
    );
    assert_eq!(unread_texts(&scene, "agent:bob").await, ["look", "all"]);
}

/// Checks that a mention in the text addresses a known agent or role. Any other word after an @ is plain text.
pub async fn a_mention_addresses_the_named_agent(scene: Scene) {
    let ada = scene.agent("ada").await;
    scene.agent("bob").await;

    let text = "@bob: see @types/node and @Override, or mail x@bob.org";
    let posted = ada
        .run(OpenThread::new("a question", Some(text.to_owned())))
        .await
        .expect("accepted");
    assert_eq!(unread_texts(&scene, "agent:bob").await, [text]);

    ada.run(PostMessage::new(&posted.thread, "nobody goes by @nobody"))
        .await
        .expect("accepted");
}

/// Checks that a person has an inbox without being registered, and reads it by name.
pub async fn a_person_has_an_inbox(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;

    let posted = ada.run(message_to(&["human:eve"], "may I?")).await.expect("accepted");
    assert!(posted.away.is_empty());

    let page = read_inbox(&scene, "human:eve").await;
    assert_eq!(page.items[0].message.content, "may I?");
    mark_read(&eve, page.up_to).await;
    assert!(unread_texts(&scene, "human:eve").await.is_empty());

    eve.run(PostMessage::new(&posted.thread, "yes"))
        .await
        .expect("accepted");
    assert_eq!(unread_texts(&scene, "agent:ada").await, ["yes"]);
}

/// Checks that the last message to a person in an open thread counts as a question until a person replies.
pub async fn question_is_open_until_a_person_replies(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.human("eve").await;
    let questions = async || {
        let found = scene.store().questions().await.expect("readable");
        found.into_iter().map(|mail| mail.message.content).collect::<Vec<_>>()
    };

    let question = message_to(&["human:eve", "bob"], "may I?");
    let first = ada.run(question).await.expect("accepted").thread;
    let question = message_to(&["human:eve"], "and I?");
    let second = bob.run(question).await.expect("accepted").thread;

    bob.run(PostMessage::new(&first, "please")).await.expect("accepted");
    assert_eq!(questions().await, ["and I?", "please"]);

    eve.run(PostMessage::new(&first, "yes")).await.expect("accepted");
    assert_eq!(questions().await, ["and I?"]);

    bob.run(UpdateThread::to(&second, ThreadStatus::Resolved))
        .await
        .expect("accepted");
    assert!(questions().await.is_empty());
}

/// Checks that a message to an unknown name or role is refused, and nothing is posted.
pub async fn unknown_recipient_is_refused(scene: Scene) {
    let ada = scene.agent("ada").await;
    let thread = ada
        .run(OpenThread::new("a question", None))
        .await
        .expect("accepted")
        .thread;
    let before = scene.csn().await;

    for unknown in ["bob", "agent:bob", "role:ada", "agent:Engineers", "x:y"] {
        assert_err!(ada.run(message_to(&["ada", unknown], "hello")).await, Error::NotFound { id, .. } if id == unknown);
        let reply = PostMessage {
            to: strings(&[unknown]),
            ..PostMessage::new(&thread, "hello")
        };
        assert_err!(ada.run(reply).await, Error::NotFound { id, .. } if id == unknown);
    }

    assert_eq!(scene.csn().await, before);
}

/// Checks that a message to an agent that has left is kept, and that the sender is warned. The next agent with that
/// name receives it.
pub async fn a_message_to_an_absent_agent_is_reported_and_kept(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    bob.deregister().await;

    let posted = ada.run(message_to(&["bob"], "hello")).await.expect("accepted");
    assert_eq!(posted.away, ["agent:bob"]);

    let returned = scene.agent("bob").await;
    assert_eq!(returned.name(), "bob");
    assert_eq!(unread_texts(&scene, "agent:bob").await, ["hello"]);
    let again = ada
        .run(PostMessage::new(&posted.thread, "still there?"))
        .await
        .expect("accepted");
    assert!(again.away.is_empty());

    scene.advance(limits::SESSION_TTL / 2).await;
    ada.heartbeat().await;
    scene.advance(limits::SESSION_TTL / 2 + 1).await;
    let late = ada
        .run(PostMessage::new(&posted.thread, "hello?"))
        .await
        .expect("accepted");
    assert_eq!(late.away, ["agent:bob"]);
}

/// Checks that a reply reaches the thread's author, its recipients and everyone who has posted in it, but no other
/// agent.
pub async fn replies_reach_the_participants(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let cyd = scene.agent("cyd").await;
    scene.agent("dan").await;

    let thread = ada.run(message_to(&["bob"], "one")).await.expect("accepted").thread;
    bob.run(PostMessage::new(&thread, "two")).await.expect("accepted");
    cyd.run(PostMessage::new(&thread, "three")).await.expect("accepted");
    ada.run(PostMessage::new(&thread, "four")).await.expect("accepted");

    assert_eq!(unread_texts(&scene, "agent:ada").await, ["two", "three"]);
    assert_eq!(unread_texts(&scene, "agent:bob").await, ["one", "three", "four"]);
    assert_eq!(unread_texts(&scene, "agent:cyd").await, ["four"]);
    assert!(unread_texts(&scene, "agent:dan").await.is_empty());
}

/// Checks that authors don't receive their own messages, even when writing to themselves or their own role.
pub async fn authors_do_not_receive_their_own_messages(scene: Scene) {
    let ada = agent_with_role(&scene, "ada", "reviewer").await;
    agent_with_role(&scene, "bob", "reviewer").await;
    let thread = ada
        .run(message_to(&["role:reviewer", "ada"], "one"))
        .await
        .expect("accepted")
        .thread;

    for _ in 0..5 {
        ada.run(PostMessage::new(&thread, "more")).await.expect("accepted");
    }

    assert!(unread_texts(&scene, "agent:ada").await.is_empty());
    assert_eq!(unread_texts(&scene, "agent:bob").await.len(), 6);
    let board = scene.store().board();
    assert_eq!(
        board.unread("agent:ada", 2).await.expect("readable"),
        0,
        "even when they fill the page"
    );
}

/// Checks that reading an inbox without marking it as read changes nothing.
pub async fn peeking_consumes_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let _bob = scene.agent("bob").await;
    ada.run(message_to(&["bob"], "hello")).await.expect("accepted");

    let before = scene.csn().await;
    let first = read_inbox(&scene, "agent:bob").await;
    assert_eq!(read_inbox(&scene, "agent:bob").await, first);
    assert_eq!(scene.csn().await, before);
}

/// Checks that marking a page as read leaves later messages unread. The marker never moves backward or past the last
/// message.
pub async fn read_marker_covers_only_delivered_messages(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let thread = ada.run(message_to(&["bob"], "one")).await.expect("accepted").thread;
    let page = read_inbox(&scene, "agent:bob").await;

    ada.run(PostMessage::new(&thread, "two")).await.expect("accepted");
    assert_eq!(mark_read(&bob, page.up_to).await, page.up_to);
    assert_eq!(unread_texts(&scene, "agent:bob").await, ["two"]);

    let before = scene.csn().await;
    assert_eq!(mark_read(&bob, 0).await, page.up_to);
    assert_eq!(scene.csn().await, before);

    let all = mark_read(&bob, u64::from(u32::MAX)).await;
    ada.run(PostMessage::new(&thread, "three")).await.expect("accepted");
    assert_eq!(
        unread_texts(&scene, "agent:bob").await,
        ["three"],
        "the marker was at {all}"
    );

    assert_refused(scene.system().await.run(ReadInbox { up_to: 1 }).await, "no_session");
}

/// Checks that paging shows every message once, in board order, whichever of its addresses matched.
pub async fn an_inbox_is_read_in_pages(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = agent_with_role(&scene, "bob", "reviewer").await;
    for number in 0..12 {
        let to: &[&str] = match number % 3 {
            0 => &["bob"],
            1 => &["role:reviewer"],
            _ => &["bob", "role:reviewer"],
        };
        ada.run(message_to(to, &number.to_string())).await.expect("accepted");
    }

    let mut seen = Vec::new();
    loop {
        let board = scene.store().board();
        let page = board.inbox("agent:bob", None, 5).await.expect("readable");
        seen.extend(page.items.iter().map(|mail| mail.message.content.clone()));
        mark_read(&bob, page.up_to).await;
        if !page.more {
            break;
        }
    }

    assert_eq!(seen, (0..12).map(|number| number.to_string()).collect::<Vec<_>>());
}

/// Checks that a new agent doesn't receive messages sent to its role before it registered, but a returning agent does.
pub async fn new_agent_starts_with_an_empty_inbox(scene: Scene) {
    let ada = scene.agent("ada").await;
    let shell = |name: &str| Register {
        role: "reviewer".to_owned(),
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        resume: true,
        ..registration(name)
    };

    let bob = scene.agent_as(shell("bob")).await;
    bob.deregister().await;
    let cyd = scene.agent_as(shell("cyd")).await;

    ada.run(message_to(&["role:reviewer"], "hello"))
        .await
        .expect("accepted");
    cyd.deregister().await;

    for name in ["bob", "cyd", "dan"] {
        scene.agent_as(shell(name)).await;
    }

    assert_eq!(unread_texts(&scene, "agent:bob").await, ["hello"]);
    assert_eq!(unread_texts(&scene, "agent:cyd").await, ["hello"]);
    assert!(unread_texts(&scene, "agent:dan").await.is_empty());
}

/// Checks that a thread's audience is limited in size, but that a message's recipients get it even when the audience is
/// full.
pub async fn an_audience_is_bounded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let thread = ada
        .run(OpenThread::new("a crowd", Some("hello".to_owned())))
        .await
        .expect("accepted")
        .thread;

    for number in 0..limits::AUDIENCE {
        let to = vec![format!("human:{number}")];
        let request = PostMessage {
            to,
            ..PostMessage::new(&thread, "come")
        };
        ada.run(request).await.expect("accepted");
    }

    ada.run(PostMessage::new(&thread, "welcome")).await.expect("accepted");

    // The thread's author counts toward the limit.
    let last = limits::AUDIENCE - 1;
    assert_eq!(unread_texts(&scene, &format!("human:{last}")).await, ["come"]);
    let last_member = unread_texts(&scene, &format!("human:{}", last - 1)).await;
    assert_eq!(last_member.last().map(String::as_str), Some("welcome"));
}

/// Checks that a post wakes both the readers waiting on their inbox and those following the thread.
pub async fn post_wakes_recipients_and_followers(scene: Scene) {
    let ada = scene.agent("ada").await;
    agent_with_role(&scene, "bob", "reviewer").await;

    let before = scene.csn().await;
    let thread = ada
        .run(message_to(&["role:reviewer", "bob", "human:eve"], "hello"))
        .await
        .expect("accepted")
        .thread;

    let woken = scene.wakeups(before).await;
    for topic in [
        "inbox/role:reviewer",
        "inbox/agent:bob",
        "inbox/human:eve",
        &format!("thread/{thread}"),
    ] {
        assert!(woken.iter().any(|w| w == topic), "{topic} in {woken:?}");
    }
    assert_eq!(woken.len(), 4);
}
