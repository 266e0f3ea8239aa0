//! With approvers configured, a vote needs a valid signature. It's checked when the vote is cast, and again when the
//! requester counts it.

use agentcoord::approval::approver::{Approvers, statement};
use agentcoord::approval::{Ballot, Decision};
use agentcoord::core::approval::{Approval, ApprovalStatus, CastVote, Reply, Verdict};
use agentcoord::core::audit::AuditLog;
use agentcoord::core::op::{Actor, decode};
use agentcoord::core::record::{ApprovalRecord, Shape};
use agentcoord::{CoordinationClient, Error};
use agentcoord_testkit::wait;

use crate::ssh_keys::SshKeys;
use crate::support::test_env::TestEnv;

on_both_backends!(
    signed_votes_decide_an_approval,
    a_signature_covers_the_reply,
    invalid_votes_are_refused_when_cast_and_when_counted,
    key_cannot_vote_twice_under_different_names,
    requester_cannot_vote_under_another_name,
    forged_rejection_is_refused,
    votes_are_counted_against_the_requested_terms,
    rewritten_approval_record_is_refused,
    revoking_a_key_takes_effect_immediately,
    unreadable_approver_list_accepts_no_votes,
);

/// An agent that requests approvals, and the keys of the people who vote on them.
struct Fixture {
    keys: SshKeys,
    agent: CoordinationClient,
}

const ALLOWED_SIGNERS: &[(&str, &str)] = &[
    ("ada", "ada"),
    ("bob,bobby namespaces=\"agentcoord-approval\"", "bob"),
    ("git namespaces=\"git\"", "git"),
    ("late valid-before=\"20200101Z\"", "late"),
    ("early valid-after=\"20990101Z\"", "early"),
    ("gone", "gone"),
    ("*@authority cert-authority", "authority"),
];

impl Fixture {
    async fn new(env: &TestEnv) -> Self {
        let keys = SshKeys::new();
        for name in ["ada", "bob", "git", "late", "early", "gone", "authority", "mallory"] {
            keys.generate(name, &["-t", "ed25519"]);
        }
        let approvers = keys.approvers(ALLOWED_SIGNERS, &["gone"]);
        let agent = env.session("agent").approvers(approvers).await.unwrap();
        Self { keys, agent }
    }

    fn statement(&self, approval: &Approval, verdict: Verdict) -> String {
        statement(self.agent.connection().namespace(), approval, verdict)
    }

    fn signed_approval(&self, key: &str, approval: &Approval) -> Ballot {
        Ballot::approve().signed(self.keys.sign(key, &self.statement(approval, Verdict::Approve)))
    }

    /// Casts a valid vote in favor, signed with the voter's own key.
    async fn approve(&self, name: &str, approval: &Approval) {
        let ballot = self.signed_approval(name, approval);
        self.agent.connection().vote(name, approval, ballot).await.unwrap();
    }

    /// Casts a vote without checking its signature, as an agent with access to the backend could.
    async fn cast_unchecked(&self, name: &str, approval: &Approval, ballot: Ballot) {
        let body = CastVote {
            approval: approval.key.clone(),
            verdict: ballot.verdict,
            digest: Some(approval.digest.clone()),
            note: ballot.note,
            signature: ballot.signature,
            audit: "{}".to_owned(),
            reply: ballot.reply.map(|json| Reply::new(approval.id.clone(), json)),
        };
        self.agent
            .connection()
            .run(&Actor::Human(name.to_owned()), body)
            .await
            .unwrap();
    }

    /// Counts the votes in the audit log that were refused under `policy`.
    async fn count_refusals(&self, policy: &str) -> usize {
        let entries = self.agent.store().await.unwrap().read(0, 1_000).await.unwrap().items;
        let policy_field = format!("\"policy\":\"{policy}\"");
        entries
            .iter()
            .filter(|e| e.entry.contains("\"vote_refused\"") && e.entry.contains(&policy_field))
            .count()
    }
}

pub(crate) fn expect_refusal(result: Result<impl std::fmt::Debug, Error>, expected: &str) -> String {
    match result {
        Err(Error::Refused { policy, reason }) if policy == expected => reason,
        other => panic!("expected a refusal as {expected}, got {other:?}"),
    }
}

