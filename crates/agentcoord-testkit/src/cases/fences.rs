//! Writes that are fenced by a lock, and which paths a token protects.

use agentcoord_core::Error;
use agentcoord_core::approval::RequestApproval;
use agentcoord_core::audit::AppendAudit;
use agentcoord_core::board::{OpenThread, PostMessage};
use agentcoord_core::error::Noun;
use agentcoord_core::ids::Token;
use agentcoord_core::lock::RevokeLock;
use agentcoord_core::task::{CreateTasks, NewTask, ReleaseTask};

use crate::actor::{Scene, TestClient, expect_granted, expect_queued, lock_path};
use crate::assert_err;

fn audit_entry() -> AppendAudit {
    AppendAudit::new("{}".to_owned())
}

async fn assert_stale_fence(client: &TestClient, fence: Token) {
    let result = client.run_fenced(fence, audit_entry()).await;
    assert_err!(result, Error::Stale { noun: Noun::Lock, id, .. } if id == fence.to_string());
}

/// Checks that tasks, threads, approvals and audit entries can be written under a lock only while it's held.
pub async fn a_write_under_a_lost_lock_is_refused(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let held = ada.hold_for(&["a"], 1_000).await.token;

    ada.run_fenced(held, CreateTasks::new(vec![NewTask::titled("under the lock")]))
        .await
        .expect("the lock is held");
    let claim = ada.claim().await;
    let thread = ada
        .run_fenced(held, OpenThread::new("news", None))
        .await
        .expect("the lock is held")
        .thread;
    ada.run_fenced(held, audit_entry()).await.expect("the lock is held");

    scene.advance(1_000).await;
    bob.hold(&["a"]).await;
    let before = scene.csn().await;

    assert_stale_fence(&ada, held).await;
    let post = PostMessage::new(thread, "late");
    assert_err!(ada.run_fenced(held, post).await, Error::Stale { noun: Noun::Lock, .. });
    let request = RequestApproval::new("deploy", "late").seal();
    assert_err!(
        ada.run_fenced(held, request).await,
        Error::Stale { noun: Noun::Lock, .. }
    );
    let release = ReleaseTask {
        key: claim.key.clone(),
        token: claim.token,
    };
    assert_err!(
        ada.run_fenced(held, release.clone()).await,
        Error::Stale { noun: Noun::Lock, .. }
    );

    assert_eq!(scene.csn().await, before, "nothing was written");
    ada.run(release).await.expect("an unfenced write still works");
}

/// Checks that a fence is stale once its lock is released or revoked, or its session ends. A token is also stale if its
/// lock has only been offered or was never granted.
pub async fn a_fence_ends_with_its_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.human("eve").await;
    assert_stale_fence(&ada, Token(7)).await;

    let released = ada.hold(&["a"]).await.token;
    ada.release(released).await.expect("held");
    assert_stale_fence(&ada, released).await;

    let revoked = ada.hold(&["a"]).await.token;
    let revoke = RevokeLock {
        path: lock_path("a"),
        number: None,
        reason: String::new(),
        audit: "{}".to_owned(),
    };
    eve.run(revoke).await.expect("people are allowed to do this");
    assert_stale_fence(&ada, revoked).await;

    let left = ada.hold(&["a"]).await.token;
    let ticket = expect_queued(bob.lock(&["a"]).await);
    ada.deregister().await;
    assert_stale_fence(&bob, left).await;
    assert_stale_fence(&bob, Token(left.0 + 1)).await;

    let confirmed = expect_granted(bob.confirm_lock(&ticket).await).token;
    bob.run_fenced(confirmed, audit_entry())
        .await
        .expect("the lock is held");

    scene.expire_sessions().await;
    assert_stale_fence(&eve, confirmed).await;
}

/// Checks that a fence is valid in any session, so that a command can write under the lock of the process that started
/// it.
pub async fn fence_is_valid_in_any_session(scene: Scene) {
    let ada = scene.agent("ada").await;
    let child = scene.child_session(&ada).await;
    let held = child.hold(&["a"]).await.token;

    ada.run_fenced(held, audit_entry()).await.expect("the lock is held");

    child.deregister().await;
    assert_stale_fence(&ada, held).await;
}

/// Checks that a repeated request returns its original response even after its lock is gone.
pub async fn fenced_retry_outlives_its_lock(scene: Scene) {
    let ada = scene.agent("ada").await;
    let held = ada.hold(&["a"]).await.token;
    let mut op = ada.op(audit_entry());
    op.fence = Some(held);

    let first = ada.send(&op).await.expect("the lock is held");

    ada.release(held).await.expect("held");
    assert_eq!(ada.send(&op).await.expect("answered before"), first);
}

/// Checks that a subtree lock protects every file in the subtree, but a lock inside a subtree doesn't protect the
/// subtree itself.
pub async fn subtree_lock_covers_its_files(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.agent("eve").await;
    let tree = ada.hold(&["src/"]).await.token;
    expect_queued(bob.lock(&["src/deep/a"]).await);

    for path in ["src/deep/a", "src/deep/", "src/", "src"] {
        assert!(scene.is_current(path, tree).await, "{path}");
    }
    assert!(!scene.is_current("srcs/a", tree).await);

    let around = async |path: &str| {
        let around = scene.store().locks().around(&lock_path(path)).await.expect("readable");
        around
            .into_iter()
            .map(|(path, state)| (path.to_string(), state.holders.len(), state.waiters.len()))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        around("src/deep/a").await,
        [("src/".to_owned(), 1, 0), ("src/deep/a".to_owned(), 0, 1)]
    );
    assert_eq!(around("src/other").await, [("src/".to_owned(), 1, 0)]);
    assert_eq!(around("docs/").await, []);

    let inside = eve.hold(&["docs/a"]).await.token;
    assert_eq!(around("docs/").await, [("docs/a".to_owned(), 1, 0)]);
    assert!(!scene.is_current("docs/", inside).await);
}
