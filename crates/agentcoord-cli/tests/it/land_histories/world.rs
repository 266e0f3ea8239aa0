//! A repository with a person on main and agents on branches, and a record of what each of them has committed.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;

use tempfile::TempDir;

use super::editor::{self, Editor};
use super::generator::{Edit, Project};
use super::git::Repo;
use super::model::{self, Change, Facts, Key};
use super::sandbox::Sandbox;

pub(super) struct Agent {
    pub(super) branch: String,
    pub(super) checkout: Repo,
    /// The commits that haven't landed, including the ones from the branch that this one is stacked on.
    pub(super) pending: Vec<Change>,
}

pub(super) struct World {
    pub(super) sandbox: Sandbox,
    pub(super) editor: Editor,
    /// The person's checkout, which is on main.
    pub(super) person: Repo,
    pub(super) remote: Option<Repo>,
    pub(super) agents: Vec<Agent>,
    /// What main should contain.
    pub(super) main: Facts,
    /// The changes that have landed, each with the commit that main was at just before.
    pub(super) landed: Vec<(Change, String)>,
    /// Lists that main has removed an entry from, which makes a conflict in them legitimate.
    pub(super) pruned_lists: BTreeSet<OsString>,
    pub(super) has_squashed: bool,
    commits: usize,
    _dir: TempDir,
}

impl World {
    pub(super) fn create(project: &Project, seed: u64) -> Self {
        let dir = TempDir::new().unwrap();
        let sandbox = Sandbox::create(&dir, project);
        let mut editor = Editor::new(seed, sandbox.repo("library"));

        let person = sandbox.repo("person");
        sandbox.repo(".").run(&["init", "person"]);
        editor.stage_project(&person, project);
        person.run(&["commit", "-m", "Start the project"]);

        let remote = project.has_remote.then(|| sandbox.repo("remote"));
        if let Some(remote) = &remote {
            person.run(&["clone", "--bare", ".", "../remote"]);
            person.run(&["remote", "add", "--fetch", "origin", remote.dir.to_str().unwrap()]);
        }

        Self {
            main: model::read_facts(&person, "main"),
            sandbox,
            editor,
            person,
            remote,
            agents: Vec::new(),
            landed: Vec::new(),
            pruned_lists: BTreeSet::new(),
            has_squashed: false,
            commits: 0,
            _dir: dir,
        }
    }

    pub(super) fn start_branch(&mut self, on_top_of: Option<usize>) {
        let branch = format!("agent{}", self.agents.len());
        let parent = on_top_of.map(|index| &self.agents[index]);
        let start = parent.map_or("main", |parent| &parent.branch);
        let pending = parent.map(|parent| parent.pending.clone()).unwrap_or_default();

        let checkout = self.sandbox.repo(&branch);
        self.person
            .run(&["worktree", "add", "-b", &branch, &format!("../{branch}"), start]);
        checkout.update_submodule();

        // Every other agent has built the project, which the check must neither see nor overwrite.
        if self.agents.len() % 2 == 1 {
            fs::create_dir(checkout.dir.join("build")).unwrap();
            fs::write(checkout.dir.join("build/output"), "built by the agent").unwrap();
        }

        self.agents.push(Agent {
            branch,
            checkout,
            pending,
        });
    }

    /// Commits what's staged. The message has the features that git's cleanup and autosquash would alter.
    fn commit(&mut self, repo: &Repo) -> Change {
        self.commits += 1;
        let number = self.commits;
        let subject = if number.is_multiple_of(5) {
            format!("fixup! Change {}", number - 1)
        } else {
            format!("Change {number}")
        };
        let message = format!("{subject}\n\n#{number} is the issue.\n");

        let before = model::read_facts(repo, "HEAD");
        repo.run(&["commit", "-m", &message]);
        Change {
            message,
            updates: model::diff_facts(&before, &model::read_facts(repo, "HEAD")),
        }
    }

    pub(super) fn commit_on_branch(&mut self, agent: usize, edit: Edit) {
        let checkout = self.agents[agent].checkout.clone();
        self.editor.stage_edit(&checkout, edit);

        let change = self.commit(&checkout);
        self.agents[agent].pending.push(change);
    }