async fn signed_votes_decide_an_approval(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let approval = fixture
        .agent
        .request_approval("deployment", "ship 2.0")
        .diff("+ a line")
        .quorum(2)
        .await
        .unwrap();
    let request = approval.look().await.unwrap();
    assert_eq!(
        request.signed,
        Some(true),
        "a client with approvers asks for signatures"
    );

    let connection = fixture.agent.connection();
    let votes = async {
        fixture.approve("ada", &request).await;
        let request = approval.look().await.unwrap();
        assert_eq!(request.status, ApprovalStatus::Pending);
        fixture.approve("bob", &request).await;
    };
    let (decision, ()) = tokio::join!(approval.decision(), votes);
    assert_eq!(decision.unwrap(), Decision::Approved);
    assert_eq!(approval.decision().await.unwrap(), Decision::ConsumedBefore);

    let approval = fixture.agent.request_approval("deployment", "ship 3.0").await.unwrap();
    let request = approval.look().await.unwrap();
    let signature = fixture.keys.sign("ada", &fixture.statement(&request, Verdict::Reject));
    connection
        .vote("ada", &request, Ballot::reject("not today").signed(signature))
        .await
        .unwrap();
    assert_eq!(approval.decision().await.unwrap(), Decision::Rejected);

    fixture.agent.close().await.unwrap();
}

async fn a_signature_covers_the_reply(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let (agent, connection) = (&fixture.agent, fixture.agent.connection());
    let run_once = || {
        let worker = agent.worker([]).limit(1);
        let worker = worker.run(async |task| Ok(task.ask::<u32>("amount", "How much?").payload(40).await?));
        wait::for_future("a run of the handler", worker)
    };

    for is_forged in [false, true] {
        let id = agent.create_task("Refund").await.unwrap().key;
        run_once().await.unwrap();
        let store = agent.store().await.unwrap();
        let request = store
            .approvals()
            .list(Some(ApprovalStatus::Pending))
            .await
            .unwrap()
            .remove(0);

        let ballot = Ballot::reply(25).unwrap();
        let statement = ballot.statement(connection.namespace(), &request);
        let ballot = ballot.signed(fixture.keys.sign("ada", &statement));
        let with_reply = |ballot: Ballot, reply: Option<&str>| Ballot {
            reply: reply.map(str::to_owned),
            ..ballot
        };
        for forged in [
            with_reply(ballot.clone(), None),
            with_reply(ballot.clone(), Some("2500")),
            with_reply(fixture.signed_approval("ada", &request), Some("2500")),
        ] {
            expect_refusal(connection.vote("ada", &request, forged).await, "forged");
        }

        if is_forged {
            fixture
                .cast_unchecked("ada", &request, with_reply(ballot, Some("2500")))
                .await;
        } else {
            connection.vote("ada", &request, ballot).await.unwrap();
        }
        run_once().await.unwrap();
        let task = agent.task(&id).await.unwrap();
        assert_eq!(task.result.as_deref(), (!is_forged).then_some("25"), "{task:?}");
        assert_eq!(task.task.error.is_some(), is_forged, "{task:?}");
    }
}

