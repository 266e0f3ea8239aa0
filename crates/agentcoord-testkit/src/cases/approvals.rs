//! Approvals: people decide, once, on exactly the content they saw.

use agentcoord_core::Error;
use agentcoord_core::approval::{ApprovalStatus, CancelApproval, CastVote, RequestApproval, Verdict};
use agentcoord_core::ids::Id;
use agentcoord_core::limits;

use crate::actor::{Scene, assert_invalid, assert_refused, consume_request, id_prefix, strings, vote};
use crate::assert_err;

fn deployment() -> RequestApproval {
    RequestApproval::new("deployment", "deploy version 7")
}

/// Checks that repeating a request with the same key returns the same approval, and that reusing the key for a
/// different action is refused.
pub async fn repeated_key_returns_the_same_approval(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keyed = || RequestApproval {
        key: Some("release 7".to_owned()),
        ..deployment()
    };
    let first = ada.run(keyed().seal()).await.expect("accepted");
    assert!(!first.duplicate);

    scene.human("eve").await.approve(&first.key).await.expect("pending");
    let again = ada.run(keyed().seal()).await.expect("accepted");
    assert_eq!(
        (again.key.as_str(), again.duplicate, again.status),
        (first.key.as_str(), true, ApprovalStatus::Approved)
    );

    let other = RequestApproval {
        description: "deploy version 8".to_owned(),
        ..keyed()
    };
    assert_refused(ada.run(other.seal()).await, "key_reused");
}

/// Checks that only people can vote. Agents can't, whatever their name, and neither can AgentCoord itself.
pub async fn agents_never_vote(scene: Scene) {
    let ada = scene.agent("ada").await;
    let approval = ada.request(deployment()).await;
    let before = scene.csn().await;

    for client in [&ada, &scene.agent("eve").await, &scene.system().await] {
        assert_refused(client.approve(&approval).await, "humans_only");
    }

    let found = scene
        .store()
        .approvals()
        .find(&id_prefix(&approval))
        .await
        .expect("there");
    assert!(found.record.votes.is_empty());
    assert!(scene.events(before).await.iter().all(|e| e.verb != "approval/vote"));
}

/// Checks that people cannot vote on their own requests.
pub async fn requester_does_not_vote(scene: Scene) {
    let grace = scene.human("grace").await;
    let eve = scene.human("eve").await;
    let approval = grace.request(deployment()).await;

    assert_refused(grace.approve(&approval).await, "own_request");
    assert_refused(grace.reject(&approval).await, "own_request");

    for spelling in ["Grace", "GRACE"] {
        let also_grace = scene.human(spelling).await;
        assert_refused(also_grace.approve(&approval).await, "own_request");
    }

    for spelling in ["human:grace", " grace", "gra\u{200b}ce", "Human:grace"] {
        assert_invalid(scene.human(spelling).await.approve(&approval).await, "by");
    }

    assert_eq!(
        eve.approve(&approval).await.expect("another person").status,
        ApprovalStatus::Approved
    );
}

/// Checks that a second vote by the same person is refused, whatever the verdict.
pub async fn one_vote_per_person(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let request = RequestApproval {
        quorum: 2,
        rejections: 2,
        ..deployment()
    };
    let approval = ada.request(request).await;

    assert_eq!(
        eve.approve(&approval).await.expect("pending").status,
        ApprovalStatus::Pending
    );

    assert_refused(eve.approve(&approval).await, "already_voted");
    assert_refused(scene.human("eve").await.reject(&approval).await, "already_voted");
    assert_refused(scene.human("Eve").await.approve(&approval).await, "already_voted");

    let decided = scene.human("trent").await.approve(&approval).await.expect("pending");
    assert_eq!(decided.status, ApprovalStatus::Approved);
}

/// Checks that a decision is final: no later vote, cancellation or expiry changes it.
pub async fn a_decided_approval_stays_decided(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let trent = scene.human("trent").await;
    let request = RequestApproval {
        expires_in: 1_000,
        ..deployment()
    };
    let approval = ada.request(request).await;

    let before = scene.csn().await;
    eve.approve(&approval).await.expect("pending");
    let key = approval.clone();
    assert_eq!(scene.wakeups(before).await, [format!("approval/{key}")]);

    assert_err!(trent.reject(&approval).await, Error::WrongState { actual, .. } if actual == "approved");
    assert_err!(
        ada.run(CancelApproval { approval: key }).await,
        Error::WrongState { .. }
    );

    scene.advance(1_000).await;
    scene.settle().await;
    let found = scene
        .store()
        .approvals()
        .find(&id_prefix(&approval))
        .await
        .expect("there");
    assert_eq!((found.status, found.votes.len()), (ApprovalStatus::Approved, 1));
    assert_eq!(found.deciding_vote().map(|v| v.by.as_str()), Some("human:eve"));
}

