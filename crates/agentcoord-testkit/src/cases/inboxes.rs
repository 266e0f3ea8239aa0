//! Inboxes: which readers a message reaches, and what counts as read.

use agentcoord_core::Error;
use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::board::{Inbox, OpenThread, PostMessage, ReadInbox, ThreadStatus, UpdateThread};
use agentcoord_core::limits;
use agentcoord_core::store::Backend;

use crate::actor::{Player, Scene, registration, strings};
use crate::refused;

/// Builds a new thread with recipients.
fn letter(to: &[&str], text: &str) -> OpenThread {
    OpenThread {
        to: strings(to),
        ..OpenThread::new("a letter", Some(text.to_owned()))
    }
}

async fn inbox(scene: &Scene, reader: &str) -> Inbox {
    scene
        .store()
        .board()
        .inbox(reader, None, usize::MAX)
        .await
        .expect("readable")
}

/// Returns the text of a reader's unread messages.
async fn waiting(scene: &Scene, reader: &str) -> Vec<String> {
    inbox(scene, reader)
        .await
        .items
        .into_iter()
        .map(|mail| mail.message.content)
        .collect()
}

async fn read(player: &Player, up_to: u64) -> u64 {
    player.ask(ReadInbox { up_to }).await.expect("accepted").up_to
}

async fn with_role(scene: &Scene, name: &str, role: &str) -> Player {
    scene
        .agent_as(Register {
            role: role.to_owned(),
            ..registration(name)
        })
        .await
}

/// Checks that a message reaches its recipients' inboxes, along with its thread, and nobody else's.
pub async fn an_addressed_message_arrives_in_the_inbox(scene: Scene) {
    let (ada, _bob) = (scene.agent("ada").await, scene.agent("bob").await);
    scene.agent("cyd").await;
    let posted = ada.ask(letter(&["bob", "agent:bob"], "hello")).await.expect("accepted");
    assert!(posted.away.is_empty());
    let mail = inbox(&scene, "agent:bob").await.items;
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
        assert!(waiting(&scene, other).await.is_empty(), "{other}");
    }
    assert_eq!(
        scene.store().board().unread("agent:bob", 10).await.expect("readable"),
        1
    );
}

/// Checks that a message to a role reaches every agent with that role. If an agent has the same name as the role, the
/// agent takes precedence.
pub async fn a_role_reaches_all_its_agents(scene: Scene) {
    let ada = scene.agent("ada").await;
    with_role(&scene, "bob", "reviewer").await;
    with_role(&scene, "cyd", "reviewer").await;
    ada.ask(letter(&["reviewer"], "look")).await.expect("accepted");
    for reader in ["agent:bob", "agent:cyd"] {
        assert_eq!(waiting(&scene, reader).await, ["look"], "{reader}");
    }
    let namesake = with_role(&scene, "reviewer", "writer").await;
    ada.ask(letter(&["reviewer"], "you")).await.expect("accepted");
    ada.ask(letter(&["role:reviewer"], "all")).await.expect("accepted");
    assert_eq!(waiting(&scene, &format!("agent:{}", namesake.name())).await, ["you"]);
    assert_eq!(waiting(&scene, "agent:bob").await, ["look", "all"]);
}

/// Checks that a mention in the text addresses a known agent or role. Any other word after an @ is plain text.
pub async fn a_mention_addresses_the_named_agent(scene: Scene) {
    let ada = scene.agent("ada").await;
    scene.agent("bob").await;
    let text = "@bob: see @types/node and @Override, or mail x@bob.org";
    let posted = ada
        .ask(OpenThread::new("a question", Some(text.to_owned())))
        .await
        .expect("accepted");
    assert_eq!(waiting(&scene, "agent:bob").await, [text]);
    ada.ask(PostMessage::new(&posted.thread, "nobody goes by @nobody"))
        .await
        .expect("accepted");
}

/// Checks that a person has an inbox without being registered, and reads it by name.
pub async fn a_person_has_an_inbox(scene: Scene) {
    let (ada, eve) = (scene.agent("ada").await, scene.human("eve").await);
    let posted = ada.ask(letter(&["human:eve"], "may I?")).await.expect("accepted");
    assert!(posted.away.is_empty());
    let page = inbox(&scene, "human:eve").await;
    assert_eq!(page.items[0].message.content, "may I?");
    read(&eve, page.up_to).await;
    assert!(waiting(&scene, "human:eve").await.is_empty());
    eve.ask(PostMessage::new(&posted.thread, "yes"))
        .await
        .expect("accepted");
    assert_eq!(waiting(&scene, "agent:ada").await, ["yes"]);
}

