//! `top` in a real terminal: what it shows, and what its keys do.

use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::Signal;

use crate::crowd::crowd;
use crate::support::terminal::{Repository, Terminal, check_snapshot};
use crate::support::top::{SMALL, quit, start_top_with_request};

const LARGE: (u16, u16) = (160, 50);

fn request_approval(terminal: &Terminal, agent: &str, args: &[&str]) {
    let args = [&["approvals", "request"], args].concat();
    assert_eq!(terminal.agent(agent).run(&args).exit, 6);
}

#[test]
fn items_that_need_a_person_come_first() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let diff = format!(
        "--- a/key.sql\n+++ b/key.sql\n@@ -1 +1,60 @@\n-old\n{}",
        "+a new line\n".repeat(60)
    );
    std::fs::write(repository.root().join("key.diff"), diff).unwrap();

    terminal
        .agent("dull-gecko")
        .data(&["agents", "register", "--role", "Reviewer"]);
    terminal
        .agent("calm-swift")
        .data(&["agents", "register", "--working-on", "Search"]);
    terminal
        .agent("amber-otter")
        .data(&["locks", "acquire", "src/token.rs", "-m", "rotate keys"]);
    request_approval(
        &terminal,
        "brave-heron",
        &["migration", "Run migration 42 on staging", "--diff", "@key.diff"],
    );

    let sizes = [("top_80", SMALL, "backend"), ("top_160", LARGE, "more lines below")];
    for (name, size, last_text) in sizes {
        let (top, mut screen) = terminal.on_screen(size, &["top"]);
        check_snapshot(name, &screen.shows(last_text), &repository.root().display().to_string());
        quit(top, screen);
    }
}

#[test]
fn two_hundred_agents_fit_the_screen_and_can_be_searched() {
    let repository = crowd();
    let sizes = [("top_crowd_80", SMALL, "backend"), ("top_crowd_160", LARGE, "host  ")];
    let started =
        sizes.map(|(name, size, last_text)| (name, repository.terminal().on_screen(size, &["top"]), last_text));

    for (name, (top, mut screen), last_text) in started {
        check_snapshot(name, &screen.shows(last_text), &repository.root().display().to_string());

        screen.press("/AGENT-17");
        screen.until(|text| text.contains("agent-179") && !text.contains("agent-169"));
        screen.press("\r");
        screen.shows("q quit");

        screen.press("4");
        screen.shows("module_000");
        screen.press("G");
        screen.shows("module_499");
        quit(top, screen);
    }
}

#[test]
fn rejection_reason_reaches_the_agent() {
    let (_repository, agent, top, mut screen) = start_top_with_request();

    screen.press("r");
    screen.shows("reason: _");

    // Without a reason, Enter does nothing. Pasted text isn't treated as key presses.
    screen.press("\r\u{1b}[200~- not\rnow\u{1b}[201~");
    screen.shows("'-m=- not now'");
    screen.press("\r");
    screen.shows("done: agentcoord reject");

    let output = agent.finish();
    assert!(
        output.exit == 5 && output.stdout.contains("not now"),
        "{} {}",
        output.stdout,
        output.stderr
    );
    quit(top, screen);
}

#[test]
fn marked_rows_are_approved_together() {
    let (repository, agent, top, mut screen) = start_top_with_request();
    request_approval(&repository.terminal(), "ben", &["deploy", "v3"]);
    screen.shows("deploy: v3");

    screen.press("  a");
    screen.shows("enter run it");
    screen.press("\r");
    screen.shows("done: agentcoord approve");

    assert_eq!(agent.finish().exit, 0);
    assert_eq!(
        repository.terminal().data(&["approvals"])["items"]
            .as_array()
            .unwrap()
            .len(),
        0
    );
    quit(top, screen);
}

#[test]
fn approval_decided_in_the_meantime_is_refused() {
    let (repository, agent, top, mut screen) = start_top_with_request();
    screen.press("a");
    screen.shows("enter run it");

    let id = repository.terminal().run(&["-o", "id", "approvals"]).stdout;
    repository.terminal().data(&["reject", id.trim(), "-m", "no"]);
    assert_eq!(agent.finish().exit, 5);

    screen.press("\r");
    screen.until(|text| text.contains("error: ") && text.contains("rejected"));
    quit(top, screen);
}

