//! Reads a diff file by file. Each has its own limit, so that a lockfile can't hide the code that comes after it.

use std::io::{self, BufRead, BufReader, Read};
use std::process::Stdio;

use agentcoord_git::{CommitId, Git};

const MAX_FILES: usize = 1_000;
/// These limits are for the page, so each line also counts with its markup.
const MAX_FILE_BYTES: usize = 200_000;
const MAX_TOTAL_BYTES: usize = 2_000_000;
const MARKUP_BYTES: usize = 50;

#[derive(Debug, Default)]
pub(crate) struct Diff {
    pub(crate) files: Vec<FileDiff>,
    /// How many more files there are.
    pub(crate) omitted: usize,
}

#[derive(Debug, Default)]
pub(crate) struct FileDiff {
    /// Its path after the change.
    pub(crate) path: String,
    /// What the lines don't show, such as a rename.
    pub(crate) notes: Vec<String>,
    pub(crate) lines: Vec<Line>,
    /// The counts include the lines that were cut.
    pub(crate) added: u64,
    pub(crate) removed: u64,
    pub(crate) is_cut: bool,
    bytes: usize,
    /// The old and the new number of the next line, once a hunk has begun.
    position: Option<(u64, u64)>,
}

/// A line, with its number in each version that has it. A hunk's header has neither.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) old: Option<u64>,
    pub(crate) new: Option<u64>,
    text: String,
}

impl Line {
    pub(crate) fn is_change(&self) -> bool {
        self.old.is_some() != self.new.is_some()
    }

    pub(crate) fn split_sign(&self) -> (&str, &str) {
        if self.text.starts_with(['+', '-', ' ']) {
            self.text.split_at(1)
        } else {
            ("", &self.text)
        }
    }
}

impl Diff {
    pub(crate) fn read(git: &Git, base: &CommitId, tip: &CommitId) -> io::Result<Self> {
        let mut child = git
            .program("git")
            .args(["-c", "core.quotePath=false", "diff-tree", "--patch", "--find-renames"])
            .args([base.as_str(), tip.as_str(), "--"])
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let diff = child.stdout.take().map(|patch| Self::parse(BufReader::new(patch)));

        match (child.wait()?, diff) {
            (status, Some(diff)) if status.success() => diff,
            (status, _) => Err(io::Error::other(format!("`git diff-tree` failed ({status})"))),
        }
    }

    fn parse(mut patch: impl BufRead) -> io::Result<Self> {
        let mut diff = Self::default();
        let mut limit = MAX_FILE_BYTES;

        while let Some(line) = read_line(&mut patch)? {
            match (line.strip_prefix("diff --git "), diff.files.len()) {
                (Some(_), MAX_FILES) => diff.omitted += 1,
                (Some(paths), _) => {
                    // If there are many long files, it's still only the longest that lose anything.
                    while diff.files.iter().map(|file| file.bytes).sum::<usize>() > MAX_TOTAL_BYTES {
                        limit -= limit / 4;
                        diff.files.iter_mut().for_each(|file| file.cut_to(limit));
                    }
                    diff.files.push(FileDiff::named(paths));
                }
                (None, _) => {
                    if diff.omitted == 0
                        && let Some(file) = diff.files.last_mut()
                    {
                        file.push(line);
                        file.cut_to(limit);
                    }
                }
            }
        }
        Ok(diff)
    }
}

impl FileDiff {
    /// `paths` is the rest of a `diff --git` line, such as `a/main.rs b/main.rs`.
    fn named(paths: &str) -> Self {
        // Unless the file was renamed, that's one path twice. It may contain " b/", so we split in the middle.
        let second = paths.get(paths.len() / 2 + 1..).unwrap_or(paths);
        Self {
            path: second.replacen("b/", "", 1),
            ..Self::default()
        }
    }

    fn push(&mut self, text: String) {
        self.position = parse_hunk_header(&text).or(self.position);
        let Some((next_old, next_new)) = &mut self.position else {
            return self.read_header(&text);
        };

        let take = |next: &mut u64| Some(std::mem::replace(next, *next + 1));
        let (old, new) = match text.chars().next() {
            Some('+') => {
                self.added += 1;
                (None, take(next_new))
            }
            Some('-') => {
                self.removed += 1;
                (take(next_old), None)
            }
            Some(' ') | None => (take(next_old), take(next_new)),
            Some(_) => (None, None),
        };
        if !self.is_cut {
            self.bytes += text.len() + MARKUP_BYTES;
            self.lines.push(Line { old, new, text });
        }
    }