/// Checks that the last message to a person in an open thread counts as a question until a person replies.
pub async fn a_question_waits_for_the_answer_of_a_person(scene: Scene) {
    let (ada, bob, eve) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.human("eve").await,
    );
    let questions = async || {
        let found = scene.store().questions().await.expect("readable");
        found.into_iter().map(|mail| mail.message.content).collect::<Vec<_>>()
    };
    let first = ada
        .ask(letter(&["human:eve", "bob"], "may I?"))
        .await
        .expect("accepted")
        .thread;
    let second = bob
        .ask(letter(&["human:eve"], "and I?"))
        .await
        .expect("accepted")
        .thread;
    bob.ask(PostMessage::new(&first, "please")).await.expect("accepted");
    assert_eq!(questions().await, ["and I?", "please"]);
    eve.ask(PostMessage::new(&first, "yes")).await.expect("accepted");
    assert_eq!(questions().await, ["and I?"]);
    bob.ask(UpdateThread::to(&second, ThreadStatus::Resolved))
        .await
        .expect("accepted");
    assert!(questions().await.is_empty());
}

/// Checks that a message to an unknown name or role is refused, and nothing is posted.
pub async fn an_unknown_addressee_is_refused_and_nothing_is_written(scene: Scene) {
    let ada = scene.agent("ada").await;
    let thread = ada
        .ask(OpenThread::new("a question", None))
        .await
        .expect("accepted")
        .thread;
    let before = scene.csn().await;
    for nobody in ["bob", "agent:bob", "role:ada", "agent:Engineers", "x:y"] {
        refused!(ada.ask(letter(&["ada", nobody], "hello")).await, Error::NotFound { id, .. } if id == nobody);
        let reply = PostMessage {
            to: strings(&[nobody]),
            ..PostMessage::new(&thread, "hello")
        };
        refused!(ada.ask(reply).await, Error::NotFound { id, .. } if id == nobody);
    }
    assert_eq!(scene.csn().await, before);
}

/// Checks that a message to an agent that has left is kept, and that the sender is warned. The next agent with that
/// name receives it.
pub async fn a_message_to_an_absent_agent_is_reported_and_kept(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    bob.leave().await;
    let posted = ada.ask(letter(&["bob"], "hello")).await.expect("accepted");
    assert_eq!(posted.away, ["agent:bob"]);
    let back = scene.agent("bob").await;
    assert_eq!(back.name(), "bob");
    assert_eq!(waiting(&scene, "agent:bob").await, ["hello"]);
    let again = ada
        .ask(PostMessage::new(&posted.thread, "still there?"))
        .await
        .expect("accepted");
    assert!(again.away.is_empty());
    scene.pass(limits::SESSION_TTL / 2).await;
    ada.beat().await;
    scene.pass(limits::SESSION_TTL / 2 + 1).await;
    let late = ada
        .ask(PostMessage::new(&posted.thread, "hello?"))
        .await
        .expect("accepted");
    assert_eq!(late.away, ["agent:bob"]);
}

/// Checks that a reply reaches the thread's author, its recipients and everyone who has posted in it, but no other
/// agent.
pub async fn replies_reach_the_participants(scene: Scene) {
    let (ada, bob, cyd) = (
        scene.agent("ada").await,
        scene.agent("bob").await,
        scene.agent("cyd").await,
    );
    scene.agent("dan").await;
    let thread = ada.ask(letter(&["bob"], "one")).await.expect("accepted").thread;
    bob.ask(PostMessage::new(&thread, "two")).await.expect("accepted");
    cyd.ask(PostMessage::new(&thread, "three")).await.expect("accepted");
    ada.ask(PostMessage::new(&thread, "four")).await.expect("accepted");
    assert_eq!(waiting(&scene, "agent:ada").await, ["two", "three"]);
    assert_eq!(waiting(&scene, "agent:bob").await, ["one", "three", "four"]);
    assert_eq!(waiting(&scene, "agent:cyd").await, ["four"]);
    assert!(waiting(&scene, "agent:dan").await.is_empty());
}

/// Checks that authors don't receive their own messages, even when writing to themselves or their own role.
pub async fn authors_do_not_receive_their_own_messages(scene: Scene) {
    let ada = with_role(&scene, "ada", "reviewer").await;
    with_role(&scene, "bob", "reviewer").await;
    let thread = ada
        .ask(letter(&["role:reviewer", "ada"], "one"))
        .await
        .expect("accepted")
        .thread;
    for _ in 0..5 {
        ada.ask(PostMessage::new(&thread, "more")).await.expect("accepted");
    }
    assert!(waiting(&scene, "agent:ada").await.is_empty());
    assert_eq!(waiting(&scene, "agent:bob").await.len(), 6);
    let board = scene.store().board();
    assert_eq!(
        board.unread("agent:ada", 2).await.expect("readable"),
        0,
        "even when they fill the page"
    );
}