/// Checks that an approval is consumed only once, however often its verdict is requested.
pub async fn approval_is_consumed_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let approval = ada.request(deployment()).await;

    let early = ada.consume(&approval).await;
    assert_eq!((early.status, early.consumed), (ApprovalStatus::Pending, false));

    scene.human("eve").await.approve(&approval).await.expect("pending");
    assert!(ada.consume(&approval).await.consumed);

    let again = ada.consume(&approval).await;
    assert_eq!((again.status, again.consumed), (ApprovalStatus::Approved, false));

    let found = scene
        .store()
        .approvals()
        .find(&id_prefix(&approval))
        .await
        .expect("there");
    assert!(found.consumed_at.is_some());
}

/// Checks that the verdict goes only to the agent that requested the approval, in any session, and to clients that name
/// its key.
pub async fn only_the_requester_consumes_a_verdict(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let eve = scene.human("eve").await;
    let keyed = RequestApproval {
        key: Some("release 7".to_owned()),
        ..deployment()
    };
    let approval = ada.request(keyed).await;

    let outsiders = [&bob, &eve, &scene.human("ada").await, &scene.system().await];
    for outsider in outsiders {
        for key in [None, Some("release 8")] {
            let result = outsider.run(consume_request(&approval, key)).await;
            assert_refused(result, "not_requester");
        }
    }

    eve.approve(&approval).await.expect("pending");
    assert_refused(bob.run(consume_request(&approval, None)).await, "not_requester");

    let taken = bob
        .run(consume_request(&approval, Some("release 7")))
        .await
        .expect("bob knows the key");
    assert!(taken.consumed);
    assert_eq!((taken.votes.len(), taken.requested_by.as_str()), (1, "agent:ada"));

    let approval = ada.request(deployment()).await;
    eve.approve(&approval).await.expect("pending");
    ada.deregister().await;
    assert!(
        scene.agent("ada").await.consume(&approval).await.consumed,
        "ada again, in another session"
    );
}

/// Checks that an approval that requires signatures refuses unsigned votes. The backend doesn't verify the signature.
pub async fn approval_can_require_signatures(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let request = RequestApproval {
        signed: true,
        ..deployment()
    };
    let approval = ada.request(request).await;

    assert_refused(eve.approve(&approval).await, "unsigned");

    let found = scene
        .store()
        .approvals()
        .find(&id_prefix(&approval))
        .await
        .expect("there");
    let signature = Some("armor".to_owned());
    let digest = Some(found.record.digest);
    let without_digest = CastVote {
        signature: signature.clone(),
        ..vote(&approval, Verdict::Approve)
    };
    assert_invalid(eve.run(without_digest).await, "digest");

    let request = CastVote {
        signature,
        digest,
        ..vote(&approval, Verdict::Approve)
    };
    eve.run(request).await.expect("signed");
    assert_eq!(
        ada.consume(&approval).await.votes[0].signature.as_deref(),
        Some("armor")
    );
}

/// Checks that a rejected approval is never consumed.
pub async fn a_rejected_approval_is_never_consumed(scene: Scene) {
    let ada = scene.agent("ada").await;
    let approval = ada.request(deployment()).await;
    scene.human("eve").await.reject(&approval).await.expect("pending");

    let consumed = ada.consume(&approval).await;
    assert_eq!((consumed.status, consumed.consumed), (ApprovalStatus::Rejected, false));
}

/// Checks that an approval that isn't decided in time expires instead of being rejected.
pub async fn expiry_is_not_rejection(scene: Scene) {
    let ada = scene.agent("ada").await;
    let request = RequestApproval {
        expires_in: 10_000,
        ..deployment()
    };
    let approval = ada.request(request).await;

    scene.advance(9_999).await;
    assert_eq!(ada.consume(&approval).await.status, ApprovalStatus::Pending);

    let before = scene.csn().await;
    scene.advance(1).await;
    assert_eq!(ada.consume(&approval).await.status, ApprovalStatus::Expired);
    assert_eq!(scene.wakeups(before).await, [format!("approval/{approval}")]);

    let late_vote = scene.human("eve").await.approve(&approval).await;
    assert_err!(late_vote, Error::WrongState { actual, .. } if actual == "expired");
    let found = scene
        .store()
        .approvals()
        .find(&id_prefix(&approval))
        .await
        .expect("there");
    assert!(found.deciding_vote().is_none() && found.votes.is_empty());
}

