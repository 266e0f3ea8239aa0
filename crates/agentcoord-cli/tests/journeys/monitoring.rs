//! A person follows the work with `report`, `inbox`, `watch` and `top`.

use serde_json::json;

use crate::support::inbox::inbox_rows;
use crate::support::report::{column, record_outcomes, start_task};
use crate::support::terminal::{Repository, Transcript};
use crate::support::top::{quit, start_top_with_request};
use crate::support::watcher::check_events_arrive_exactly_once;

#[tokio::test]
async fn report_is_available_as_text_markdown_and_json() {
    let repository = Repository::new();
    let person = repository.terminal();
    let ada = person.agent("ada");
    let task = start_task(&ada, "Parse dates");
    record_outcomes(&repository, "agent:ada", &task, str::to_owned).await;
    ada.data(&["tasks", "done", &task]);

    let mut settings = insta::Settings::clone_current();
    settings.add_filter(r"\b\d+s\b", "0s");
    let _guard = settings.bind_to_scope();
    let mut transcript = Transcript::new(&repository);
    transcript.run("", &person, &["report"]);
    transcript.run("", &person, &["report", "--since", "8h", "--markdown"]);
    transcript.check("report");

    let report = person.data(&["report"]);
    assert_eq!(column(&report["failures"], "kind"), ["conflict", "check_failed"]);
    assert_eq!(report["landed"][0]["task"], json!({"id": task, "title": "Parse dates"}));
    assert_eq!(report["collisions"][0]["attempts"], 2);
    assert_eq!(report["agents"][0]["working_ms"], report["finished"][0]["duration_ms"]);
    assert_eq!(
        report["contested_files"][0],
        json!({"path": "src/a.rs", "refusals": 1, "waits": 0, "conflicts": 1})
    );
}

#[test]
fn question_to_a_person_waits_until_a_person_answers() {
    let repository = Repository::new();
    let person = repository.terminal();
    let finch = repository.terminal().agent("finch");

    let post = [
        "board",
        "post",
        "Keys",
        "Keep the old key for 7 or 30 days?",
        "--to",
        "@human",
    ];
    let thread = finch.data(&post)["thread"]["id"].as_str().unwrap().to_owned();
    let question = |text: &str| ["question", "finch", text].map(str::to_owned);
    assert_eq!(
        inbox_rows(&person),
        [question("Keys: Keep the old key for 7 or 30 days?")]
    );

    let status = person.run(&["status"]).stdout;
    assert!(
        status.contains("\n\nTo answer: agentcoord board reply ID TEXT"),
        "{status}"
    );

    finch.data(&["board", "reply", &thread, "It matters for the audit."]);
    assert_eq!(
        inbox_rows(&person),
        [question("Keys: It matters for the audit.")],
        "the agent's own reply isn't an answer"
    );

    person.data(&["board", "reply", &thread, "30 days"]);
    assert!(inbox_rows(&person).is_empty());

    finch.data(&["board", "reply", &thread, "And the new one?", "--to", "human:ada"]);
    assert_eq!(inbox_rows(&person)[0][2], "Keys: And the new one?");

    finch.data(&["board", "resolve", &thread]);
    assert!(inbox_rows(&person).is_empty());
}

#[test]
fn events_arrive_exactly_once_on_sqlite() {
    let repository = Repository::new();
    check_events_arrive_exactly_once(&repository.terminal());
}

#[test]
fn approve_key_unblocks_the_waiting_agent() {
    let (_repository, agent, top, mut screen) = start_top_with_request();

    screen.press("a");
    let confirmation = screen.shows("enter run it");
    assert!(
        confirmation.contains("votes  ")
            && confirmation.contains("agentcoord approve ")
            && confirmation.contains("--digest=")
    );

    screen.press("\r");
    screen.shows("done: agentcoord approve");
    assert_eq!(agent.finish().exit, 0);
    screen.shows("1 Status  2 Inbox  3 Agents");
    quit(top, screen);
}
