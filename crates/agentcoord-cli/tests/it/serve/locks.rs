//! The dashboard's list of locks.

use crate::support::http::Server;
use crate::support::terminal::Repository;

#[test]
fn files_with_one_reason_are_one_entry_and_awaited_ones_come_first() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for [path, holder, intent] in [
        ["src/a/x.rs", "ann", "keys"],
        ["src/a/y.rs", "ann", "keys"],
        ["src/b.rs", "ann", "login"],
        ["src/c.rs", "zoe", "keys"],
    ] {
        terminal.agent(holder).data(&["locks", "acquire", path, "-m", intent]);
    }
    let _waiting = terminal
        .agent("bob")
        .start(&["locks", "acquire", "src/c.rs", "--wait", "10m"]);
    terminal.until(&["status"], |status| status["locks"]["waiting"] == 1);

    let page = Server::start(&terminal, &[]).get("/locks").body;

    let (_, list) = page.split_once("list locks").unwrap();
    assert_eq!(list.matches(r#"class="paths""#).count(), 3, "{list}");
    for text in [">src/a/</span>", ">y.rs</a>", "2 files", "bob waiting"] {
        assert!(list.contains(text), "{text}: {list}");
    }
    assert!(list.find("zoe") < list.find("login"), "{list}");
}

#[test]
fn agent_that_was_refused_a_file_is_listed_with_the_lock_in_its_way() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for path in ["docs/", "src/a.rs"] {
        terminal.agent("ann").data(&["locks", "acquire", path]);
    }
    terminal.agent("bob").data(&["agents", "register"]);
    assert_eq!(
        terminal.agent("bob").run(&["locks", "acquire", "docs/guide.md"]).exit,
        4
    );

    let list = terminal.run(&["locks"]).expect_success();
    assert_eq!(list.matches("bob (refused)").count(), 1, "{list}");
    let page = Server::start(&terminal, &[]).get("/locks").body;
    assert_eq!(page.matches("bob refused").count(), 1, "{page}");
}
