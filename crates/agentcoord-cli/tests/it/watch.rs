//! `watch` and `status --watch`: events arrive once and in order, even across restarts and gaps.

use agentcoord_testkit::redis_server::RedisServer;

use crate::support::terminal::Repository;
use crate::support::watcher::{Watcher, assert_contiguous, check_events_arrive_exactly_once, log_event};

fn start_persistent_redis() -> RedisServer {
    RedisServer::start_with(
        &RedisServer::binaries()[0],
        &["--appendonly", "yes", "--appendfsync", "always"],
    )
}

#[test]
fn events_arrive_exactly_once_on_redis() {
    let server = RedisServer::start();
    let repository = Repository::new();
    check_events_arrive_exactly_once(&repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url()));
}

#[test]
fn watch_continues_after_redis_restarts() {
    let mut server = start_persistent_redis();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());

    log_event(&terminal, "before");
    let mut watcher = Watcher::start(&terminal, &["-q", "watch", "--since", "0", "-o", "jsonl"]);
    let mut events = watcher.read_until("before");

    server.kill9();
    server.restart();
    log_event(&terminal, "after");

    events.extend(watcher.read_until("after"));
    assert_contiguous(&events);
}

#[test]
fn long_running_command_fails_back_to_redis() {
    let mut server = start_persistent_redis();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let terminal = terminal.variable("AGENTCOORD_RETURN_AFTER", "200ms");
    log_event(&terminal, "before");

    server.kill9();
    log_event(&terminal, "on files");
    let mut watcher = Watcher::start(&terminal, &["-q", "watch", "--since", "0", "-o", "jsonl"]);
    watcher.read_until("on files");

    server.restart();
    watcher.read_until("sqlite to redis");
}

#[test]
fn pruned_events_are_shown_as_a_gap() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", &server.url())
        .flag("--namespace")
        .flag("shop");

    log_event(&terminal, "first");
    log_event(&terminal, "second");
    // As if the log had dropped its oldest event.
    assert_eq!(server.command(&["XTRIM", "ac:{shop}:1:events", "MINID", "2-0"]), ":1");

    let mut watcher = Watcher::start(&terminal, &["-q", "watch", "--since", "0", "-o", "jsonl"]);
    let gap = watcher.read_json();
    assert_eq!(
        (&gap["gap"]["from"], &gap["gap"]["to"]),
        (&1.into(), &1.into()),
        "{gap}"
    );
    assert_eq!(watcher.read_until("second")[0].0, 2);
}

#[test]
fn watch_follows_a_backend_switch() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());

    log_event(&terminal, "on redis");
    let mut watcher = Watcher::start(&terminal, &["-q", "watch", "--since", "0", "-o", "jsonl"]);
    let mut events = watcher.read_until("on redis");

    terminal.data(&["store", "use", "sqlite"]);
    log_event(&terminal, "on files");
    events.extend(watcher.read_until("on files"));

    terminal.data(&["store", "use", "redis"]);
    log_event(&terminal, "on redis again");
    events.extend(watcher.read_until("on redis again"));

    assert_contiguous(&events);
}

#[test]
fn watch_exits_successfully_when_its_reader_is_gone() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log_event(&terminal, "x");
    let mut watcher = Watcher::start(&terminal, &["watch", "--since", "0"]);
    watcher.read_line();

    // The watch exits even though it has no further events to write.
    drop(watcher.lines);
    let output = watcher.running.finish();
    assert_eq!((output.exit, output.stderr.as_str()), (0, ""));
}

#[test]
fn signal_stops_a_watch() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log_event(&terminal, "x");
    let mut watcher = Watcher::start(&terminal, &["watch", "--since", "0"]);
    watcher.read_line();

    watcher.running.signal(rustix::process::Signal::INT);
    assert_eq!(watcher.running.finish().exit, 130);
}