/// Checks that reading an inbox without marking it as read changes nothing.
pub async fn peeking_consumes_nothing(scene: Scene) {
    let (ada, _bob) = (scene.agent("ada").await, scene.agent("bob").await);
    ada.ask(letter(&["bob"], "hello")).await.expect("accepted");
    let before = scene.csn().await;
    let first = inbox(&scene, "agent:bob").await;
    assert_eq!(inbox(&scene, "agent:bob").await, first);
    assert_eq!(scene.csn().await, before);
}

/// Checks that marking a page as read leaves later messages unread. The marker never moves backward or past the last
/// message.
pub async fn reading_advances_only_over_what_was_delivered(scene: Scene) {
    let (ada, bob) = (scene.agent("ada").await, scene.agent("bob").await);
    let thread = ada.ask(letter(&["bob"], "one")).await.expect("accepted").thread;
    let page = inbox(&scene, "agent:bob").await;
    ada.ask(PostMessage::new(&thread, "two")).await.expect("accepted");
    assert_eq!(read(&bob, page.up_to).await, page.up_to);
    assert_eq!(waiting(&scene, "agent:bob").await, ["two"]);
    let before = scene.csn().await;
    assert_eq!(read(&bob, 0).await, page.up_to);
    assert_eq!(scene.csn().await, before);
    let all = read(&bob, u64::from(u32::MAX)).await;
    ada.ask(PostMessage::new(&thread, "three")).await.expect("accepted");
    assert_eq!(waiting(&scene, "agent:bob").await, ["three"], "the marker was at {all}");
    refused!(
        scene.system().await.ask(ReadInbox { up_to: 1 }).await,
        Error::Refused {
            policy: "no_session",
            ..
        }
    );
}

/// Checks that paging shows every message once, in board order, whichever of its addresses matched.
pub async fn an_inbox_is_read_in_pages(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = with_role(&scene, "bob", "reviewer").await;
    for number in 0..12 {
        let to: &[&str] = match number % 3 {
            0 => &["bob"],
            1 => &["role:reviewer"],
            _ => &["bob", "role:reviewer"],
        };
        ada.ask(letter(to, &number.to_string())).await.expect("accepted");
    }
    let mut seen = Vec::new();
    loop {
        let page = scene
            .store()
            .board()
            .inbox("agent:bob", None, 5)
            .await
            .expect("readable");
        seen.extend(page.items.iter().map(|mail| mail.message.content.clone()));
        read(&bob, page.up_to).await;
        if !page.more {
            break;
        }
    }
    assert_eq!(seen, (0..12).map(|number| number.to_string()).collect::<Vec<_>>());
}

/// Checks that a new agent doesn't receive messages sent to its role before it registered, but a returning agent does.
pub async fn a_new_agent_begins_with_an_empty_inbox(scene: Scene) {
    let ada = scene.agent("ada").await;
    let shell = |name: &str| Register {
        role: "reviewer".to_owned(),
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        resume: true,
        ..registration(name)
    };
    let bob = scene.agent_as(shell("bob")).await;
    bob.leave().await;
    let cyd = scene.agent_as(shell("cyd")).await;
    ada.ask(letter(&["role:reviewer"], "hello")).await.expect("accepted");
    cyd.leave().await;
    for name in ["bob", "cyd", "dan"] {
        scene.agent_as(shell(name)).await;
    }
    assert_eq!(waiting(&scene, "agent:bob").await, ["hello"]);
    assert_eq!(waiting(&scene, "agent:cyd").await, ["hello"]);
    assert!(waiting(&scene, "agent:dan").await.is_empty());
}

/// Checks that a thread's audience is limited in size, but that a message's recipients get it even when the audience is
/// full.
pub async fn an_audience_is_bounded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let thread = ada
        .ask(OpenThread::new("a crowd", Some("hello".to_owned())))
        .await
        .expect("accepted")
        .thread;
    for number in 0..limits::AUDIENCE {
        let to = vec![format!("human:{number}")];
        ada.ask(PostMessage {
            to,
            ..PostMessage::new(&thread, "come")
        })
        .await
        .expect("accepted");
    }
    ada.ask(PostMessage::new(&thread, "welcome")).await.expect("accepted");
    // The thread's author counts toward the limit.
    let last = limits::AUDIENCE - 1;
    assert_eq!(waiting(&scene, &format!("human:{last}")).await, ["come"]);
    assert_eq!(
        waiting(&scene, &format!("human:{}", last - 1))
            .await
            .last()
            .map(String::as_str),
        Some("welcome")
    );
}

/// Checks that a post wakes both the readers waiting on their inbox and those following the thread.
pub async fn a_post_wakes_its_addressees_and_the_followers_of_its_thread(scene: Scene) {
    let ada = scene.agent("ada").await;
    with_role(&scene, "bob", "reviewer").await;
    let before = scene.csn().await;
    let thread = ada
        .ask(letter(&["role:reviewer", "bob", "human:eve"], "hello"))
        .await
        .expect("accepted")
        .thread;
    let woken = scene.wakes(before).await;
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