/// Returns the rows of the table in `docs/reference/semantics/approvals.md`: the reason a vote doesn't count, the
/// voter's name and the signature.
fn invalid_votes(
    fixture: &Fixture,
    request: &Approval,
    other: &Approval,
) -> Vec<(&'static str, &'static str, Option<String>)> {
    let text = fixture.statement(request, Verdict::Approve);
    let sign = |key: &str, text: &str| Some(fixture.keys.sign(key, text));

    let sign_changed = |change: &dyn Fn(&mut Approval)| {
        let mut changed = request.clone();
        change(&mut changed);
        sign("ada", &fixture.statement(&changed, Verdict::Approve))
    };
    let broken = fixture.keys.sign("ada", &text).replacen("U1NIU0lH", "U1NIU0lI", 1);

    vec![
        ("unsigned", "ada", None),
        ("unreadable_signature", "ada", Some("yes, honestly".to_owned())),
        ("unreadable_signature", "ada", Some(broken)),
        ("unknown_key", "ada", sign("mallory", &text)),
        ("not_their_key", "ada", sign("bob", &text)),
        ("not_their_key", "Ada", sign("ada", &text)),
        ("other_use", "git", sign("git", &text)),
        ("other_purpose", "ada", Some(fixture.keys.sign_for("git", "ada", &text))),
        (
            "forged",
            "ada",
            sign("ada", &fixture.statement(other, Verdict::Approve)),
        ),
        (
            "forged",
            "ada",
            sign("ada", &fixture.statement(request, Verdict::Reject)),
        ),
        (
            "forged",
            "ada",
            sign("ada", &statement("another", request, Verdict::Approve)),
        ),
        ("forged", "ada", sign_changed(&|a| a.record.id = other.id.clone())),
        ("forged", "ada", sign_changed(&|a| a.record.digest = "0".repeat(64))),
        ("forged", "ada", sign_changed(&|a| a.record.expires_at += 1)),
        ("key_not_valid_now", "late", sign("late", &text)),
        ("key_not_valid_now", "early", sign("early", &text)),
        ("key_revoked", "gone", sign("gone", &text)),
        ("unknown_key", "eve@authority", sign("authority", &text)),
    ]
}

async fn invalid_votes_are_refused_when_cast_and_when_counted(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let connection = fixture.agent.connection();
    let other = fixture.agent.request_approval("deployment", "ship 1.0").await.unwrap();
    let other = other.look().await.unwrap();

    let rows = invalid_votes(&fixture, &other, &other).len();
    for row in 0..rows {
        let approval = fixture.agent.request_approval("deployment", "ship 2.0").await.unwrap();
        let request = approval.look().await.unwrap();
        let (policy, name, signature) = invalid_votes(&fixture, &request, &other).swap_remove(row);
        let before = fixture.count_refusals(policy).await;
        let ballot = Ballot {
            signature,
            ..Ballot::approve()
        };

        expect_refusal(connection.vote(name, &request, ballot.clone()).await, policy);
        assert_eq!(approval.look().await.unwrap(), request, "row {row}: nothing was cast");
        assert_eq!(
            fixture.count_refusals(policy).await,
            before + 1,
            "row {row}: it is audited"
        );

        if ballot.signature.is_none() {
            let body = CastVote {
                approval: request.key.clone(),
                verdict: Verdict::Approve,
                digest: None,
                note: None,
                signature: None,
                audit: "{}".to_owned(),
                reply: None,
            };
            expect_refusal(connection.run(&Actor::Human(name.to_owned()), body).await, "unsigned");
            continue;
        }

        fixture.cast_unchecked(name, &request, ballot).await;
        assert_eq!(
            approval.look().await.unwrap().status,
            ApprovalStatus::Approved,
            "the backend doesn't verify signatures"
        );

        let reason = expect_refusal(approval.decision().await, "votes_not_verified");
        assert!(
            reason.contains("0 of 1") && reason.contains(&format!("human:{name}")),
            "row {row}: {reason}"
        );
        assert_eq!(
            fixture.count_refusals(policy).await,
            before + 2,
            "row {row}: it is audited again"
        );
    }

    fixture.agent.close().await.unwrap();
}

async fn key_cannot_vote_twice_under_different_names(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let approval = fixture
        .agent
        .request_approval("deployment", "ship 2.0")
        .quorum(2)
        .await
        .unwrap();
    let request = approval.look().await.unwrap();

    fixture.approve("bob", &request).await;

    let request = approval.look().await.unwrap();
    let again = fixture
        .agent
        .connection()
        .vote("bobby", &request, fixture.signed_approval("bob", &request))
        .await;
    expect_refusal(again, "already_voted");

    fixture
        .cast_unchecked("bobby", &request, fixture.signed_approval("bob", &request))
        .await;
    let reason = expect_refusal(approval.decision().await, "votes_not_verified");
    assert!(reason.contains("1 of 2"), "{reason}");

    fixture.agent.close().await.unwrap();
}

