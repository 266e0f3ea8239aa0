//! Credits an agent with the files that its inline script mentions, if they change while it runs.

use std::collections::BTreeSet;

use agentcoord_git::{RepoPath, Result};
use agentcoord_util::duration::now_millis;

use super::history::{Author, Step};
use super::journal::{Entry, Journal, OpenCall};

/// The same tool call may also change files that we can predict, under its plain ID.
fn script_id(call: &str) -> String {
    format!("{call} script")
}

impl Journal {
    /// Records the state of the tracked files among those that a script mentions.
    pub fn begin_script(&self, call: &str, author: &Author, mentioned: &[RepoPath]) -> Result<()> {
        if mentioned.is_empty() {
            return Ok(());
        }
        let untracked = self.git().files_outside_index(mentioned)?;
        let paths: BTreeSet<RepoPath> = mentioned
            .iter()
            .filter(|path| !untracked.contains(path))
            .cloned()
            .collect();

        let found = |path: &RepoPath| Entry::Step(path.clone(), Step::new(None, self.read_state(path)));
        let mut entries: Vec<Entry> = paths.iter().map(found).collect();
        entries.push(Entry::Began(OpenCall {
            id: script_id(call),
            author: author.clone(),
            at: now_millis(),
            paths,
            is_edit: false,
            is_script: true,
            index_only: Vec::new(),
            removed_by_git: Vec::new(),
            overtaken: BTreeSet::new(),
        }));
        self.append(entries)
    }

    /// Records which of them have changed, apart from any that another agent has edited or `is_held`, and returns those.
    pub fn finish_script(&self, call: &str, agent: &str, is_held: impl Fn(&RepoPath) -> bool) -> Result<Vec<RepoPath>> {
        let id = script_id(call);
        let contents = self.read()?;
        let Some(mut script) = contents.calls.into_iter().rfind(|call| call.is(agent, &id)) else {
            return Ok(Vec::new());
        };
        script.paths.retain(|path| !is_held(path));

        let steps = self.observe(&script, &contents.histories)?;
        let changed = steps.iter().map(|(path, _)| path.clone()).collect();
        let steps = steps.into_iter().map(|(path, step)| Entry::Step(path, step));
        self.append(steps.chain([Entry::Ended(script.author.name, id)]).collect())?;
        Ok(changed)
    }
}
