//! Groups and pauses, as an operator sees them.

use crate::support::tasks::{assert_says, run};
use crate::support::terminal::Repository;

#[test]
fn pause_says_when_it_matches_no_task() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    run(terminal, "tasks add Reply --tag llm --group chat");

    for (scope, is_typo) in [
        ("--tag lmm", true),
        ("--group caht", true),
        ("--tag llm", false),
        ("--group chat", false),
    ] {
        let text = run(terminal, &format!("tasks pause {scope}"));
        assert_eq!(text.contains("no unfinished tasks"), is_typo, "{text}");
    }
}

#[test]
fn bad_groups_and_scopes_are_refused() {
    let repository = Repository::new();
    for (args, message) in [
        (&["add", "x", "--group", " acme"][..], "such as `chat/42`"),
        (&["add", "x", "--group", "acme", "--group-limit", "0"], "1 to 256"),
        (&["add", "x", "--group-limit", "8"], "--group <NAME>"),
        (&["pause", "--tag", ""], "can't be empty"),
        (&["pause", "--tag", "llm", "--group", "acme"], "cannot be used with"),
        (&["cancel", "--group", "", "--yes"], "can't be empty"),
    ] {
        repository
            .terminal()
            .run(&[&["tasks"], args].concat())
            .assert_exit(2, message);
    }
}

#[test]
fn history_says_who_has_cancelled_a_large_group() {
    let repository = Repository::new();
    let terminal = &repository.terminal();
    let amber = &terminal.agent("amber");
    let ids = Vec::from_iter((0..70).map(|_| run(amber, "-o id tasks add Send --group acme")));

    let cancelled = run(amber, "-o id tasks cancel --group acme --yes");
    assert_eq!(cancelled.lines().count(), ids.len());
    assert_says(&run(terminal, "log"), &["amber  cancelled 70 tasks"]);

    // The last task didn't fit in amber's own request.
    let story = run(terminal, &format!("log {}", ids[69]));
    assert_says(&story, &["It was cancelled", "cancelled by agent:amber"]);
}
