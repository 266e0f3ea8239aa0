//! The board, the audit log and the export.

use serde_json::json;

use crate::support::terminal::{Repository, Transcript};

#[test]
fn threads_are_posted_answered_and_resolved() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("LOGNAME", "eve");
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");
    let mut transcript = Transcript::new(&repository);

    transcript.run("eve", &terminal, &["board"]);
    transcript.run("eve", &terminal, &["board", "post", "Release on Friday"]);

    let args = [
        "board",
        "post",
        "Auth is broken",
        "Tokens expire\nat once",
        "--priority",
        "high",
        "--tag",
        "auth",
    ];
    transcript.run("ann", &ann, &[&args[..], &["--link", "src/auth.rs"]].concat());
    transcript.run("ben", &ben, &["board"]);

    let id = ben.data(&["board"])["items"][0]["id"].as_str().unwrap().to_owned();
    transcript.run("ben", &ben, &["board", "reply", &id, "I have seen it too"]);
    transcript.run("eve", &terminal, &["board", "show", &id]);

    transcript.run("ann", &ann, &["board", "resolve", &id]);
    transcript.run("ben", &ben, &["board"]);
    transcript.run("ben", &ben, &["board", "--status", "resolved"]);

    transcript.run("ben", &ben, &["board", "reply", "0123abcd", "?"]);
    transcript.run("ben", &ben, &["board", "reply", &id, " "]);
    transcript.run("ben", &ben, &["board", "post", ""]);
    transcript.run("ben", &ben, &["board", "post", "x", "--priority", "urgent"]);

    transcript.check("board");
}

#[test]
fn concurrent_replies_are_all_kept() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let id = terminal.data(&["board", "post", "Roll call"])["thread"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    let names: Vec<String> = (0..8).map(|n| format!("agent-{n}")).collect();

    let replies: Vec<_> = names
        .iter()
        .map(|name| terminal.agent(name).start(&["board", "reply", &id, name]))
        .collect();
    for reply in replies {
        assert_eq!(reply.finish().exit, 0);
    }

    let thread = terminal.data(&["board", "show", &id[..5]]);
    let messages = thread["thread"]["messages"].as_array().unwrap();
    let mut contents: Vec<&str> = messages
        .iter()
        .map(|message| message["content"].as_str().unwrap())
        .collect();
    contents.sort_unstable();
    assert_eq!(contents, names);
    assert!(
        messages
            .iter()
            .enumerate()
            .all(|(index, message)| message["number"] == json!(index + 1))
    );
}

#[test]
fn messages_reach_their_recipients_and_are_marked_read_once_shown() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("LOGNAME", "eve");
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");
    let mut transcript = Transcript::new(&repository);

    assert_eq!(
        terminal.run(&["agents", "register", "ben", "--role", "reviewer"]).exit,
        0
    );

    transcript.run(
        "ann",
        &ann,
        &["board", "post", "Look at auth", "is it safe?", "--to", "@reviewer"],
    );
    transcript.run(
        "ann",
        &ann,
        &["board", "post", "Lunch?", "@ben and human:eve", "--to", "human:eve"],
    );

    transcript.run("ben", &ben, &["board", "read", "--peek", "--limit", "1"]);
    transcript.run("ben", &ben, &["board", "read"]);
    transcript.run("ben", &ben, &["board", "read"]);
    transcript.run("ben", &ben, &["board", "read", "--wait", "0"]);

    let id = ben.data(&["board", "list", "--agent", "ann"])["items"][0]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    transcript.run("eve", &terminal, &["board", "reply", &id, "at noon", "--key", "noon"]);
    transcript.run("eve", &terminal, &["board", "reply", &id, "at noon", "--key", "noon"]);
    transcript.run("ann", &ann, &["board", "read", "--json", "--peek"]);

    assert_eq!(ben.run(&["agents", "deregister"]).exit, 0);
    transcript.run("ann", &ann, &["board", "reply", &id, "see you", "--resolve"]);
    transcript.run("ann", &ann, &["board", "reopen", &id, "-m", "no, tomorrow"]);
    transcript.run(
        "ann",
        &ann,
        &["board", "update", &id, "--priority", "low", "--tag", "food"],
    );
    transcript.run("ann", &ann, &["board", "update", &id]);
    transcript.run("ann", &ann, &["board", "list", "--tag", "food"]);

    transcript.run("ann", &ann, &["board", "search", "NOON"]);
    transcript.run("ann", &ann, &["board", "search", "auth"]);
    transcript.run("ann", &ann, &["board", "search", "nowhere"]);

    transcript.run("ann", &ann, &["board", "post", "Hi", "there", "--to", "@reviewers"]);
    transcript.run("ann", &ann, &["board", "post", "Hi", "there", "--to", "@"]);

    transcript.check("inbox");
}

#[test]
fn agents_that_share_a_cache_file_are_each_told_of_a_message_once() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("AGENTCOORD_NAMESPACE", "shop");
    let file_of = |name: &str| agentcoord::core::op::sha256(format!("shop/{name}").as_bytes())[..2].to_owned();
    let mut others = (0..10_000).map(|number| format!("ben{number}"));
    let other = others.find(|name| file_of(name) == file_of("ann")).unwrap();

    let names = ["ann", &other];
    for name in names {
        terminal.data(&["agents", "register", name]);
        terminal.data(&["board", "post", "Hello", "there", "--to", name]);
    }

    for is_first_time in [true, false] {
        for name in names {
            let stderr = terminal.agent(name).run(&["locks", "acquire", name]).stderr;
            assert_eq!(stderr.contains("1 new message"), is_first_time, "{name}: {stderr}");
        }
    }
}

