//! Groups and pauses hold tasks back.

use serde_json::json;

use crate::support::http::Server;
use crate::support::tasks::{assert_says, run};
use crate::support::terminal::Repository;

#[test]
fn conversation_stays_in_order_through_a_pause_and_a_retry() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let add = || run(terminal, "-o id tasks add Reply --tag llm --group chat/42 --backoff 0");
    let [first, second] = [add(), add()];
    run(terminal, "tasks add Index --group acme --group-limit 8");

    assert_says(&run(terminal, "tasks --group chat/42"), &["its turn in chat/42"]);
    assert_says(&run(terminal, "tasks cancel --group acme --yes"), &["cancelled 1 task"]);
    let shown = terminal.data(&["tasks", "show", &second])["task"].take();
    assert_eq!(
        json!([shown["tags"], shown["group"], shown["behind"]]),
        json!([["llm"], "chat/42", [first]])
    );

    run(&terminal.agent("amber"), "tasks pause --tag llm -m outage");
    let claim = terminal.agent("heron").run(&["tasks", "claim"]);
    assert_eq!(claim.exit, 6);
    for view in [
        claim.text(),
        terminal.run(&["tasks", "work", "--until-empty", "--", "true"]).stderr,
        run(terminal, "status"),
        run(terminal, "log"),
        run(terminal, &format!("tasks show {second}")),
        run(terminal, "tasks resume"),
        Server::start(terminal, &[]).get("/").body,
    ] {
        assert_says(&view, &["tasks tagged llm", "amber", ": outage"]);
        assert!(!view.contains("in-group"), "{view}");
    }
    assert_eq!(run(terminal, "-o id tasks --status paused"), first);

    run(terminal, "tasks resume --tag llm");
    let script = "echo $AGENTCOORD_TASK_ID >> calls; test $(wc -l < calls) -gt 1";
    terminal
        .run(&[
            "tasks",
            "work",
            "--concurrency",
            "2",
            "--until-empty",
            "--",
            "sh",
            "-c",
            script,
        ])
        .expect_success();
    let calls = std::fs::read_to_string(terminal.cwd().join("calls")).unwrap();
    assert_eq!(calls, format!("{first}\n{first}\n{second}\n"));
}
