//! Questions, which are approvals that come with a reply.

use agentcoord_core::approval::{CastVote, Question, Reply, RequestApproval, Verdict, digest_reply};
use agentcoord_core::ids::Id;
use agentcoord_core::op::Blob;

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Scene, assert_invalid, assert_refused, id_prefix, vote};

fn question(question: Question) -> RequestApproval {
    RequestApproval {
        question: Some(question),
        schema: Some(r#"{"type":"integer"}"#.to_owned()),
        ..RequestApproval::new("review", "How many?")
    }
}

fn reply(key: &str, id: &Id, json: &str) -> CastVote {
    CastVote {
        reply: Some(Reply::new(id.clone(), json.to_owned())),
        ..vote(key, Verdict::Approve)
    }
}

/// Checks that a refused reply stores nothing, and that the schema and the reply are pruned with their question.
pub async fn only_a_question_takes_a_reply(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let plain = RequestApproval::new("review", "Is it ready?");
    let plain_key = ada.request(plain.clone()).await;
    assert_refused(eve.run(reply(&plain_key, &plain.id, "7")).await, "digest_mismatch");

    let for_two = RequestApproval {
        quorum: 2,
        ..question(Question::default())
    };
    assert_invalid(ada.run(for_two.seal()).await, "quorum");

    let with_problem = Question {
        previous: None,
        problem: Some("it isn't a number".to_owned()),
    };
    for asked in [Question::default(), with_problem] {
        let request = question(asked.clone());
        let key = ada.request(request.clone()).await;
        assert_refused(eve.run(reply(&key, &plain.id, "7")).await, "digest_mismatch");
        let rejection = CastVote {
            verdict: Verdict::Reject,
            ..reply(&key, &request.id, "7")
        };
        assert_invalid(eve.run(rejection).await, "reply");

        eve.run(reply(&key, &request.id, "7")).await.expect("pending");
        let late = scene.human("trent").await.run(reply(&key, &request.id, "8")).await;
        late.expect_err("it has been decided");

        let detail = scene.store().approvals().show(&id_prefix(&key)).await.expect("stored");
        assert_eq!((&detail.schema, detail.reply.as_deref()), (&request.schema, Some("7")));
        assert_eq!(detail.approval.question, Some(asked));
        assert_eq!(detail.approval.votes[0].reply_digest, Some(digest_reply("7")));
        assert_eq!(detail.digest(), detail.approval.digest);

        prune(&scene.system().await, PRUNE_ALL).await;
        for (id, field) in [(&request.id, "schema"), (&request.id, "reply"), (&plain.id, "reply")] {
            assert!(!scene.has_blob(&Blob::name("approval", id, field)).await, "{field}");
        }
    }
}
