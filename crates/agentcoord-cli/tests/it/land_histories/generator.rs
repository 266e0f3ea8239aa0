//! Turns a seed into a project and the steps that agents and a person take in it.

use agentcoord_testkit::random::Random;

const ROUNDS: usize = 3;

/// Git settings that must not change the result of a landing.
const HOSTILE_SETTINGS: &[(&str, &str)] = &[
    ("branch.main.mergeOptions", "--no-ff"),
    ("branch.main.mergeOptions", "--squash"),
    ("color.ui", "always"),
    ("commit.cleanup", "strip"),
    ("core.abbrev", "5"),
    ("diff.ignoreSubmodules", "all"),
    ("diff.noprefix", "true"),
    ("diff.renames", "copies"),
    ("diff.renames", "false"),
    ("format.pretty", "oneline"),
    ("log.showSignature", "true"),
    ("merge.autoStash", "true"),
    ("merge.conflictStyle", "diff3"),
    ("merge.conflictStyle", "zdiff3"),
    ("merge.ff", "false"),
    ("merge.ff", "only"),
    ("push.default", "nothing"),
    ("rebase.autoSquash", "true"),
    ("rebase.autoStash", "true"),
    ("rebase.backend", "apply"),
    ("rebase.updateRefs", "true"),
    ("rerere.autoUpdate", "true"),
    ("rerere.enabled", "true"),
    ("status.branch", "true"),
    ("status.showUntrackedFiles", "no"),
    ("submodule.recurse", "true"),
];

/// What a history has the most of. Every history has a little of everything, except kills.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Focus {
    Files,
    Stacks,
    Company,
    Kills,
}

impl Focus {
    pub(super) fn from_seed(seed: u64) -> Self {
        [Self::Files, Self::Stacks, Self::Company, Self::Kills][(seed % 4) as usize]
    }
}

pub(super) struct History {
    pub(super) project: Project,
    pub(super) steps: Vec<Step>,
}

#[derive(Clone, Debug)]
pub(super) struct Project {
    pub(super) settings: Vec<(&'static str, &'static str)>,
    pub(super) umask: &'static str,
    pub(super) has_remote: bool,
    pub(super) has_setup: bool,
    pub(super) has_submodule: bool,
}

/// Agents are numbered in the order in which they start their branches.
#[derive(Debug)]
pub(super) enum Step {
    Branch { on_top_of: Option<usize> },
    Commit { agent: usize, edit: Edit },
    MergeSideBranch { agent: usize },
    MergeMain { agent: usize },
    CommitOnMain(Edit),
    RevertOnMain,
    Land(Plan),
}

/// A file that anyone may rewrite. Two concurrent rewrites always conflict.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Shared {
    Text,
    Crlf,
    Script,
    Binary,
    Symlink,
    OddName,
    Ignored,
    Lockfile,
    Submodule,
}