/// Checks that a caller with a wrong wall clock can't expire an approval or its idempotency key.
pub async fn clock_jump_does_not_expire_approvals(scene: Scene) {
    const FOUR_YEARS_MS: i64 = 4 * 365 * 86_400_000;
    let ada = scene.agent("ada").await;
    let body = RequestApproval {
        expires_in: 10_000,
        key: Some("release 7".to_owned()),
        ..deployment()
    };
    let approval = ada.request(body.clone()).await;

    scene.set_wall_by(FOUR_YEARS_MS).await;
    scene.settle().await;
    assert_eq!(ada.consume(&approval).await.status, ApprovalStatus::Pending);

    let again = RequestApproval {
        id: Id::random(),
        ..body
    };
    assert_eq!(ada.request(again).await, approval, "the key still refers to it");

    scene.set_wall_by(-FOUR_YEARS_MS).await;
    scene.advance(10_000).await;
    assert_eq!(ada.consume(&approval).await.status, ApprovalStatus::Expired);
}

/// Checks that an approval past its deadline can't be voted on or consumed, even when many items are due at once.
pub async fn late_vote_is_refused_despite_an_expiry_backlog(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut approvals = Vec::new();
    for _ in 0..4 * limits::REAP_PER_STEP {
        let request = RequestApproval {
            expires_in: 1_000,
            ..deployment()
        };
        approvals.push(ada.request(request).await);
    }

    scene.advance(1_000).await;

    // Items that are due at the same time are processed in key order.
    let last = approvals.iter().max().expect("there are some");
    let late_vote = scene.human("eve").await.approve(last).await;
    assert_err!(late_vote, Error::WrongState { actual, .. } if actual == "expired");
    let late_cancel = ada.run(CancelApproval { approval: last.clone() }).await;
    assert_err!(late_cancel, Error::WrongState { actual, .. } if actual == "expired");
    assert_eq!(ada.consume(last).await.status, ApprovalStatus::Expired);

    scene.settle().await;
    let store = scene.store().approvals();
    let expired = store.list(Some(ApprovalStatus::Expired)).await.expect("readable");
    assert_eq!(expired.len(), approvals.len());
}

/// Checks that an approval stays pending until either side reaches its quorum.
pub async fn a_quorum_decides(scene: Scene) {
    let ada = scene.agent("ada").await;
    let request = RequestApproval {
        quorum: 3,
        rejections: 2,
        ..deployment()
    };
    let approval = ada.request(request).await;

    let mut last = ApprovalStatus::Pending;
    for (name, approves) in [("a", true), ("b", false), ("c", true), ("d", false)] {
        assert_eq!(last, ApprovalStatus::Pending);
        let person = scene.human(name).await;
        let cast = if approves {
            person.approve(&approval).await
        } else {
            person.reject(&approval).await
        };
        last = cast.expect("pending").status;
    }

    assert_eq!(last, ApprovalStatus::Rejected);
}

/// Checks that an approval with a list of eligible voters refuses all others.
pub async fn only_eligible_people_vote(scene: Scene) {
    let ada = scene.agent("ada").await;
    let request = RequestApproval {
        eligible: strings(&["grace"]),
        ..deployment()
    };
    let approval = ada.request(request).await;

    assert_refused(scene.human("eve").await.approve(&approval).await, "not_eligible");

    let grace = scene.human("Grace").await;
    grace
        .approve(&approval)
        .await
        .expect("voter names are case-insensitive");
}

/// Checks that a vote is refused if it's for content that differs from the approval's.
pub async fn a_vote_is_bound_to_the_content(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let request = RequestApproval {
        diff: Some("+ a line".to_owned()),
        ..deployment()
    };
    let approval = ada.request(request).await;

    let shown = scene
        .store()
        .approvals()
        .show(&id_prefix(&approval))
        .await
        .expect("there");
    assert_eq!(shown.diff.as_deref(), Some("+ a line"));
    let other = deployment().seal().digest;
    assert_eq!(
        shown.digest(),
        shown.approval.digest,
        "the stored content matches the request"
    );

    let stricter = RequestApproval {
        quorum: 2,
        diff: shown.diff.clone(),
        ..deployment()
    };
    assert_ne!(
        stricter.seal().digest,
        shown.approval.digest,
        "the content includes the eligible voters"
    );
    assert_ne!(other, shown.approval.digest);

    let wrong = CastVote {
        digest: Some(other),
        ..vote(&approval, Verdict::Approve)
    };
    assert_refused(eve.run(wrong).await, "digest_mismatch");

    let right = CastVote {
        digest: Some(shown.approval.record.digest),
        ..vote(&approval, Verdict::Approve)
    };
    eve.run(right).await.expect("the same content");
}