#[test]
fn message_stays_unread_if_it_cannot_be_printed() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");

    ben.data(&["agents", "register", "ben"]);
    ann.data(&["board", "post", "Hello", "ben", "--to", "ben"]);

    // The read end of the pipe is closed before the command writes.
    let mut command = ben.command(&["board", "read"]);
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let status = command.stdout(writer).spawn().unwrap().wait().unwrap();
    assert_eq!(status.code(), Some(0));
    assert_eq!(ben.data(&["board", "read"])["items"].as_array().unwrap().len(), 1);
    assert_eq!(ben.data(&["board", "read"])["items"].as_array().unwrap().len(), 0);
}

#[test]
fn read_waits_until_a_message_arrives() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let ann = terminal.agent("ann");
    let ben = terminal.agent("ben");

    ben.data(&["agents", "register", "ben"]);
    let reading = ben.start(&["board", "read", "--wait", "1m", "-o", "id"]);
    let posted = ann.data(&["board", "post", "Hello", "there", "--to", "ben"]);

    let output = reading.finish();
    assert_eq!(
        (output.exit, output.stdout.trim()),
        (0, posted["thread"]["id"].as_str().unwrap()),
        "{}",
        output.stderr
    );
}

#[test]
fn decisions_are_logged_and_can_be_queried() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("LOGNAME", "eve");
    let ann = terminal.agent("ann");
    let mut transcript = Transcript::new(&repository);

    transcript.run(
        "ann",
        &ann,
        &["audit", "log", "architecture", "one queue for all", "simpler"],
    );
    transcript.run("eve", &terminal, &["audit", "log", "release", "v2", "tested"]);

    transcript.run("eve", &terminal, &["audit"]);
    transcript.run("eve", &terminal, &["audit", "list", "--agent", "ann", "-o", "id"]);
    transcript.run(
        "eve",
        &terminal,
        &["audit", "list", "--type", "release", "--since", "1h"],
    );
    transcript.run("eve", &terminal, &["audit", "list", "--since", "2999-01-01T00:00:00Z"]);
    transcript.run("eve", &terminal, &["audit", "list", "--limit", "1"]);
    transcript.run("eve", &terminal, &["audit", "list", "--limit", "1", "--cursor", "2"]);

    transcript.run("eve", &terminal, &["audit", "list", "--since", "yesterday"]);
    transcript.run("eve", &terminal, &["audit", "log", "", "x", "y"]);
    transcript.run(
        "agent",
        &terminal.clone().variable("CURSOR_AGENT", "1"),
        &["audit", "log", "x", "y", "z"],
    );

    transcript.check("audit");
}

#[test]
fn export_overwrites_only_its_own_files() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");

    ann.data(&["locks", "acquire", "src/a|b.rs", "-m", "<b>why</b>"]);
    ann.data(&["tasks", "add", "Do | it"]);
    ann.data(&["tasks", "claim"]);
    ann.data(&["board", "post", "![Hello](x)", "# no heading\n\u{1b}[31m"]);
    assert_eq!(ann.run(&["export", "--dir", "src"]).exit, 0);

    let read = |name: &str| std::fs::read_to_string(repository.root().join("src").join(name)).unwrap();
    let status = read("STATUS.md");
    let board = read("BOARD.md");
    assert!(status.contains(r"| src/a\|b.rs | ann | &lt;b>why&lt;/b> |"), "{status}");
    assert!(status.contains("| Do \\| it | claimed | ann |"), "{status}");
    assert!(
        board.contains(r"## !\[Hello\](x)") && board.contains("    # no heading\n    \\u{1b}[31m\n"),
        "{board}"
    );
    assert_eq!(
        ann.run(&["export", "--dir", "src"]).exit,
        0,
        "it overwrites its own files"
    );

    std::fs::write(repository.root().join("src/BOARD.md"), "my own").unwrap();
    let output = ann.run(&["export", "--dir", "src"]);
    assert_eq!(output.exit, 5, "{}", output.stderr);
    assert_eq!(read("BOARD.md"), "my own");
    assert_eq!(ann.run(&["export", "--dir", "src", "--force"]).exit, 0);
    assert_eq!(ann.run(&["export", "--dir", "nowhere"]).exit, 2);
}

#[test]
fn export_lists_every_failed_task() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let lines: String = (0..501)
        .map(|number| format!("{{\"title\": \"task {number}\"}}\n"))
        .collect();
    std::fs::write(repository.root().join("tasks.jsonl"), lines).unwrap();
    terminal.data(&["tasks", "import", "tasks.jsonl"]);

    let output = terminal.run(&[
        "tasks",
        "work",
        "--until-empty",
        "--concurrency",
        "20",
        "--fatal",
        "1",
        "--",
        "false",
    ]);
    assert_eq!(output.exit, 8);

    terminal.data(&["export"]);
    let status = std::fs::read_to_string(repository.root().join("STATUS.md")).unwrap();
    assert_eq!(status.matches("| failed |").count(), 501);
}

#[test]
fn thread_list_shows_the_total() {
    let repository = Repository::new();
    let eve = repository.terminal().variable("LOGNAME", "eve");

    for (title, tag) in [("one", "a"), ("two", "a"), ("three", "b")] {
        eve.data(&["board", "post", title, "--tag", tag]);
    }

    assert_eq!(eve.data(&["board", "--limit", "1"])["total"], 3);
    assert_eq!(eve.data(&["board", "--limit", "1", "--tag", "a"])["total"], 2);

    let stdout = eve.run(&["board", "--limit", "2"]).stdout;
    assert!(stdout.contains("2 of 3   next page: --cursor "), "{stdout}");
}