#[test]
fn nothing_can_be_changed_in_read_only_mode_or_by_an_agent() {
    let (repository, _agent, top, screen) = start_top_with_request();
    quit(top, screen);

    let terminal = repository.terminal();
    let (top, mut screen) = terminal.on_screen(SMALL, &["top", "--read-only"]);
    screen.shows("deploy: v2");
    screen.press("a\r");
    assert!(!screen.shows("votes  ").contains("approve"));
    screen.press("a\r?");
    screen.shows("Actions are disabled");
    quit(top, screen);

    let (top, mut screen) = terminal.agent("eve").on_screen(SMALL, &["top"]);
    screen.shows("deploy: v2");
    screen.press("a");
    screen.shows("enter run it");
    screen.press("\r");
    screen.shows("is for people only");
    quit(top, screen);

    assert_eq!(terminal.data(&["approvals"])["items"].as_array().unwrap().len(), 1);
}

#[test]
fn untrusted_text_cannot_control_the_terminal() {
    let evil = "\u{1b}]0;owned\u{7}\u{1b}[2J\r\u{202e}txt\u{9b}31m 日本語 e\u{301}";
    let repository = Repository::new();
    let terminal = repository.terminal();
    let long = format!("--- a\n+++ b\n@@ @@\n+{}{evil}\n", "日本".repeat(150_000));
    std::fs::write(repository.root().join("evil.diff"), long).unwrap();
    terminal.agent("ann").data(&["locks", "acquire", "a", "-m", evil]);
    terminal.agent("ann").data(&["agents", "update", "--working-on", evil]);
    request_approval(&terminal, "ann", &["deploy", evil, "--diff", "@evil.diff"]);

    let (top, mut screen) = terminal.on_screen(LARGE, &["top"]);
    for (keys, expected) in [
        ("", r"deploy: \u{1b}]0;owned"),
        ("\r", "more lines below"),
        ("G", "日本語 e\u{301}"),
    ] {
        screen.press(keys);
        screen.shows(expected);
    }

    for pane in ["2", "3", "4", "7"] {
        screen.press(pane);
        screen.shows(r"\u{1b}");
    }
    quit(top, screen);
}

#[test]
fn top_restores_the_terminal_on_sigterm_and_exits_on_hangup() {
    let (_repository, _agent, top, mut screen) = start_top_with_request();
    top.signal(Signal::TERM);
    screen.drain();
    assert!(screen.is_restored());
    assert_eq!(top.finish().exit, 143);

    let (_repository, _agent, top, screen) = start_top_with_request();
    drop(screen);
    assert!([0, 1, 129].contains(&top.finish().exit));
}

#[test]
fn layout_follows_the_window_size() {
    let (_repository, _agent, top, mut screen) = start_top_with_request();

    screen.resize(LARGE);
    screen.shows("votes  ");

    screen.resize((30, 6));
    screen.until(|text| text.contains("1 Status") && !text.contains("votes"));

    screen.resize((2, 1));
    quit(top, screen);
}

#[test]
fn outage_is_shown_above_the_last_known_state() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url());
    terminal.agent("ann").data(&["agents", "register"]);
    let (top, mut screen) = terminal.on_screen(SMALL, &["top"]);
    screen.shows("ann ");

    server.kill9();
    let during_outage = screen.until(|text| text.lines().nth(1).is_some_and(|bar| bar.contains("edis")));
    assert!(during_outage.contains("ann "), "{during_outage}");

    screen.resize((2, 1));
    screen.resize(SMALL);
    server.restart();
    screen.until(|text| text.lines().nth(1).is_some_and(|bar| !bar.contains("edis")));
    quit(top, screen);
}

#[test]
fn top_without_a_terminal_suggests_status() {
    let output = Repository::new().terminal().run(&["top"]);
    assert!(
        output.exit == 2 && output.stderr.contains("agentcoord status"),
        "{}",
        output.stderr
    );
}