#[test]
fn events_are_described_in_words_and_escaped() {
    let repository = Repository::new();
    let ann = repository.terminal().agent("ann");
    let eve = repository.terminal().variable("LOGNAME", "eve");
    let mut watcher = Watcher::start(&eve, &["watch", "--since", "0"]);

    ann.data(&["locks", "acquire", "src/a.rs", "-m", "evil \u{1b}[2J"]);
    ann.data(&["locks", "release", "src/a.rs"]);
    ann.data(&["tasks", "add", "Do it"]);
    let task = ann.data(&["tasks", "claim"])["task"]["id"].as_str().unwrap().to_owned();
    ann.data(&["tasks", "done", &task]);
    let thread = eve.data(&["board", "post", "Hello", "@ann"])["thread"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    log_event(&eve, "the end");

    let mut descriptions = Vec::new();
    for _ in 0..8 {
        let line = watcher.read_line();
        let description = line.splitn(3, "  ").nth(2).unwrap_or_else(|| panic!("{line}"));
        descriptions.push(description.to_owned());
    }

    let expected = [
        "ann registered (agent)".to_owned(),
        r"ann locked src/a.rs: evil \u{1b}[2J".to_owned(),
        "ann released src/a.rs".to_owned(),
        format!("ann added {task} Do it"),
        format!("ann claimed {task} Do it"),
        format!("ann completed {task} Do it"),
        format!("human:eve opened {thread} Hello"),
        "human:eve logged test: the end".to_owned(),
    ];
    assert_eq!(descriptions, expected);
}

#[test]
fn status_is_printed_again_after_every_change() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut watcher = Watcher::start(&terminal, &["status", "--watch", "-o", "jsonl"]);
    assert_eq!(watcher.read_json()["tasks"]["pending"], 0);

    terminal.data(&["tasks", "add", "Do it"]);
    while watcher.read_json()["tasks"]["pending"] != 1 {}

    drop(watcher.lines);
    assert_eq!(watcher.running.finish().exit, 0);
}

#[test]
fn since_beyond_the_end_of_the_log_is_reported() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log_event(&terminal, "first");
    let mut watcher = Watcher::start(&terminal, &["watch", "--since", "2000", "-o", "jsonl"]);

    let ahead = watcher.read_json();
    assert_eq!(ahead["ahead"]["since"], 2000);

    log_event(&terminal, "second");
    assert_eq!(
        watcher.read_until("second")[0].0,
        ahead["ahead"]["last"].as_u64().unwrap() + 1
    );

    let mut watcher = Watcher::start(&terminal, &["watch", "--since", "2000"]);
    let line = watcher.read_line();
    assert!(
        line.starts_with("event 2000 is not in the log, which ends with event "),
        "{line}"
    );
}

#[test]
fn status_screen_follows_the_window_size_and_quits_on_q() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("COLUMNS", "");
    terminal.agent("ann").data(&[
        "agents",
        "register",
        "--working-on",
        "a long text that only a wide screen shows",
    ]);

    let (running, mut screen) = terminal.on_screen((100, 40), &["status", "--watch"]);
    screen.shows("only a wide screen shows");

    screen.resize((45, 40));
    screen.shows("…");

    screen.press("q");
    assert_eq!(running.finish().exit, 0);
}

#[test]
fn status_screen_survives_an_outage() {
    let mut server = start_persistent_redis();
    let repository = Repository::new();
    let terminal = repository.on_redis(&server.url()).variable("COLUMNS", "");
    let (running, mut screen) = terminal.on_screen((200, 40), &["status", "--watch"]);
    screen.shows("tasks   none");

    server.kill9();
    screen.shows("; waiting");

    // A resize triggers an immediate refresh, which fails too.
    screen.resize((199, 40));
    screen.until(|text| text.matches("; waiting").count() == 2);

    server.restart();
    terminal.data(&["tasks", "add", "Do it"]);
    screen.shows("tasks   1 ready");

    screen.press("q");
    assert_eq!(running.finish().exit, 0);
}
