//! Decides whether an agent has to split a plan, and writes what it's asked.

use std::collections::BTreeSet;
use std::fmt::Write;

use agentcoord_util::escape::excerpt;

use super::earlier::{EarlierRun, EarlierTask, Standing};
use super::file::PlanFile;
use super::part::{Part, PartKey};

/// The longest plan that's sent to an agent. That's about 60,000 tokens.
pub const MAX_SPLIT_BYTES: usize = 200_000;

/// A longer diff is left out, since the plan has then been rewritten.
const MAX_DIFF_BYTES: usize = 100_000;

const INSTRUCTIONS: &str = r#"Several coding agents are about to carry out the plan below, each task in a fresh session and its own checkout. Divide the plan into tasks. You may read the project in the current directory, but don't do any of the work, and don't add work of your own.

- A task is a piece of work that one agent can finish in one session, and after which the project's tests pass. Keep the author's own units wherever they meet that test. The steps, tests, manual checks and acceptance criteria of one change belong to one task.
- Everything that the plan asks for needs an owner. Background, conventions and other text that asks for no work of its own can stay outside all tasks, and every agent will be shown it.
- A task starts only once everything in its `after` has been merged. Keep every order that the plan states, which includes numbered phases, and add any that the work plainly needs. Leave tasks unordered only if they could be done at the same time by people who can't see each other's work.
- Agents only change the code in their checkout, and nobody is watching. Keep work that needs a decision, since its agent can ask for that. List these under `skipped`, with their kind:
  - `person`: a separate step that takes an account, a device or a pair of eyes, or that publishes, deploys or posts something.
  - `finished`: work that the plan says in words is finished.
  - `deferred`: work that the plan says in words may be left undone, or isn't to be done yet, as in "only phase 1 for now". If in doubt, it's a task.
- Ticked checkboxes need no entry. Don't cut through a code block.
- Every unchecked checkbox must be in the `lines` of exactly one task, or of one entry in `skipped`. A task may include ticked checkboxes, but only along with unchecked ones.

Reply with only this JSON. `lines` lists ranges of line numbers: everything in the plan that describes that task, starting with its heading if it has one of its own.

{"tasks": [{"id": 1, "title": "Short imperative title, without a label", "lines": [[10, 24]], "after": []}],
 "skipped": [{"lines": [[80, 82]], "kind": "person", "why": "needs access to the production server"}]}
"#;

const EARLIER_INSTRUCTIONS: &str = r#"
This file has been divided before, and has changed since. It may be the same plan with some edits, or a new plan. Its earlier tasks are listed below. The project in the current directory may not have their work yet.

- For each task that was done or cancelled, decide whether today's plan still has that same work. If so, list today's lines for it in a third field of your JSON, even if they haven't changed, and make no task of them: "done": [{"id": "K1", "lines": [[10, 24]]}]. That accounts for their checkboxes.
- Work is the same if only its heading, its place, its wording or a note on its progress has changed. Anything that the text now asks for in addition, or differently, needs a task. So does an unchecked checkbox that's new or has been reworded, so keep those out of `done`. The rest of that earlier task's lines can still be in `done`.
- A new plan often ends like the last one, with items such as "Write tests" or "Update the changelog". Those are about the new work, so make tasks of them again, although their words are the same. When in doubt, the work is new.
- An unfinished task whose text is unchanged is settled, so make no other task of its lines. If the plan now puts it off, list them under `skipped`.
- Divide everything else afresh, including whatever was skipped before. That may need no tasks at all.
- Your tasks can wait for earlier ones, as in "after": ["K1"]. If a settled task has to wait for one of yours, add an entry such as {"id": "K2", "after": [1]} to `tasks`.

The earlier tasks:
"#;

impl PlanFile {
    /// Returns whether there may be work outside `kept`. `known_rest` is an earlier result of [`Self::digest_rest`].
    #[must_use]
    pub fn has_new_text(&self, kept: &[Part], known_rest: &BTreeSet<String>) -> bool {
        let is_finished = self.lines.iter().any(|line| line.is_ticked) && !self.lines.iter().any(|line| line.is_open);
        if is_finished && kept.is_empty() && known_rest.is_empty() {
            return false;
        }

        let mut rest = self.list_rest(kept);
        rest.any(|index| self.lines[index].is_open || !known_rest.contains(&self.digest_line(index)))
    }

    /// Writes the request to split the plan, unless that's longer than [`MAX_SPLIT_BYTES`].
    #[must_use]
    pub fn write_split_prompt(&self, earlier: &EarlierRun<'_>) -> Option<String> {
        let bytes: usize = self.text.iter().map(|line| line.len() + 1).sum();
        if bytes > MAX_SPLIT_BYTES {
            return None;
        }

        let mut prompt = INSTRUCTIONS.to_owned();
        if !earlier.tasks.is_empty() {
            prompt.push_str(EARLIER_INSTRUCTIONS);
            for (index, task) in earlier.tasks.iter().enumerate() {
                _ = writeln!(
                    prompt,
                    "- {}, {}",
                    name_earlier(index),
                    self.describe_earlier(task, earlier)
                );
            }

            let diff = earlier.version.map(|version| self.diff(version)).unwrap_or_default();
            if (1..=MAX_DIFF_BYTES).contains(&diff.len()) {
                prompt.push_str("\nWhat has changed in the file since then, as a diff:\n");
                for line in diff.lines() {
                    _ = writeln!(prompt, "> {line}");
                }
            }
        }

        _ = writeln!(prompt, "\nThe plan, from {}:", self.path);
        for (number, line) in (1..).zip(&self.text) {
            _ = writeln!(prompt, "{number}| {line}");
        }
        Some(prompt)
    }

    fn describe_earlier(&self, task: &EarlierTask<'_>, earlier: &EarlierRun<'_>) -> String {
        let place = match self.find(task.part) {
            Some(part) => {
                let ranges = self.group_lines(part.lines);
                let ranges: Vec<_> = ranges.iter().map(|range| [range.start + 1, range.end]).collect();
                format!("lines {ranges:?}")
            }
            None => "whose text or heading has changed or is gone".to_owned(),
        };

        let is_there = |key: &PartKey| {
            let mut tasks = earlier.tasks.iter();
            tasks.any(|other| other.part.key == *key && self.find(other.part).is_some())
        };
        let outcome = match (task.standing, task.summary) {
            (Standing::Done, Some(summary)) => format!("done; its agent said: {}", excerpt(summary)),
            (Standing::Done, None) => "done".to_owned(),
            (Standing::Cancelled, _) => "cancelled".to_owned(),
            (Standing::Unfinished, _) if task.part.after.iter().all(is_there) => "unfinished".to_owned(),
            (Standing::Unfinished, _) => "unfinished; it waited for a task that's finished or has changed".to_owned(),
        };
        format!("{place}: {} ({outcome})", task.part.title)
    }
}

/// Returns the ID by which an answer refers to an earlier task.
pub(super) fn name_earlier(index: usize) -> String {
    format!("K{}", index + 1)
}
