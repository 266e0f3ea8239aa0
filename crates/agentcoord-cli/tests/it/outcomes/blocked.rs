//! An agent that was refused shows as blocked, until the lock is gone or it has moved on.

use serde_json::{Value, json};

use super::fixture::{coding_agent, on_each_backend};
use crate::support::conversation::refused;
use crate::support::terminal::{Repository, Terminal};

fn blocker_of(terminal: &Terminal, name: &str) -> Value {
    terminal.data(&["agents", "show", name])["agent"]["blocked"]["by"].take()
}

#[test]
fn refused_agent_is_blocked_until_the_file_is_free() {
    on_each_backend(|repository, person| {
        let holder = coding_agent(repository, person, "one");
        let waiter = coding_agent(repository, person, "two");
        holder.write("src/a.rs", "new\n");
        holder.fire("Stop");
        refused(&waiter.edit("src/a.rs"));
        waiter.fire("Stop");
        let holder_name = holder.name();
        let name = waiter.name();

        let status = person.run(&["status"]).stdout;
        assert!(
            status.contains("1 blocked") && status.contains("1 held, 1 waiting"),
            "{status}"
        );
        let agents = person.run(&["agents"]).stdout;
        let row = agents.lines().find(|row| row.starts_with(&name)).unwrap();
        assert!(
            row.contains(" blocked ") && row.contains(&format!("{holder_name}: src/a.rs")),
            "{agents}"
        );
        let me = person
            .clone()
            .variable("CLAUDE_CODE_SESSION_ID", "two")
            .run(&["me"])
            .stdout;
        assert!(
            me.contains(&format!("you are blocked on src/a.rs by {holder_name}")),
            "{me}"
        );

        let status = person.data(&["status"]);
        assert_eq!(status["locks"], json!({"held": 1, "waiting": 0, "blocked": 1}));
        let inbox_item = &person.data(&["inbox"])["items"][0];
        assert_eq!(inbox_item["blocked_agents"], json!([name]));
        assert!(
            inbox_item["what"]
                .as_str()
                .unwrap()
                .contains(&format!("blocking {name}")),
            "{inbox_item}"
        );

        holder.fire("SessionEnd");
        assert_eq!(blocker_of(person, &name), Value::Null);
    });
}

#[test]
fn agent_that_has_moved_on_is_not_blocked() {
    let repository = Repository::new();
    let person = repository.terminal();
    let raven = person.agent("raven");
    let wren = person.agent("wren");
    raven.data(&["locks", "acquire", "a.rs", "b.rs"]);
    raven.data(&["tasks", "add", "Something else"]);
    let get_blocked = || {
        assert_eq!(wren.run(&["locks", "acquire", "a.rs"]).exit, 4);
        assert_eq!(blocker_of(&person, "wren"), "raven");
    };

    get_blocked();
    wren.data(&["locks", "acquire", "c.rs"]);
    assert_eq!(blocker_of(&person, "wren"), Value::Null);
    wren.data(&["locks", "release", "c.rs"]);
    assert_eq!(
        blocker_of(&person, "wren"),
        Value::Null,
        "finishing the other work doesn't block it again"
    );

    get_blocked();
    wren.data(&["tasks", "claim"]);
    assert_eq!(blocker_of(&person, "wren"), Value::Null);

    get_blocked();
    raven.data(&["locks", "release", "a.rs"]);
    assert_eq!(
        blocker_of(&person, "wren"),
        Value::Null,
        "the rest of the lock isn't in its way"
    );
}

#[test]
fn agent_that_returns_to_a_file_it_holds_is_not_blocked() {
    let repository = Repository::new();
    let person = repository.terminal();
    let holder = coding_agent(&repository, &person, "one");
    let waiter = coding_agent(&repository, &person, "two");
    holder.write("src/a.rs", "new\n");
    waiter.write("src/b.rs", "new\n");

    refused(&waiter.edit("src/a.rs"));
    assert_eq!(blocker_of(&person, &waiter.name()), holder.name());

    waiter.write("src/b.rs", "newer\n");
    assert_eq!(blocker_of(&person, &waiter.name()), Value::Null);
}