    /// Removes the files that the branch added and the check objects to.
    pub(super) fn fix_branch(&mut self, agent: usize) {
        let checkout = self.agents[agent].checkout.clone();
        let mut hazards = model::squash_changes(&self.agents[agent].pending);
        hazards.retain(|update| model::is_hazard(update.key.path()) && update.after.is_some());
        if hazards.is_empty() {
            return;
        }

        for hazard in hazards {
            editor::stage_removal(&checkout, hazard.key.path());
        }
        let change = self.commit(&checkout);
        self.agents[agent].pending.push(change);
    }

    /// Makes the last commit look as if it had been made on a side branch and merged.
    pub(super) fn merge_side_branch(&self, agent: usize) {
        let checkout = &self.agents[agent].checkout;
        let merge = checkout.run(&[
            "commit-tree",
            "-p",
            "HEAD~",
            "-p",
            "HEAD",
            "-m",
            "Merge side",
            "HEAD^{tree}",
        ]);
        checkout.run(&["update-ref", "HEAD", &merge]);
    }

    /// Merges main into the branch, if plain git can do that without help.
    pub(super) fn merge_main(&mut self, index: usize) {
        let Agent { checkout, pending, .. } = &self.agents[index];

        // Git doesn't know about commits that landed under new ids, and would itself bring back reverted changes.
        if checkout.run(&["rev-list", "--count", "--no-merges", "main..HEAD"]) != pending.len().to_string() {
            return;
        }

        if checkout.succeeds(&["merge", "--no-edit", "main"]) {
            checkout.update_submodule();
            self.record_new_base(index);
        } else {
            checkout.run(&["merge", "--abort"]);
        }
    }

    pub(super) fn record_new_base(&mut self, index: usize) {
        let Agent { checkout, pending, .. } = &mut self.agents[index];
        let base = checkout.run(&["merge-base", "main", "HEAD"]);
        model::rebase_changes(pending, &model::read_facts(checkout, &base));
    }

    /// Gives up a branch's commits, and starts it again from main.
    pub(super) fn restart_branch(&mut self, index: usize) {
        self.sandbox.record(&format!("  agent{index} starts again from main"));

        let agent = &mut self.agents[index];
        agent.checkout.run(&["reset", "--hard", "main"]);
        agent.checkout.update_submodule();
        agent.pending.clear();
    }

    pub(super) fn commit_on_main(&mut self, edit: Edit) {
        self.editor.stage_edit(&self.person, edit);
        self.commit_as_person();
    }

    fn commit_as_person(&mut self) {
        let change = self.commit(&self.person.clone());
        self.main = model::apply_changes(&self.main, &[change]);
    }

    /// Reverts the latest landed commit that added or rewrote one thing, provided that main still has its version.
    pub(super) fn revert_on_main(&mut self) {
        let candidate = self
            .landed
            .iter()
            .rev()
            .find_map(|(change, old_main)| match change.updates.as_slice() {
                [update] if update.after.is_some() && self.main.get(&update.key) == update.after.as_ref() => {
                    Some((update.key.clone(), old_main))
                }
                _ => None,
            });

        match candidate {
            Some((Key::Line(path, line), _)) => {
                let list = fs::read_to_string(self.person.dir.join(&path)).unwrap();
                editor::stage_text(&self.person, path.to_str().unwrap(), &list.replace(&line, ""));
                self.pruned_lists.insert(path);
            }
            Some((Key::Content(path), old_main)) => {
                match self.person.list_tree(old_main).iter().find(|entry| entry.path == path) {
                    Some(entry) => editor::stage_version(&self.person, entry),
                    None => editor::stage_removal(&self.person, &path),
                }
            }
            Some((Key::Executable(_), _)) | None => return,
        }
        self.commit_as_person();
    }

    /// Records that these changes have landed, for every branch that contains them.
    pub(super) fn record_landing(&mut self, changes: &[Change], old_main: &str) {
        self.main = model::apply_changes(&self.main, changes);
        self.landed
            .extend(changes.iter().map(|change| (change.clone(), old_main.to_owned())));

        for agent in &mut self.agents {
            agent
                .pending
                .retain(|pending| changes.iter().all(|change| change.message != pending.message));
        }
    }

    /// Has the person drop their unfinished work and return to main.
    pub(super) fn tidy_main_checkout(&self) {
        self.person.run(&["checkout", "--force", "main"]);
        self.person.run(&["clean", "-fdx"]);
        self.person.update_submodule();
    }
}
