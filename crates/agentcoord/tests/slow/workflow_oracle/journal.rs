//! What a generated handler has done in all its runs, kept in a file that outlives the worker.

use std::collections::{HashMap, HashSet};
use std::io::Write;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Event {
    /// A step's function was called. Its input sums up what the handler had seen.
    Called { step: String, input: u64 },
    /// The handler got a step's result, which repeats the input that produced it.
    Got { step: String, input: u64, echo: u64 },
    /// The handler got the outcome of the wait with this label, which may have been open beside its `rivals`.
    Ended { wait: String, rivals: Vec<String> },
    /// The worker could have been killed here.
    Opportunity,
    /// A run of the handler began.
    Began,
    /// An error or a panic ended the handler, or its task was retried by hand.
    GaveUp,
}

/// When some waits are known to have ended in storage, by their labels, in microseconds since the Unix epoch.
pub(super) type Endings = HashMap<String, RangeInclusive<u128>>;

#[derive(Clone)]
pub(super) struct Journal(PathBuf);

impl Journal {
    pub(super) fn of(directory: &Path, task: &str) -> Self {
        Self(directory.join(format!("{task}.events")))
    }

    pub(super) fn record(&self, event: &Event) {
        let line = format!("\n{}", serde_json::to_string(event).unwrap());
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(&self.0)
            .unwrap();
        file.write_all(line.as_bytes()).unwrap();
    }

    pub(super) fn read(&self) -> Vec<Event> {
        let text = std::fs::read_to_string(&self.0).unwrap_or_default();
        // A kill can cut a line short, and another thread may be halfway through one.
        text.lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    }

    /// If the handler has had this step's result before, returns how many results have been replayed so far.
    pub(super) fn count_replays(&self, step: &str) -> Option<usize> {
        let got = self.read().into_iter().filter_map(|event| match event {
            Event::Got { step, .. } => Some(step),
            _ => None,
        });
        let got = Vec::from_iter(got);
        let distinct: HashSet<&str> = got.iter().map(String::as_str).collect();
        distinct.contains(step).then(|| got.len() - distinct.len())
    }

    /// Returns the first sign that a replay has changed what the handler does.
    pub(super) fn find_violation(&self) -> Option<String> {
        let mut finished = Vec::new();
        let mut inputs = HashMap::new();
        let mut has_given_up = false;

        for event in self.read() {
            match event {
                Event::Called { step, .. } if finished.contains(&step) => {
                    return Some(format!("`{step}` ran again after the handler had got its result"));
                }
                Event::Called { step, input } => {
                    if inputs
                        .insert(step.clone(), input)
                        .is_some_and(|earlier| earlier != input)
                    {
                        return Some(format!("`{step}` was resumed with another input"));
                    }
                }
                Event::Got { step, input, echo } if input != echo => {
                    return Some(format!("`{step}` returned the result for another input"));
                }
                Event::Got { step, .. } => finished.push(step),
                Event::GaveUp => has_given_up = true,
                // Failures may have been forgotten, so the steps that weren't saved may get other inputs.
                Event::Began if std::mem::take(&mut has_given_up) => inputs.clear(),
                Event::Began | Event::Ended { .. } | Event::Opportunity => {}
            }
        }
        None
    }

    /// Returns the first wait that the handler got before one that had ended earlier.
    pub(super) fn find_overtaking(&self, endings: &Endings) -> Option<String> {
        let mut delivered = HashSet::new();
        for event in self.read() {
            let Event::Ended { wait, rivals } = event else { continue };
            let is_overtaken = |rival: &&String| {
                let times = endings.get(*rival).zip(endings.get(&wait));
                !delivered.contains(*rival) && times.is_some_and(|(rival, own)| rival.end() < own.start())
            };
            if let Some(rival) = rivals.iter().find(is_overtaken) {
                return Some(format!("`{wait}` overtook `{rival}`: {endings:?}"));
            }
            delivered.insert(wait);
        }
        None
    }
}
