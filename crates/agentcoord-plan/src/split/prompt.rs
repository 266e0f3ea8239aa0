//! Decides whether an agent has to split a plan, and writes what it's asked.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::file::PlanFile;
use super::part::Part;

/// The longest plan that's sent to an agent. That's about 60,000 tokens.
pub const MAX_SPLIT_BYTES: usize = 200_000;

const INSTRUCTIONS: &str = r#"Several coding agents are about to carry out the plan below, each task in a fresh session and its own checkout. Divide the plan into tasks. You may read the project in the current directory, but don't do any of the work, and don't add work of your own.

- A task is a piece of work that one agent can finish in one session, and after which the project's tests pass. Keep the author's own units wherever they meet that test. The steps, tests, manual checks and acceptance criteria of one change belong to one task.
- Everything that the plan asks for needs an owner. Background, conventions and other text that asks for no work of its own can stay outside all tasks, and every agent will be shown it.
- A task starts only once everything in its `after` has been merged. Keep every order that the plan states, which includes numbered phases, and add any that the work plainly needs. Leave tasks unordered only if they could be done at the same time by people who can't see each other's work.
- Agents only change the code in their checkout, and nobody is watching. Keep work that needs a decision, since its agent can ask for that. List these under `skipped`, with their kind:
  - `person`: a separate step that takes an account, a device or a pair of eyes, or that publishes, deploys or posts something.
  - `deferred`: work that the plan says in words is finished, or may be left undone. If in doubt, it's a task.
- Ticked checkboxes need no entry. Don't cut through a code block.
- Every unchecked checkbox must be in the `lines` of exactly one task, or of one entry in `skipped`. A task may include ticked checkboxes, but only along with unchecked ones.

Reply with only this JSON. `lines` lists ranges of line numbers: everything in the plan that describes that task, starting with its heading if it has one of its own.

{"tasks": [{"id": 1, "title": "Short imperative title, without a label", "lines": [[10, 24]], "after": []}],
 "skipped": [{"lines": [[80, 82]], "kind": "person", "why": "needs access to the production server"}]}
"#;

const KEPT_INSTRUCTIONS: &str = r#"
The plan has been divided before, and edited since. These parts are settled, so only divide the rest, which may need no tasks at all. Your tasks can wait for the settled ones, as in "after": ["K1"]. If a settled task has to wait for one of yours, add an entry such as {"id": "K2", "after": [1]} to `tasks`.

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

    /// Writes the request to split what's outside `kept`, unless the plan is longer than [`MAX_SPLIT_BYTES`].
    #[must_use]
    pub fn write_split_prompt(&self, kept: &[Part]) -> Option<String> {
        let mut prompt = INSTRUCTIONS.to_owned();
        if !kept.is_empty() {
            prompt.push_str(KEPT_INSTRUCTIONS);
        }
        for (index, part) in kept.iter().enumerate() {
            let name = if part.left_out.is_some() {
                "skipped".to_owned()
            } else {
                name_kept(index)
            };
            let ranges = self.group_lines(part.lines.iter().copied());
            let ranges: Vec<_> = ranges.iter().map(|range| [range.start + 1, range.end]).collect();
            let has_lost_one = part.after.iter().any(|key| kept.iter().all(|other| other.key != *key));
            let remark = if has_lost_one {
                " (it waited for a task that's finished or has changed)"
            } else {
                ""
            };
            _ = writeln!(prompt, "- {name}, lines {ranges:?}: {}{remark}", part.title);
        }

        _ = writeln!(prompt, "\nThe plan, from {}:", self.path);
        for (number, line) in (1..).zip(&self.text) {
            _ = writeln!(prompt, "{number}| {line}");
        }
        let bytes: usize = self.text.iter().map(|line| line.len() + 1).sum();
        (bytes <= MAX_SPLIT_BYTES).then_some(prompt)
    }
}

/// Returns the ID by which an answer refers to a part that's kept.
pub(super) fn name_kept(index: usize) -> String {
    format!("K{}", index + 1)
}