/// One commit's worth of work. It adds a new file instead if it doesn't apply to the checkout.
#[derive(Clone, Copy, Debug)]
pub(super) enum Edit {
    Rewrite(Shared),
    Delete(Shared),
    AddEntry {
        crlf: bool,
    },
    MakeExecutable(&'static str),
    AddFile,
    RemoveFile,
    RenameFile,
    /// Adds a file with this prefix, which the check objects to. See `model::passes_check`.
    AddHazard(&'static str),
}

#[derive(Clone, Debug)]
pub(super) struct Plan {
    /// The first agent starts, and the others join the queue during its check.
    pub(super) agents: Vec<usize>,
    pub(super) squash: bool,
    pub(super) trouble: Option<Trouble>,
    pub(super) on_conflict: Reaction,
    pub(super) fixes_failed_check: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Trouble {
    Before(Activity),
    DuringCheck(Activity),
    Kill { git_call: usize, after_call: bool },
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Activity {
    AgentCommits(Edit),
    PersonCommits(Edit),
    PersonEdits(Shared),
    PersonOpensMerge,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Reaction {
    Abort,
    Resolve,
    /// Runs `land` once more without touching anything, and then resolves.
    RetryFirst,
    /// Resolves, and leaves an untracked file behind as merge tools do.
    ResolveUntidily,
}

pub(super) fn generate_history(seed: u64) -> History {
    let focus = Focus::from_seed(seed);
    let mut random = Random::new(seed);

    let mut kinds = vec![
        Shared::Text,
        Shared::Crlf,
        Shared::Script,
        Shared::Binary,
        Shared::Symlink,
    ];
    kinds.extend([Shared::OddName, Shared::Ignored, Shared::Lockfile, Shared::Submodule]);
    let hot_files = [choose(&mut random, &kinds), choose(&mut random, &kinds)];

    let rarity = if focus == Focus::Files { 4 } else { 10 };
    let project = Project {
        settings: HOSTILE_SETTINGS
            .iter()
            .copied()
            .filter(|_| random.one_in(rarity))
            .collect(),
        umask: choose(&mut random, &["022", "022", "002", "077"]),
        has_remote: random.one_in(3),
        has_setup: hot_files.contains(&Shared::Lockfile),
        has_submodule: hot_files.contains(&Shared::Submodule),
    };

    let mut generator = Generator {
        random,
        focus,
        hot_files,
        agents: 0,
        has_deleted: false,
        steps: Vec::new(),
    };
    for _ in 0..ROUNDS {
        generator.add_round();
    }
    History {
        project,
        steps: generator.steps,
    }
}

fn choose<T: Copy>(random: &mut Random, values: &[T]) -> T {
    values[random.below(values.len())]
}

struct Generator {
    random: Random,
    focus: Focus,
    /// The few shared files that this history edits, so that conflicts are common.
    hot_files: [Shared; 2],
    agents: usize,
    has_deleted: bool,
    steps: Vec<Step>,
}

impl Generator {
    /// Adds work on one or more branches and on main, followed by a landing.
    fn add_round(&mut self) {
        let mut agents = vec![self.add_work()];
        if self.happens(Focus::Company) {
            agents.extend([self.add_work(), self.add_work()]);
            agents.sort_unstable();
            agents.dedup();
            let first = self.random.below(agents.len());
            agents.swap(0, first);
        }

        // This branch doesn't land yet, so a later round may find it stacked on commits that have landed.
        if self.happens(Focus::Stacks) {
            let agent = self.add_branch(Some(agents[0]));
            self.add_commits(agent);
        }

        for _ in 0..self.random.below(3) {
            let edit = self.choose_edit();
            self.steps.push(Step::CommitOnMain(edit));
        }

        let reactions = [
            Reaction::Abort,
            Reaction::Resolve,
            Reaction::RetryFirst,
            Reaction::ResolveUntidily,
        ];
        let plan = Plan {
            agents,
            squash: self.random.one_in(4),
            trouble: self.choose_trouble(),
            on_conflict: choose(&mut self.random, &reactions),
            fixes_failed_check: !self.random.one_in(3),
        };
        self.steps.push(Step::Land(plan));

        if self.happens(Focus::Stacks) {
            self.steps.push(Step::RevertOnMain);
        }
    }

    /// Adds commits to a new or an existing branch, and returns its agent.
    fn add_work(&mut self) -> usize {
        let reuses_branch = self.agents > 0 && (self.random.one_in(3) || self.happens(Focus::Stacks));
        let agent = if reuses_branch {
            self.random.below(self.agents)
        } else {
            self.add_branch(None)
        };
        self.add_commits(agent);

        match self.random.below(10) {
            0 => self.steps.push(Step::MergeSideBranch { agent }),
            1 => {
                self.steps.push(Step::CommitOnMain(Edit::AddFile));
                self.steps.push(Step::MergeMain { agent });
            }
            _ => {}
        }

        if self.random.one_in(3) {
            let prefix = choose(
                &mut self.random,
                &["broken", "broken", "unbuilt", "left", "left", "right", "right"],
            );
            self.steps.push(Step::Commit {
                agent,
                edit: Edit::AddHazard(prefix),
            });
        }
        agent
    }

    fn add_branch(&mut self, on_top_of: Option<usize>) -> usize {
        self.steps.push(Step::Branch { on_top_of });
        self.agents += 1;
        self.agents - 1
    }

    fn add_commits(&mut self, agent: usize) {
        for _ in 0..=self.random.below(3) {
            let edit = self.choose_edit();
            self.steps.push(Step::Commit { agent, edit });
        }
    }

    fn choose_edit(&mut self) -> Edit {
        let file = choose(&mut self.random, &self.hot_files);
        let is_optional = matches!(file, Shared::Text | Shared::Crlf | Shared::Binary | Shared::OddName);

        match self.random.below(16) {
            // With a second deletion, a replay and a squash could both be right and yet give different trees.
            0 if is_optional && !self.has_deleted => {
                self.has_deleted = true;
                Edit::Delete(file)
            }
            0..=6 => Edit::Rewrite(file),
            7..=10 => Edit::AddEntry {
                crlf: self.random.one_in(3),
            },
            11 => Edit::MakeExecutable(choose(&mut self.random, &["run.sh", "CHANGELOG.md"])),
            12 => Edit::RemoveFile,
            13 => Edit::RenameFile,
            _ => Edit::AddFile,
        }
    }

    fn choose_trouble(&mut self) -> Option<Trouble> {
        if self.focus == Focus::Kills {
            // The number of git calls varies, so mix short and long fuses.
            let limit = choose(&mut self.random, &[30, 60, 120]);
            return Some(Trouble::Kill {
                git_call: 1 + self.random.below(limit),
                after_call: self.random.one_in(2),
            });
        }
        if self.focus != Focus::Company && !self.random.one_in(3) {
            return None;
        }

        let activity = match self.random.below(7) {
            0 | 1 => return Some(Trouble::DuringCheck(Activity::AgentCommits(self.choose_edit()))),
            2 | 3 => return Some(Trouble::DuringCheck(Activity::PersonCommits(self.choose_edit()))),
            4 | 5 => Activity::PersonEdits(choose(&mut self.random, &self.hot_files)),
            _ => Activity::PersonOpensMerge,
        };
        Some(if self.random.one_in(2) {
            Trouble::Before(activity)
        } else {
            Trouble::DuringCheck(activity)
        })
    }

    /// Decides on something that is common under the given focus, and rare under any other.
    fn happens(&mut self, focus: Focus) -> bool {
        self.random.one_in(if self.focus == focus { 2 } else { 10 })
    }
}
