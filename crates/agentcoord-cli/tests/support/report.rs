//! Records work for `report` to describe.

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord::core::op::Actor;
use agentcoord::monitoring::outcome::{self, Landing, LandingResult, Outcome, Refusal};
use serde_json::Value;

use super::terminal::{Repository, Terminal};

pub(crate) fn start_task(agent: &Terminal, title: &str) -> String {
    let id = agent.run(&["tasks", "add", title, "-o", "id"]).stdout.trim().to_owned();
    agent.data(&["tasks", "claim", &id]);
    id
}

pub(crate) fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    let items = list.as_array().unwrap().iter();
    items.map(|item| item[field].as_str().unwrap()).collect()
}

/// Records one outcome of every kind, with `text` in every field.
pub(crate) async fn record_outcomes(repository: &Repository, who: &str, task: &str, text: impl Fn(&str) -> String) {
    let session = CoordinationClient::session("recorder")
        .isolated()
        .dir(repository.root())
        .backend(BackendChoice::Sqlite)
        .await
        .unwrap();

    let landing = |branch, task: Option<&str>, result| Outcome::LandingFinished {
        landing: Landing {
            branch: text(branch),
            target: text("main"),
            task: task.map(str::to_owned),
        },
        result,
        millis: 0,
        evidence: agentcoord::monitoring::outcome::Evidence::default(),
    };
    let refusal = Outcome::Refused(Refusal {
        paths: vec![text("src/a.rs")],
        holder: text("ben"),
        lock: None,
        command: Some(text("git stash")),
    });
    let paths = vec![text("src/a.rs"), text("src/b.rs")];
    let commit = text("abcdefabcdef");
    let reason = text("make exited with 2");

    for outcome in [
        refusal.clone(),
        refusal,
        landing("parse", Some(task), LandingResult::Conflict { paths }),
        landing("parse", Some(task), LandingResult::Landed { commit }),
        landing("docs", None, LandingResult::CheckFailed { reason }),
    ] {
        outcome::record(session.connection(), &Actor::System, who, outcome).await;
    }
    session.close().await.unwrap();
}
