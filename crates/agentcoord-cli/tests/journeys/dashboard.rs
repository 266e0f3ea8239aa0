//! The dashboard finds tasks and takes votes.

use std::io;

use serde_json::json;

use crate::support::dashboard::{add, connect, find_ids, find_link, list, request_approval};
use crate::support::http::Server;
use crate::support::terminal::Repository;

#[tokio::test(flavor = "multi_thread")]
async fn from_a_customers_ticket_to_the_models_answer_and_its_tokens() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let coord = connect(&repository).await;
    let id = add(&terminal, &["Reply", "--key", "ticket-9042", "--group", "customer/42"]);
    let other = add(&terminal, &["Reply", "--key", "ticket-90421", "--group", "customer/7"]);

    let answer = format!("Dear <b>Ada</b>,\n\n{}THE-END", "word ".repeat(60));
    let reply = |output: u32| {
        let usage = json!({"input_tokens": 1000, "output_tokens": output});
        json!({"content": [{"type": "text", "text": answer}], "usage": usage})
    };
    let task = coord.claim_task([]).await.unwrap().unwrap();
    // An adapter's last step repeats the usage of the others.
    for (name, output) in [("agent/model-1", 20), ("agent/model-2", 30), ("agent/end-0", 50)] {
        task.step(name, async || io::Result::Ok(reply(output))).await.unwrap();
    }
    task.complete(()).await.unwrap();

    assert_eq!(list(&terminal, &["--key", "ticket-9042"]), [id.as_str()]);
    assert_eq!(list(&terminal, &["--key", "ticket-*"]), [other.as_str(), id.as_str()]);
    assert_eq!(
        list(&terminal, &["--group", "customer/42", "--since", "1h"]),
        [id.as_str()]
    );
    assert!(list(&terminal, &["--until", "1h"]).is_empty());

    let shown = terminal.data(&["tasks", "show", &id])["task"].take();
    assert_eq!(shown["key"], "ticket-9042");
    assert_eq!(shown["tokens"], json!({"input": 2000, "output": 50, "cached": 0}));
    assert_eq!(shown["saved_steps"][1]["tokens"]["output"], 30);
    let step = terminal.run(&["tasks", "show", &id, "--step", "agent/model-1"]);
    assert!(step.expect_success().contains("  Dear <b>Ada</b>,\n"));
    assert_eq!(terminal.run(&["tasks", "show", &id, "--step", "nope"]).exit, 3);

    let server = Server::start(&terminal, &[]);
    for path in [
        "/?find=customer/42",
        "/tasks?key=ticket-9042",
        "/tasks?group=customer/42&since=1h",
    ] {
        assert_eq!(find_ids(&server.get(path).body), [id.as_str()], "{path}");
    }
    assert!(server.get("/tasks?since=soon").body.contains("since: "));

    let page = server.get(&format!("/tasks/{id}")).body;
    assert!(
        page.contains("ticket-9042") && page.contains("2,000 in, 50 out"),
        "{page}"
    );
    let step = server.get(&find_link(&page, "agent/model-2").unwrap()).body;
    assert!(
        step.contains("Dear &lt;b&gt;Ada&lt;/b&gt;,\n\nword") && step.contains("THE-END"),
        "{step}"
    );
}

#[test]
fn vote_must_match_the_action_that_was_shown() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("LOGNAME", "eve");
    let (id, digest) = request_approval(&terminal, "v2");
    let server = Server::start(&terminal, &[]);
    let path = format!("/approvals/{id}");

    let page = server.get(&format!("/?open={id}")).body;
    assert!(
        page.contains(&format!("agentcoord approve {id} --digest={}", &digest[..24])),
        "{page}"
    );

    let no_digest = server.post(&path, &json!({"action": "approve"}));
    assert!(
        no_digest.status == 409 && no_digest.body.contains("digest"),
        "{no_digest:?}"
    );

    let wrong_digest = server.post(&path, &json!({"action": "approve", "digest": "0".repeat(24)}));
    assert!(
        wrong_digest.status == 409 && wrong_digest.body.contains("review it again"),
        "{wrong_digest:?}"
    );

    assert_eq!(
        server
            .post(&path, &json!({"action": "reject", "digest": digest, "text": "-1"}))
            .status,
        200
    );
    let late = server.post(&path, &json!({"action": "approve", "digest": digest}));
    assert!(late.status == 409 && late.body.contains("rejected"), "{late:?}");
    assert_eq!(
        terminal.data(&["approvals", "show", &id])["approval"]["decided_by"],
        "human:eve"
    );
}