/// Checks that only the requester can cancel an approval, which is then cancelled and not rejected.
pub async fn only_the_requester_cancels(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let approval = ada.request(deployment()).await;
    let cancel = || CancelApproval {
        approval: approval.clone(),
    };

    assert_err!(bob.run(cancel()).await, Error::Stale { owner: Some(owner), .. } if owner == "agent:ada");
    assert_err!(scene.human("ada").await.run(cancel()).await, Error::Stale { .. });

    assert_eq!(
        ada.run(cancel()).await.expect("ada asked").status,
        ApprovalStatus::Cancelled
    );

    let late_vote = scene.human("eve").await.approve(&approval).await;
    assert_err!(late_vote, Error::WrongState { actual, .. } if actual == "cancelled");
}

/// Checks that each vote writes its audit entry in the same transaction.
pub async fn every_vote_is_audited(scene: Scene) {
    let ada = scene.agent("ada").await;
    let request = RequestApproval {
        quorum: 2,
        ..deployment()
    };
    let approval = ada.request(request).await;

    scene.human("eve").await.approve(&approval).await.expect("pending");
    assert_err!(scene.human("eve").await.approve(&approval).await, Error::Refused { .. });
    scene.human("trent").await.approve(&approval).await.expect("pending");

    let page = scene.store().audit().read(0, 10).await.expect("readable");
    assert_eq!(page.items.len(), 2, "a refused vote leaves no audit entry");
    assert_eq!(page.items[0].entry, vote(&approval, Verdict::Approve).audit);
}

/// Checks that an agent's status shows which approval it's waiting for.
pub async fn a_requester_is_shown_as_waiting(scene: Scene) {
    let ada = scene.agent("ada").await;
    let approval = ada.request(deployment()).await;
    let waiting_for = async || scene.store().agents().find("ada").await.expect("there").waiting_for;

    assert!(waiting_for().await.is_some_and(|w| w.contains(&approval)));

    scene.human("eve").await.approve(&approval).await.expect("pending");
    assert_eq!(waiting_for().await, None);
}

/// Checks that an approval ID can be used only once.
pub async fn an_approval_id_is_used_once(scene: Scene) {
    let ada = scene.agent("ada").await;
    let body = deployment();
    ada.request(body.clone()).await;

    let again = RequestApproval {
        description: "deploy version 8".to_owned(),
        ..body
    };
    assert_refused(ada.run(again.seal()).await, "id_taken");
}

/// Checks that invalid input is refused before anything is written, with an error that names the field.
pub async fn bad_approval_requests_write_nothing(scene: Scene) {
    let ada = scene.agent("ada").await;
    let before = scene.csn().await;
    let good = deployment();

    for (field, bad) in [
        (
            "action_type",
            RequestApproval {
                action_type: String::new(),
                ..good.clone()
            },
        ),
        (
            "description",
            RequestApproval {
                description: " ".to_owned(),
                ..good.clone()
            },
        ),
        (
            "quorum",
            RequestApproval {
                quorum: 0,
                ..good.clone()
            },
        ),
        (
            "quorum",
            RequestApproval {
                quorum: 2,
                eligible: strings(&["grace", "Grace"]),
                ..good.clone()
            },
        ),
        (
            "rejections",
            RequestApproval {
                rejections: 0,
                ..good.clone()
            },
        ),
        (
            "timeout",
            RequestApproval {
                expires_in: 0,
                ..good.clone()
            },
        ),
        (
            "key",
            RequestApproval {
                key: Some(String::new()),
                ..good.clone()
            },
        ),
        (
            "diff",
            RequestApproval {
                diff: Some("x".repeat(limits::BLOB_BYTES + 1)),
                ..good.clone()
            },
        ),
    ] {
        assert_invalid(ada.run(bad.seal()).await, field);
    }

    assert_invalid(ada.run(good).await, "digest");
    let unexplained = CastVote {
        note: None,
        ..vote("01234567", Verdict::Reject)
    };
    assert_invalid(scene.human("eve").await.run(unexplained).await, "reason");

    assert_eq!(scene.csn().await, before);
}
