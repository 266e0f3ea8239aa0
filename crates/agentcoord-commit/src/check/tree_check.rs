//! Checks one tree in a scratch worktree, and reports what may explain the result.

use agentcoord::settings::Settings;
use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord_check::{
    CheckFailure, CheckOutput, CheckRunner, Contents, PreparedWorktree, Purpose, Recipe, ScratchSettings, Step,
    Verdict, find_shell,
};
use agentcoord_git::{Checkout, Interrupt, TreeChanges, TreeId};

use super::pass_cache::PassCache;
use crate::branch::require_branch;
use crate::error::Result;
use crate::notice::{Notice, Reporter};

/// What to check.
#[derive(Clone, Copy, Debug)]
pub enum Candidate<'a> {
    /// The last commit plus these changes, with the files as they are when the check starts.
    Changes(&'a TreeChanges),
    /// Exactly this tree.
    Tree(&'a TreeId),
}

/// Where a check's output goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputMode {
    /// To the terminal, where someone is watching.
    Terminal,
    /// To a file, which is reported as [`Notice::FailureLogged`] if the check fails.
    Log,
}

/// How to run a check.
pub struct RunOptions<'a> {
    /// Where the output goes.
    pub output: OutputMode,
    /// Variables to add to the check's environment.
    pub variables: Vec<(String, String)>,
    /// Receives notices.
    pub reporter: &'a dyn Reporter,
}

/// How a check ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckResult {
    /// This tree has passed, now or earlier.
    Passed(TreeId),
    /// The check or its setup failed.
    Failed(Step, CheckFailure),
    /// The caller stopped it.
    Stopped,
}

/// A check of an agent's changes.
#[derive(Debug)]
pub struct TreeCheck<'a> {
    settings: &'a Settings,
    checkout: &'a Checkout,
    recipe: Recipe,
    candidate: Candidate<'a>,
    passes: PassCache,
}

impl<'a> TreeCheck<'a> {
    /// Creates a check. This fails if nothing could be committed in the checkout, such as during a rebase.
    pub fn new(
        settings: &'a Settings,
        checkout: &'a Checkout,
        recipe: Recipe,
        candidate: Candidate<'a>,
    ) -> Result<Self> {
        require_branch(checkout)?;
        let environment = ScratchSettings::from_settings(settings).hash_environment(checkout);

        Ok(Self {
            settings,
            checkout,
            recipe,
            candidate,
            passes: PassCache::new(&checkout.common_dir, environment),
        })
    }

    /// Returns the candidate's tree if it has already passed, in which case there's no need to wait for a build slot.
    pub fn find_earlier_pass(&self) -> Result<Option<TreeId>> {
        let tree = self.current_tree()?;
        Ok(self.has_passed(&tree).then_some(tree))
    }

    /// Runs the check until it exits or `stop` resolves, unless the candidate has already passed.
    pub async fn run(&self, options: RunOptions<'_>, stop: impl Future<Output = ()>) -> Result<CheckResult> {
        // The files may have changed while the caller was waiting for a build slot.
        let tree = self.current_tree()?;
        if self.has_passed(&tree) {
            return Ok(CheckResult::Passed(tree));
        }

        let mut worktree = self.prepare_worktree(&tree)?;
        let log = self.checkout.private_dir("")?.join("check.log");
        let runner = CheckRunner {
            shell: &find_shell(self.settings.environment()),
            time_limit: self.settings.duration(LAND_TIMEOUT),
            output: match options.output {
                OutputMode::Terminal => CheckOutput::Terminal,
                OutputMode::Log => CheckOutput::Log(&log),
            },
            variables: options.variables,
        };

        // The worktree is only released if the command exited on its own. Otherwise its processes may still be writing
        // there.
        match runner.run(&mut worktree, &self.recipe, stop).await? {
            Verdict::Passed => {
                report_worktree_notes(options.reporter, worktree.notes());
                worktree.release();
                self.passes.insert(&tree, &self.recipe);
                Ok(CheckResult::Passed(tree))
            }
            Verdict::Failed(step, failure) => {
                if options.output == OutputMode::Log {
                    options.reporter.report(&Notice::FailureLogged(log));
                }
                let git = &self.checkout.git;
                let notes = if tree == git.tree_of(&git.resolve_head()?)? {
                    worktree.explain_failure_of_base()
                } else {
                    worktree.explain_failure()
                };
                explain_failure(options.reporter, notes, step, failure);
                if let CheckFailure::ExitCode(_) = failure {
                    worktree.release();
                }
                Ok(CheckResult::Failed(step, failure))
            }
            Verdict::Stopped => Ok(CheckResult::Stopped),
        }
    }

    fn current_tree(&self) -> Result<TreeId> {
        match self.candidate {
            Candidate::Changes(changes) => Ok(self.checkout.tree_with(changes)?),
            Candidate::Tree(tree) => Ok(tree.clone()),
        }
    }

    fn has_passed(&self, tree: &TreeId) -> bool {
        let has_passed = self.passes.contains(tree, &self.recipe);
        if has_passed {
            tracing::info!(
                "skipping the check, because tree {} has already passed it",
                tree.short()
            );
        }
        has_passed
    }

    fn prepare_worktree(&self, tree: &TreeId) -> Result<PreparedWorktree> {
        // HEAD is detached there, so that a check that runs `git commit` or `git reset` can't move the branch.
        let head = self.checkout.git.resolve(&require_branch(self.checkout)?)?;
        let contents = Contents {
            head: head.as_str(),
            tree,
            setup: self.recipe.setup.as_ref(),
        };

        let scratch = ScratchSettings::from_settings(self.settings);
        let interrupt = Interrupt::after(self.settings.duration(LAND_TIMEOUT));
        Ok(PreparedWorktree::new(
            self.checkout,
            &Purpose::Try,
            contents,
            &scratch,
            &interrupt,
        )?)
    }
}

fn explain_failure(reporter: &dyn Reporter, notes: Vec<String>, step: Step, failure: CheckFailure) {
    if step == Step::Setup {
        reporter.report(&Notice::SetupFailed(failure));
    }

    report_worktree_notes(reporter, notes);

    if let CheckFailure::TimedOut(limit) = failure {
        reporter.report(&Notice::TimedOut(limit));
    }
}

fn report_worktree_notes(reporter: &dyn Reporter, notes: impl IntoIterator<Item = String>) {
    for note in notes {
        reporter.report(&Notice::ScratchWorktree(note));
    }
}