async fn requester_cannot_vote_under_another_name(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let connection = fixture.agent.connection();
    let bob = Actor::Human("bob".to_owned());
    let body = agentcoord::core::approval::RequestApproval::new("deployment", "ship 2.0");
    let handle = connection.request_approval(&bob, body).await.unwrap();
    let request = fixture.agent.approval(handle.id()).look().await.unwrap();

    expect_refusal(
        connection
            .vote("bobby", &request, fixture.signed_approval("bob", &request))
            .await,
        "own_request",
    );

    fixture
        .cast_unchecked("bobby", &request, fixture.signed_approval("bob", &request))
        .await;
    expect_refusal(connection.verdict(&bob, &handle, None).await, "votes_not_verified");
    fixture.agent.close().await.unwrap();
}

async fn forged_rejection_is_refused(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let approval = fixture.agent.request_approval("deployment", "ship 2.0").await.unwrap();
    let request = approval.look().await.unwrap();

    let signature = fixture
        .keys
        .sign("mallory", &fixture.statement(&request, Verdict::Reject));
    fixture
        .cast_unchecked("ada", &request, Ballot::reject("never").signed(signature))
        .await;

    let reason = expect_refusal(approval.decision().await, "votes_not_verified");
    assert!(reason.contains("the approval is marked rejected"), "{reason}");
    fixture.agent.close().await.unwrap();
}

/// A request that reuses a key with different terms is refused.
async fn votes_are_counted_against_the_requested_terms(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let strict = || {
        fixture
            .agent
            .request_approval("deployment", "ship 2.0")
            .quorum(2)
            .key("2.0")
    };
    let approval = strict().await.unwrap();
    let request = approval.look().await.unwrap();

    let lax = fixture
        .agent
        .request_approval("deployment", "ship 2.0")
        .quorum(1)
        .key("2.0")
        .await;
    expect_refusal(lax, "key_reused");

    fixture.approve("ada", &request).await;

    // Reattaching by key or by ID keeps the terms.
    let by_key = strict().await.unwrap();
    assert_eq!(by_key.id(), approval.id());
    fixture
        .agent
        .connection()
        .vote(
            "bob",
            &approval.look().await.unwrap(),
            fixture.signed_approval("bob", &request),
        )
        .await
        .unwrap();
    assert_eq!(by_key.decision().await.unwrap(), Decision::Approved);

    let by_id = fixture.agent.approval(approval.id());
    assert_eq!(by_id.decision().await.unwrap(), Decision::ConsumedBefore);
    fixture.agent.close().await.unwrap();
}

/// Edits a stored approval with a raw database client, bypassing every check.
async fn rewrite_record(env: &TestEnv, fixture: &Fixture, key: &str, change: impl FnOnce(&mut ApprovalRecord)) {
    let namespace = fixture.agent.connection().namespace().to_owned();
    let decode_record = |bytes: Vec<u8>| decode::<ApprovalRecord>(&bytes, "approval").unwrap();
    match &env.redis_url {
        Some(url) => {
            let mut redis = ::redis::Client::open(url.as_str()).unwrap().get_connection().unwrap();
            let name = format!("ac:{{{namespace}}}:1:approval:{key}");
            let mut changed = decode_record(::redis::cmd("GET").arg(&name).query(&mut redis).unwrap());
            change(&mut changed);
            ::redis::cmd("SET")
                .arg(&name)
                .arg(changed.stored().unwrap())
                .exec(&mut redis)
                .unwrap();
        }
        None => {
            let database = env
                .dir
                .path()
                .join(format!("state/namespaces/{namespace}/agentcoord.db"));
            let sqlite = rusqlite::Connection::open(database).unwrap();
            let stored = sqlite.query_row("SELECT record FROM approval WHERE key = ?1", [key], |row| row.get(0));
            let mut changed = decode_record(stored.unwrap());
            change(&mut changed);
            let bytes = changed.stored().unwrap();
            sqlite
                .execute(
                    "UPDATE approval SET record = ?2 WHERE key = ?1",
                    rusqlite::params![key, bytes],
                )
                .unwrap();
        }
    }
}

