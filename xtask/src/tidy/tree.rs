//! The repository's text files: those that git tracks, plus untracked ones that aren't ignored.

use std::fs;
use std::process::Command;

use anyhow::Result;

use crate::command;

/// A text file.
#[derive(Debug)]
pub(crate) struct File {
    /// The path relative to the root, with `/` as the separator.
    pub(crate) path: String,
    /// Its text.
    pub(crate) text: String,
}

impl File {
    /// Returns whether it is a Rust file.
    pub(crate) fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }

    /// Returns whether it's a test or an example. These are subject to fewer rules than libraries.
    pub(crate) fn is_test(&self) -> bool {
        ["tests/", "examples/", "benches/"]
            .iter()
            .any(|f| self.path.contains(&format!("/{f}")) || self.path.starts_with(f))
    }

    /// Returns the lines of code with their 1-based numbers, skipping comment lines and any trailing test module.
    pub(crate) fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        let tests = ["#[cfg(test)]\nmod ", "#[cfg(all(test, unix))]\nmod "];
        let end = tests
            .iter()
            .find_map(|tests| self.text.find(tests))
            .unwrap_or(self.text.len());
        self.text[..end]
            .lines()
            .enumerate()
            .filter(|(_, l)| !l.trim_start().starts_with("//"))
            .map(|(n, l)| (n + 1, l))
    }
}

/// All text files in the repository.
#[derive(Debug)]
pub(crate) struct Tree(Vec<File>);

impl Tree {
    /// Reads the repository.
    pub(crate) fn read() -> Result<Self> {
        let root = command::root();
        let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
        let list = command::output(Command::new("git").args(list).current_dir(&root))?;
        let mut files = Vec::new();
        for path in list.split('\0').filter(|path| !path.is_empty()) {
            // Skips files that are deleted but still in the index, and files that are not text.
            if let Ok(text) = fs::read_to_string(root.join(path)) {
                files.push(File {
                    path: path.to_owned(),
                    text,
                });
            }
        }
        Ok(Self(files))
    }

    /// Returns all files.
    pub(crate) fn files(&self) -> impl Iterator<Item = &File> {
        self.0.iter()
    }

    /// Returns the Rust files.
    pub(crate) fn rust(&self) -> impl Iterator<Item = &File> {
        self.files().filter(|f| f.is_rust())
    }

    /// Creates a fake tree for tests.
    #[cfg(test)]
    pub(crate) fn of(files: &[(&str, &str)]) -> Self {
        Self(
            files
                .iter()
                .map(|(path, text)| File {
                    path: (*path).to_owned(),
                    text: (*text).to_owned(),
                })
                .collect(),
        )
    }
}

/// Returns every place where a file's code contains one of these words, as `path:line: word`.
pub(crate) fn uses(file: &File, words: &[&str]) -> Vec<String> {
    let hits = file.code().flat_map(|(number, line)| {
        words
            .iter()
            .filter(|word| contains(line, word))
            .map(move |word| format!("{}:{number}: {word}", file.path))
    });
    hits.collect()
}

/// Returns whether a line contains a word. The end of a longer name doesn't count, so `ModeFile::open` doesn't match
/// `File::open`.
fn contains(line: &str, word: &str) -> bool {
    let in_name = |c: char| c.is_alphanumeric() || c == '_';
    line.match_indices(word)
        .any(|(at, _)| !word.starts_with(in_name) || !line[..at].ends_with(in_name))
}
