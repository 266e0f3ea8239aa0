//! `watch` and `status --watch`: every event once and in order, after restarts and gaps, and the end with the reader.

use std::io::{BufRead, BufReader, Lines};
use std::process::ChildStdout;

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::Value;

use crate::terminal::{Repository, Running, Terminal};

/// A running watch, and its output.
struct Watcher {
    running: Running,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Watcher {
    fn start(terminal: &Terminal, words: &[&str]) -> Self {
        let mut running = terminal.start(words);
        let lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
        Self { running, lines }
    }

    fn line(&mut self) -> String {
        self.lines.next().expect("it goes on").unwrap()
    }

    fn object(&mut self) -> Value {
        serde_json::from_str(&self.line()).unwrap()
    }

    /// Returns the numbers and texts of all events up to the first one with a word.
    fn up_to(&mut self, word: &str) -> Vec<(u64, String)> {
        let mut seen = Vec::new();
        loop {
            let event = self.object();
            let text = event["text"]
                .as_str()
                .unwrap_or_else(|| panic!("no event: {event}"))
                .to_owned();
            let found = text.contains(word);
            seen.push((event["csn"].as_u64().unwrap(), text));
            if found {
                return seen;
            }
        }
    }
}

fn persistent() -> RedisServer {
    RedisServer::start_with(
        &RedisServer::binaries()[0],
        &["--appendonly", "yes", "--appendfsync", "always"],
    )
}

fn contiguous(seen: &[(u64, String)]) {
    assert!(seen.windows(2).all(|pair| pair[1].0 == pair[0].0 + 1), "{seen:?}");
}

fn log(terminal: &Terminal, what: &str) {
    terminal.data(&["audit", "log", "test", what, "because"]);
}

fn no_event_is_lost_or_told_twice(terminal: &Terminal) {
    log(terminal, "first");
    let mut watcher = Watcher::start(terminal, &["watch", "--since", "0", "-o", "jsonl"]);
    let writers: Vec<_> = (0..4)
        .map(|writer| {
            let terminal = terminal.clone();
            std::thread::spawn(move || (0..6).for_each(|turn| log(&terminal, &format!("no. {writer}/{turn}"))))
        })
        .collect();
    writers.into_iter().for_each(|writer| writer.join().unwrap());
    log(terminal, "the end");
    let seen = watcher.up_to("the end");
    contiguous(&seen);
    assert_eq!(seen[0].0, 1);
    for (writer, turn) in (0..4).flat_map(|writer| (0..6).map(move |turn| (writer, turn))) {
        let word = format!("no. {writer}/{turn}");
        assert_eq!(
            seen.iter().filter(|(_, text)| text.ends_with(&word)).count(),
            1,
            "{word}"
        );
    }
    // A watch from the middle on shows the same events.
    let (middle, end) = (seen[seen.len() / 2].0, seen[seen.len() - 1].0);
    let mut again = Watcher::start(terminal, &["watch", "--since", &middle.to_string(), "-o", "id"]);
    for expected in middle + 1..=end {
        assert_eq!(again.line(), expected.to_string());
    }
}

#[test]
fn no_event_is_lost_or_told_twice_on_files() {
    let repository = Repository::new();
    no_event_is_lost_or_told_twice(&repository.terminal());
}

#[test]
fn no_event_is_lost_or_told_twice_on_redis() {
    let (server, repository) = (RedisServer::start(), Repository::new());
    no_event_is_lost_or_told_twice(&repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url()));
}

#[test]
fn watch_goes_on_after_a_restart_of_redis() {
    let (mut server, repository) = (persistent(), Repository::new());
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    log(&terminal, "before");
    let mut watcher = Watcher::start(&terminal, &["-q", "watch", "--since", "0", "-o", "jsonl"]);
    let mut seen = watcher.up_to("before");
    server.kill9();
    server.restart();
    log(&terminal, "after");
    seen.extend(watcher.up_to("after"));
    contiguous(&seen);
}

#[test]
fn command_that_waits_brings_redis_back() {
    let (mut server, repository) = (persistent(), Repository::new());
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    let terminal = terminal.variable("AGENTCOORD_RETURN_AFTER", "200ms");
    log(&terminal, "before");
    server.kill9();
    log(&terminal, "on files");
    let mut watcher = Watcher::start(&terminal, &["-q", "watch", "--since", "0", "-o", "jsonl"]);
    watcher.up_to("on files");
    server.restart();
    watcher.up_to("files to redis");
}

#[test]
fn events_that_the_log_no_longer_keeps_are_shown_as_a_gap() {
    let (server, repository) = (RedisServer::start(), Repository::new());
    let terminal = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", &server.url())
        .flag("--namespace")
        .flag("shop");
    log(&terminal, "first");
    log(&terminal, "second");
    // As if the log had dropped its oldest event.
    assert_eq!(server.command(&["XTRIM", "ac:{shop}:1:events", "MINID", "2-0"]), ":1");
    let mut watcher = Watcher::start(&terminal, &["-q", "watch", "--since", "0", "-o", "jsonl"]);
    let gap = watcher.object();
    assert_eq!(
        (&gap["gap"]["from"], &gap["gap"]["to"]),
        (&1.into(), &1.into()),
        "{gap}"
    );
    assert_eq!(watcher.up_to("second")[0].0, 2);
}

