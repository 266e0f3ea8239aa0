//! The dependencies of lines: keys of earlier lines, and existing tasks. They are looked up before anything is written.

use std::collections::BTreeMap;

use agentcoord::core::ids::IdPrefix;
use agentcoord::core::store::Backend;
use agentcoord::core::task::NewTask;
use agentcoord::{Error, Store};

use super::bad::{Bad, LISTED};
use super::line::Keys;
use crate::error::CliError;

/// Keys in one lookup.
const LOOK: usize = 1_000;

/// The words that lines depend on, each with its lines.
#[derive(Debug, Default)]
pub(super) struct Dependencies(BTreeMap<String, Vec<usize>>);

impl Dependencies {
    pub(super) fn note(&mut self, line: usize, words: Vec<String>) {
        for word in words {
            self.0.entry(word).or_default().push(line);
        }
    }

    /// Finds the line or the task of each word, and notes the lines with an unknown word.
    pub(super) async fn look_up(self, keys: &Keys, store: &Store, bad: &mut Bad) -> Result<Named, CliError> {
        let (mut of_lines, mut ids) = (Vec::new(), BTreeMap::<String, Vec<usize>>::new());
        for (word, lines) in self.0 {
            if let Some(first) = keys.line_of(&word) {
                // Tasks are created in the order of their lines, so the first one must exist when the other is written.
                for line in lines.into_iter().filter(|line| *line <= first) {
                    bad.note(
                        line,
                        format!("depends_on: `{word}` is the key of line {first}, which must come earlier"),
                    );
                }
                of_lines.push(word);
            } else if let Ok(id) = IdPrefix::parse("depends_on", &word) {
                ids.entry(id.as_str().to_owned()).or_default().extend(lines);
            } else {
                note_unknown(&word, lines, bad);
            }
        }
        note_missing(ids, store, bad).await?;
        let mut named = BTreeMap::new();
        for words in of_lines.chunks(LOOK) {
            let known = store
                .task_keys(&words.iter().map(String::as_str).collect::<Vec<_>>())
                .await?;
            named.extend(
                words
                    .iter()
                    .cloned()
                    .zip(known.into_iter().map(|known| Some(known?.key))),
            );
        }
        Ok(Named(named))
    }
}

/// Notes the lines that depend on a missing task, until the list is full.
async fn note_missing(mut ids: BTreeMap<String, Vec<usize>>, store: &Store, bad: &mut Bad) -> Result<(), CliError> {
    while !ids.is_empty() && bad.count <= LISTED {
        let prefixes: Result<Vec<_>, _> = ids.keys().map(|id| IdPrefix::parse("depends_on", id)).collect();
        match store.tasks().keys(&prefixes?).await {
            Ok(_) => break,
            Err(Error::NotFound { id, .. }) if ids.contains_key(&id) => {
                // Ids are looked up in order, so those before this one exist.
                ids = ids.split_off(&id);
                note_unknown(&id, ids.remove(&id).unwrap_or_default(), bad);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

fn note_unknown(word: &str, lines: Vec<usize>, bad: &mut Bad) {
    for line in lines {
        bad.note(
            line,
            format!("depends_on: `{word}` is neither the key of an earlier line nor the id of a task"),
        );
    }
}

/// The tasks of the lines that others depend on, by key. An id is none until its line is read again, unless the task
/// exists.
#[derive(Debug)]
pub(super) struct Named(BTreeMap<String, Option<String>>);

impl Named {
    pub(super) fn note(&mut self, task: &NewTask) {
        if let Some(id) = task.key.as_ref().and_then(|key| self.0.get_mut(key)) {
            id.get_or_insert_with(|| task.id.as_str().to_owned());
        }
    }

    /// Returns the ids that a line depends on, and whether one of them is the task of another line.
    pub(super) fn ids(&self, words: Vec<String>) -> Result<(Vec<String>, bool), String> {
        let mut follows = false;
        let id = |word: String| match self.0.get(&word) {
            Some(id) => {
                follows = true;
                id.clone()
                    .ok_or_else(|| format!("depends_on: `{word}` is no longer the key of an earlier line"))
            }
            None => IdPrefix::parse("depends_on", &word)
                .map(|id| id.as_str().to_owned())
                .map_err(|e| e.to_string()),
        };
        let ids = words.into_iter().map(id).collect::<Result<_, _>>()?;
        Ok((ids, follows))
    }
}
