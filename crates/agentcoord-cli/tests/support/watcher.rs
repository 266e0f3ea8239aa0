//! A running `watch` command, and the events that it prints.

use std::io::{BufRead, BufReader, Lines};
use std::process::ChildStdout;

use serde_json::Value;

use super::terminal::{Running, Terminal};

/// A running watch, and its output.
pub(crate) struct Watcher {
    pub(crate) running: Running,
    pub(crate) lines: Lines<BufReader<ChildStdout>>,
}

impl Watcher {
    pub(crate) fn start(terminal: &Terminal, args: &[&str]) -> Self {
        let mut running = terminal.start(args);
        let lines = BufReader::new(running.child().stdout.take().unwrap()).lines();
        Self { running, lines }
    }

    pub(crate) fn read_line(&mut self) -> String {
        self.lines.next().expect("the watch exited early").unwrap()
    }

    pub(crate) fn read_json(&mut self) -> Value {
        serde_json::from_str(&self.read_line()).unwrap()
    }

    /// Reads events until one contains `word`, and returns their sequence numbers and text.
    pub(crate) fn read_until(&mut self, word: &str) -> Vec<(u64, String)> {
        let mut events = Vec::new();
        loop {
            let event = self.read_json();
            let text = event["text"]
                .as_str()
                .unwrap_or_else(|| panic!("not an event: {event}"))
                .to_owned();
            let found = text.contains(word);
            events.push((event["csn"].as_u64().unwrap(), text));
            if found {
                return events;
            }
        }
    }
}

pub(crate) fn assert_contiguous(events: &[(u64, String)]) {
    assert!(events.windows(2).all(|pair| pair[1].0 == pair[0].0 + 1), "{events:?}");
}

pub(crate) fn log_event(terminal: &Terminal, subject: &str) {
    terminal.data(&["audit", "log", "test", subject, "because"]);
}

pub(crate) fn check_events_arrive_exactly_once(terminal: &Terminal) {
    log_event(terminal, "first");
    let mut watcher = Watcher::start(terminal, &["watch", "--since", "0", "-o", "jsonl"]);

    let writers: Vec<_> = (0..4)
        .map(|writer| {
            let terminal = terminal.clone();
            std::thread::spawn(move || (0..6).for_each(|entry| log_event(&terminal, &format!("no. {writer}/{entry}"))))
        })
        .collect();
    writers.into_iter().for_each(|writer| writer.join().unwrap());
    log_event(terminal, "the end");

    let events = watcher.read_until("the end");
    assert_contiguous(&events);
    assert_eq!(events[0].0, 1);

    for (writer, entry) in (0..4).flat_map(|writer| (0..6).map(move |entry| (writer, entry))) {
        let word = format!("no. {writer}/{entry}");
        assert_eq!(
            events.iter().filter(|(_, text)| text.ends_with(&word)).count(),
            1,
            "{word}"
        );
    }

    // A watch that starts in the middle shows the same events.
    let middle = events[events.len() / 2].0;
    let end = events[events.len() - 1].0;
    let mut resumed = Watcher::start(terminal, &["watch", "--since", &middle.to_string(), "-o", "id"]);
    for expected in middle + 1..=end {
        assert_eq!(resumed.read_line(), expected.to_string());
    }
}