#[test]
fn watch_goes_along_when_a_workspace_moves() {
    let (server, repository) = (RedisServer::start(), Repository::new());
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &server.url());
    log(&terminal, "on redis");
    let mut watcher = Watcher::start(&terminal, &["-q", "watch", "--since", "0", "-o", "jsonl"]);
    let mut seen = watcher.up_to("on redis");
    terminal.data(&["store", "use", "files"]);
    log(&terminal, "on files");
    seen.extend(watcher.up_to("on files"));
    terminal.data(&["store", "use", "redis"]);
    log(&terminal, "on redis again");
    seen.extend(watcher.up_to("on redis again"));
    contiguous(&seen);
}

#[test]
fn reader_that_goes_away_is_no_failure() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log(&terminal, "x");
    let mut watcher = Watcher::start(&terminal, &["watch", "--since", "0"]);
    watcher.line();
    // The watch ends although there are no further events.
    drop(watcher.lines);
    let said = watcher.running.finish();
    assert_eq!((said.exit, said.stderr.as_str()), (0, ""));
}

#[test]
fn signal_ends_a_watch() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log(&terminal, "x");
    let mut watcher = Watcher::start(&terminal, &["watch", "--since", "0"]);
    watcher.line();
    watcher.running.signal(rustix::process::Signal::INT);
    assert_eq!(watcher.running.finish().exit, 130);
}

#[test]
fn events_are_told_in_words_and_escaped() {
    let repository = Repository::new();
    let (ann, eve) = (
        repository.terminal().agent("ann"),
        repository.terminal().variable("LOGNAME", "eve"),
    );
    let mut watcher = Watcher::start(&eve, &["watch", "--since", "0"]);
    let mut said = Vec::new();
    let mut next = |watcher: &mut Watcher| {
        let line = watcher.line();
        said.push(
            line.splitn(3, "  ")
                .nth(2)
                .unwrap_or_else(|| panic!("{line}"))
                .to_owned(),
        );
    };
    ann.data(&["locks", "acquire", "src/a.rs", "-m", "evil \u{1b}[2J"]);
    ann.data(&["locks", "release", "src/a.rs"]);
    ann.data(&["tasks", "add", "Do it"]);
    let task = ann.data(&["tasks", "claim"])["task"]["id"].as_str().unwrap().to_owned();
    ann.data(&["tasks", "done", &task]);
    let thread = eve.data(&["board", "post", "Hello", "@ann"])["thread"]["id"]
        .as_str()
        .unwrap()
        .to_owned();
    log(&eve, "the end");
    for _ in 0..8 {
        next(&mut watcher);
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
    assert_eq!(said, expected);
}

#[test]
fn status_is_told_again_whenever_something_happens() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let mut watcher = Watcher::start(&terminal, &["status", "--watch", "-o", "jsonl"]);
    assert_eq!(watcher.object()["tasks"]["pending"], 0);
    terminal.data(&["tasks", "add", "Do it"]);
    while watcher.object()["tasks"]["pending"] != 1 {}
    drop(watcher.lines);
    assert_eq!(watcher.running.finish().exit, 0);
}

#[test]
fn number_beyond_the_log_is_said_to_be_none_of_its_events() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    log(&terminal, "first");
    let mut watcher = Watcher::start(&terminal, &["watch", "--since", "2000", "-o", "jsonl"]);
    let ahead = watcher.object();
    assert_eq!(ahead["ahead"]["since"], 2000);
    log(&terminal, "second");
    assert_eq!(
        watcher.up_to("second")[0].0,
        ahead["ahead"]["last"].as_u64().unwrap() + 1
    );
    let mut watcher = Watcher::start(&terminal, &["watch", "--since", "2000"]);
    let line = watcher.line();
    assert!(
        line.starts_with("event 2000 is not in the log, which ends with event "),
        "{line}"
    );
}

#[test]
fn status_on_a_screen_follows_its_size_and_ends_with_q() {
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
    screen.resize((60, 40));
    screen.shows("…");
    screen.press("q");
    assert_eq!(running.finish().exit, 0);
}

#[test]
fn status_on_a_screen_outlives_an_outage() {
    let (mut server, repository) = (persistent(), Repository::new());
    let terminal = repository.on_redis(&server.url()).variable("COLUMNS", "");
    let (running, mut screen) = terminal.on_screen((200, 40), &["status", "--watch"]);
    screen.shows("tasks   none");
    server.kill9();
    screen.shows("; waiting");
    // A new size needs a new overview at once, which there is not.
    screen.resize((199, 40));
    screen.until(|text| text.matches("; waiting").count() == 2);
    server.restart();
    terminal.data(&["tasks", "add", "Do it"]);
    screen.shows("tasks   1 ready");
    screen.press("q");
    assert_eq!(running.finish().exit, 0);
}