    fn read_header(&mut self, line: &str) {
        let note = match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            ["rename", "to", path] => return path.clone_into(&mut self.path),
            ["rename", "from", path] => format!("renamed from {path}"),
            ["new", "mode", mode] => format!("mode changed to {mode}"),
            [change @ ("new" | "deleted"), "file", _] => change.to_owned(),
            ["Binary", ..] => "binary".to_owned(),
            _ => return,
        };
        self.notes.push(note);
    }

    fn cut_to(&mut self, limit: usize) {
        while self.bytes > limit
            && let Some(line) = self.lines.pop()
        {
            self.bytes -= line.text.len() + MARKUP_BYTES;
            self.is_cut = true;
        }
    }
}

/// Only reads as much of a line as a file may have, since a minified one can be huge.
fn read_line(patch: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    if patch
        .by_ref()
        .take(MAX_FILE_BYTES as u64)
        .read_until(b'\n', &mut line)?
        == 0
    {
        return Ok(None);
    }
    if line.pop_if(|last| *last == b'\n').is_none() {
        patch.skip_until(b'\n')?;
    }
    Ok(Some(String::from_utf8_lossy(&line).into_owned()))
}

/// Returns the numbers of the first lines, which are 3 and 5 for `@@ -3,2 +5 @@`.
fn parse_hunk_header(line: &str) -> Option<(u64, u64)> {
    let (old, new) = line.strip_prefix("@@ -")?.split_once(" +")?;
    let parse_start = |range: &str| range.split([',', ' ']).next()?.parse().ok();
    Some((parse_start(old)?, parse_start(new)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(sections: &[&str]) -> Vec<FileDiff> {
        let patch = format!("diff --git {}\n", sections.join("\ndiff --git "));
        Diff::parse(patch.as_bytes()).expect("a diff").files
    }

    #[test]
    fn file_is_named_by_its_whole_new_path() {
        for (section, path) in [
            ("a/main.rs b/main.rs\nindex 1..2\n@@ -1 +1 @@\n+rename to x", "main.rs"),
            ("a/plan b/x b/plan b/x\nnew file mode 100644", "plan b/x"),
            ("a/x b/plan b/x\nrename from x\nrename to plan b/x", "plan b/x"),
            (r#""a/x\ty" "b/x\ty""#, r#""x\ty""#),
        ] {
            assert_eq!(parse(&[section])[0].path, path);
        }
    }

    #[test]
    fn lines_are_numbered_in_both_versions() {
        let files = parse(&[
            "a/x b/x\n--- a/x\n+++ b/x\n@@ -3,2 +5,2 @@\n a\n--- b\n+++ c\n@@ -9 +11 @@\n-d\n\\ No newline\n+e",
        ]);

        let numbers = files[0]
            .lines
            .iter()
            .map(|line| (line.old.unwrap_or(0), line.new.unwrap_or(0)));
        let expected = [(0, 0), (3, 5), (4, 0), (0, 6), (0, 0), (9, 0), (0, 0), (0, 11)];
        assert_eq!(numbers.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn long_files_do_not_hide_a_short_one() {
        let lockfile = format!("a/lock b/lock\n@@ -0,0 +1,5000 @@{}", "\n+x".repeat(5_000));
        let minified = format!("a/min b/min\n@@ -0,0 +1 @@\n{}", "+".repeat(MAX_FILE_BYTES * 2));
        let mut sections = vec![lockfile.as_str(); 20];
        sections.extend([&minified, "a/src b/src\n@@ -0,0 +1 @@\n+code"]);

        let files = parse(&sections);

        let last: Vec<_> = files[19..].iter().map(|file| (file.added, file.is_cut)).collect();
        assert_eq!(last, [(5_000, true), (1, true), (1, false)]);
        assert!(files.iter().map(|file| file.bytes).sum::<usize>() <= MAX_TOTAL_BYTES + MAX_FILE_BYTES);
    }
}