async fn rewritten_approval_record_is_refused(env: &TestEnv) {
    type Change = fn(&mut ApprovalRecord);
    let fixture = Fixture::new(env).await;
    let changes: [(&str, Change); 5] = [
        ("1 of 2", |_| {}),
        ("1 of 2", |a| a.quorum = 1),
        ("1 of 2", |a| {
            let mut bob = a.votes[0].clone();
            bob.by = "human:bob".to_owned();
            a.votes.push(bob);
        }),
        ("0 of 2", |a| a.expires_at += 1),
        ("0 of 2", |a| {
            a.votes.iter_mut().for_each(|vote| vote.by = "human:bob".to_owned());
        }),
    ];

    for (counted, change) in changes {
        let approval = fixture
            .agent
            .request_approval("deployment", "ship 2.0")
            .quorum(2)
            .await
            .unwrap();
        let request = approval.look().await.unwrap();
        fixture.approve("ada", &request).await;

        rewrite_record(env, &fixture, approval.id(), |record| {
            change(record);
            record.status = ApprovalStatus::Approved;
        })
        .await;
        let reason = expect_refusal(approval.decision().await, "votes_not_verified");
        assert!(reason.contains(counted), "{reason}");
    }

    // Even a requester that has forgotten its terms detects a record that doesn't match its digest.
    let changes: [Change; 2] = [|a| a.quorum = 1, |a| a.description = "drop the table".to_owned()];
    for change in changes {
        let approval = fixture
            .agent
            .request_approval("deployment", "ship 2.0")
            .quorum(2)
            .await
            .unwrap();
        rewrite_record(env, &fixture, approval.id(), change).await;
        expect_refusal(
            fixture.agent.approval(approval.id()).decision().await,
            "digest_mismatch",
        );
    }

    fixture.agent.close().await.unwrap();
}

async fn revoking_a_key_takes_effect_immediately(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let approval = fixture.agent.request_approval("deployment", "ship 2.0").await.unwrap();
    let request = approval.look().await.unwrap();
    fixture.approve("ada", &request).await;

    drop::<Approvers>(fixture.keys.approvers(ALLOWED_SIGNERS, &["gone", "ada"]));
    let reason = expect_refusal(approval.decision().await, "votes_not_verified");
    assert!(reason.contains("revoked"), "{reason}");
    fixture.agent.close().await.unwrap();
}

async fn unreadable_approver_list_accepts_no_votes(env: &TestEnv) {
    let fixture = Fixture::new(env).await;
    let approval = fixture.agent.request_approval("deployment", "ship 2.0").await.unwrap();
    let request = approval.look().await.unwrap();
    let ballot = fixture.signed_approval("ada", &request);

    let approvers = fixture.agent.connection().config().approvers.clone().unwrap();
    let original = std::fs::read(approvers.allowed_signers.path()).unwrap();
    std::fs::write(
        approvers.allowed_signers.path(),
        [&original[..], b"eve sh-ed25519 AAAA\n"].concat(),
    )
    .unwrap();

    let cast = fixture.agent.connection().vote("ada", &request, ballot.clone()).await;
    assert!(
        matches!(cast, Err(Error::Invalid { field: "approvers", ref allowed, .. }) if allowed.contains("line 8")),
        "{cast:?}"
    );

    fixture.cast_unchecked("ada", &request, ballot).await;
    assert!(matches!(
        approval.decision().await,
        Err(Error::Invalid { field: "approvers", .. })
    ));

    std::fs::remove_file(approvers.allowed_signers.path()).unwrap();
    assert!(matches!(
        approval.decision().await,
        Err(Error::Invalid { field: "approvers", .. })
    ));

    fixture.agent.close().await.unwrap();
}

#[tokio::test]
async fn approvers_are_refused_on_a_connection_without_them() {
    let env = TestEnv::sqlite();
    let keys = SshKeys::new();
    keys.generate("ada", &["-t", "ed25519"]);
    let connection = env.session("first").await.unwrap().connection().clone();

    let second = env
        .session("second")
        .approvers(keys.approvers(&[("ada", "ada")], &[]))
        .on(connection)
        .await;
    assert!(
        matches!(second, Err(Error::Invalid { field: "approvers", .. })),
        "{second:?}"
    );
}
