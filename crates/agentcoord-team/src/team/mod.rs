//! What a run is asked to do, and everything that's verified before an agent starts.

pub(crate) mod errand;
mod launch;
mod naming;
pub(crate) mod prompt;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord::core::task::Task;
use agentcoord::settings::Settings;
use agentcoord::settings::keys::{LAND_REMOTE, LAND_TIMEOUT, RETENTION, TEAM_PROMPT};
use agentcoord_check::{CheckOutput, CheckRunner, PreparedWorktree, Recipe, Verdict};
use agentcoord_git::branch_ref;
use agentcoord_land::{LandContext, LandError, Queue, TeamRunner};
use agentcoord_plan::{PartKey, PlanFile, Ruling};
use agentcoord_system::files;
use agentcoord_system::locks::{self, LockFile};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::digest::short_digest;
use agentcoord_util::duration::now_millis;
use parking_lot::Mutex;

use crate::agent::{Agent, Cost, Grant};
use crate::error::{Result, TeamError};
use crate::git::refs::Refs;
use crate::marks::Mark;
use crate::plan::{Sibling, TrackedPlan, read_siblings, to_repo_path};
use crate::record::Records;
use crate::record::dir::{JOB_DIR, LANDING_DIR, LOG_DIR, RUNS_DIR, locate_run, name_task_branch};
use crate::team::naming::{name_plan, name_queue};

/// What the caller wants.
#[derive(Clone, Debug)]
pub struct Options {
    /// The arguments of the `agentcoord` command that continues the run.
    pub arguments: Vec<String>,
    /// The path of the plan, relative to the root. Without one, the run takes the tasks that are in the queue.
    pub plan: Option<String>,
    /// The start of the plan, which every agent is shown.
    pub plan_text: String,
    /// The branch to land on, if the caller has named one.
    pub onto: Option<String>,
    /// Who does the work.
    pub agents: Vec<Agent>,
    /// Whether they may run any command.
    pub allows_commands: bool,
    /// When to stop.
    pub limits: Limits,
    /// Whether to keep running while only questions remain.
    pub waits_for_answers: bool,
    /// Whether to become a [`Listener`](crate::Listener) when there's nothing left to do.
    pub waits_for_feedback: bool,
    /// Whether to disregard what the plan's last run has done.
    pub starts_over: bool,
    /// Whether to try failed tasks again.
    pub retries: bool,
    /// Whether to do tasks again whose work has landed, but is neither on the target nor merged.
    pub repeats_missing: bool,
}

/// Where a run's tasks come from.
#[derive(Debug)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Work {
    /// A plan, and who divides it into tasks.
    Plan { file: Box<PlanFile>, split: Split },
    /// Tasks that exist already. For a plan of issues or JSON lines, there are none until it has been imported.
    Tasks(Vec<Task>),
}

/// Who divides a plan into tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Split {
    /// One of the team's agents.
    Agent,
    /// The importer.
    Literal,
}

impl Work {
    /// Returns the plan, unless the tasks exist already.
    pub fn file(&self) -> Option<&PlanFile> {
        match self {
            Self::Plan { file, .. } => Some(file),
            Self::Tasks(_) => None,
        }
    }
}

/// When to stop an agent, or the whole run.
#[derive(Clone, Debug)]
pub struct Limits {
    /// How long an agent may print nothing.
    pub silence: Duration,
    /// How long an agent may work on a task in one go.
    pub turn: Duration,
    /// How long to leave an agent alone if it hits a usage limit and doesn't say when that ends. No pause after
    /// an error is longer.
    pub pause: Duration,
    /// How long the run may take.
    pub run: Option<Duration>,
    /// The cost in dollars at which no more agents are started.
    pub cost: Option<f64>,
}

/// The agents, their work and the repository: what's known before a run starts.
#[derive(Debug)]
pub struct Team {
    /// What the caller wants.
    pub options: Options,
    /// What there is to do.
    pub work: Work,
    /// The branch that the tasks land on.
    pub target: String,
    /// The check and the setup.
    pub recipe: Recipe,
    /// The name of its record.
    pub(crate) name: String,
    /// Stands for the text of the plan.
    pub(crate) digest: String,
    /// The uncommitted files beside the plan, as they were at the start.
    pub(crate) siblings: Vec<Sibling>,
    /// What the person has decided about earlier work, by the keys of today's parts.
    pub(crate) overrulings: BTreeMap<PartKey, Ruling>,
    pub(crate) instructions: String,
    pub(crate) settings: Settings,
    pub(crate) refs: Refs,
    pub(crate) queue: Queue,
    /// A Unix time in milliseconds.
    pub(crate) started_at: u64,
    pub(crate) cost: Mutex<Cost>,
    /// The names of the agents that have finished an errand, such as splitting the plan.
    pub(crate) proven_agents: Mutex<BTreeSet<&'static str>>,
}

impl Team {
    /// Reads the settings from the caller's checkout, and finds the run that it continues. This changes nothing.
    ///
    /// Without a plan, `work` has all the open tasks in the queue.
    pub fn new(context: LandContext<'_>, mut options: Options, mut work: Work) -> Result<Self> {
        let settings = context.invocation.settings();
        let git = &context.checkout.git;
        git.find_head()?.ok_or(TeamError::NoCommits)?;
        let identity = git.command(["var", "GIT_COMMITTER_IDENT"]).run();
        identity.map_err(|_| TeamError::NoIdentity)?;

        let refs = Refs::new(context);
        refs.ensure_remote_is_absolute()?;
        Records(&refs).fetch()?;
        let digest = work
            .file()
            .map_or_else(|| short_digest([&options.plan_text]), |file| file.digest.clone());
        let (name, target) = match (&options.plan, &mut work) {
            (None, Work::Tasks(tasks)) => choose_tasks(&options, tasks)?,
            (plan, _) => {
                let path = plan.as_deref().unwrap_or_default();
                let branch = match git.current_branch()? {
                    Some(branch) => branch,
                    // Without a usual target either, the start fails later, and says why.
                    None => context.target(false).map(|usual| usual.branch).unwrap_or_default(),
                };
                let onto = options.onto.as_deref();
                let name = name_plan(&Records(&refs).list()?, &settings.root, path, &digest, &branch, onto);
                let target = onto.map_or_else(|| format!("team/{name}"), str::to_owned);
                (name, target)
            }
        };

        let is_valid = git.command(["check-ref-format", "--branch", &target]).run().is_ok();
        if !is_valid {
            return Err(LandError::InvalidBranchName(target).into());
        }
        // Someone who names a branch that's checked out expects its files to change.
        if options.onto.is_none() {
            ensure_not_checked_out(context, &name, &target)?;
        }
        if git.find_commit(&branch_ref("team"))?.is_some() {
            return Err(TeamError::BranchInTheWay);
        }
        if settings.names_shared_workspace() && settings.value(LAND_REMOTE).is_none() {
            return Err(TeamError::NoRemote);
        }

        for agent in &mut options.agents {
            agent.add_default(settings.environment(), &context.checkout.root);
        }

        let siblings = match options.plan.as_deref().and_then(to_repo_path) {
            Some(plan) => read_siblings(context.checkout, &plan)?,
            None => Vec::new(),
        };
        Ok(Self {
            siblings,
            overrulings: BTreeMap::new(),
            recipe: Recipe::from_settings(settings, None)?.ok_or(LandError::NoCheck)?,
            instructions: settings.approved_command(TEAM_PROMPT, None)?.unwrap_or_default(),
            settings: settings.clone(),
            queue: context.queue.clone(),
            started_at: now_millis(),
            cost: Mutex::default(),
            proven_agents: Mutex::default(),
            options,
            work,
            target,
            name,
            digest,
            refs,
        })
    }

    /// Returns whether an agent divides the plan into tasks.
    pub fn splits_with_agent(&self) -> bool {
        matches!(
            self.work,
            Work::Plan {
                split: Split::Agent,
                ..
            }
        )
    }

    /// Returns the shell commands that agents may run.
    pub fn grant(&self) -> Grant<'_> {
        if self.options.allows_commands {
            return Grant::All(self.find_places());
        }
        let setup = self.recipe.setup.iter().map(|setup| setup.command.as_str());
        Grant::Only(setup.chain([self.recipe.check.as_str()]).collect())
    }

    /// Returns whether other machines may be working on the run.
    pub(crate) fn is_shared(&self) -> bool {
        self.settings.names_shared_workspace()
    }

    pub(crate) fn tracked_plan(&self) -> Option<TrackedPlan<'_>> {
        match (&self.work, &self.options.plan) {
            (Work::Plan { .. }, Some(name)) => TrackedPlan::new(&self.refs, name),
            _ => None,
        }
    }

    pub(crate) fn runner(&self) -> TeamRunner<'_> {
        TeamRunner {
            name: &self.name,
            checkout: &self.refs.checkout,
        }
    }

    pub(crate) fn create_dirs(&self) -> Result<()> {
        for dir in [self.log_dir(), self.job_dir()] {
            files::create_private_directories(&dir).map_err(TeamError::io("create", &dir))?;
        }
        Ok(())
    }

    /// Returns the directory with a log for each task.
    pub fn log_dir(&self) -> PathBuf {
        self.dir().join(LOG_DIR)
    }

    pub(crate) fn job_dir(&self) -> PathBuf {
        self.dir().join(JOB_DIR)
    }

    /// Returns the name of the branch with a task's unfinished work.
    pub(crate) fn branch_of(&self, mark: &Mark) -> String {
        name_task_branch(&self.name, mark)
    }

    /// Returns the directory with the run's files on this machine.
    pub fn dir(&self) -> PathBuf {
        locate_run(&self.refs.checkout, &self.name)
    }

    pub(crate) fn check_runner<'a>(&self, shell: &'a Path, log: &'a Path) -> CheckRunner<'a> {
        CheckRunner {
            shell,
            time_limit: self.settings.duration(LAND_TIMEOUT),
            output: CheckOutput::Log(log),
            variables: self
                .runner()
                .variables()
                .map(|(name, value)| (name.to_owned(), value))
                .into(),
        }
    }

    /// Turns the failure of a command on an unchanged branch into an error.
    pub(crate) fn require_pass(
        &self,
        verdict: Verdict,
        worktree: &PreparedWorktree,
        branch: &str,
        log: PathBuf,
    ) -> Result<()> {
        match verdict {
            Verdict::Passed => Ok(()),
            Verdict::Stopped => Err(LandError::Cancelled.into()),
            Verdict::Failed(step, failure) => Err(TeamError::TargetFails {
                command: self.recipe.command(step).to_owned(),
                branch: branch.to_owned(),
                why: failure.to_string(),
                log,
                notes: worktree.explain_failure_of_base().into(),
            }),
        }
    }

    /// Deletes every run's logs once they're as old as the tasks that get pruned.
    ///
    /// Errors are ignored, because the next start tries again.
    pub(crate) fn prune_logs(&self) {
        let retention = self.settings.duration(RETENTION);
        for run_dir in list_dir(&self.refs.checkout.common_dir.join(RUNS_DIR)) {
            for log in list_dir(&run_dir.join(LOG_DIR)) {
                if read_age(&log).is_some_and(|age| age > retention) {
                    drop(fs::remove_file(log));
                }
            }
        }
    }
}

/// Lists the paths in a directory, as far as it can be read.
fn list_dir(dir: &Path) -> Vec<PathBuf> {
    match fs::read_dir(dir) {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(_) => Vec::new(),
    }
}

/// Returns how long ago a file was last modified.
fn read_age(path: &Path) -> Option<Duration> {
    path.metadata().ok()?.modified().ok()?.elapsed().ok()
}

/// Keeps the `tasks` that a run without a plan takes, and returns its name and its target.
fn choose_tasks(options: &Options, tasks: &mut Vec<Task>) -> Result<(String, String)> {
    // A claimed task is someone else's, unless a run has given it a target.
    tasks.retain(|task| task.session.is_none() || task.facts().target().is_some());
    let (name, target) = name_queue(options.onto.as_deref(), tasks);
    tasks.retain(|task| task.facts().target().is_none_or(|own| own == target));

    if tasks.is_empty() && !options.retries {
        return Err(TeamError::NoTasks("the queue".to_owned()));
    }
    Ok((name, target))
}

pub(crate) fn ensure_not_checked_out(context: LandContext<'_>, name: &str, target: &str) -> Result<()> {
    let Some(holder) = context.checkout.checkouts_of(target)?.pop() else {
        return Ok(());
    };
    // Our own worktree is left from a landing that was killed, and the start removes it.
    if holder.root.ends_with(Path::new(RUNS_DIR).join(name).join(LANDING_DIR)) {
        return Ok(());
    }

    // A linked worktree may never have had another branch.
    let command = if holder.root == context.checkout.root && holder.git_dir == holder.common_dir {
        "git switch -".to_owned()
    } else {
        format!("git -C {} switch --detach", shell_quote(&holder.root.to_string_lossy()))
    };
    Err(TeamError::TargetCheckedOut {
        command,
        branch: target.to_owned(),
        root: holder.root,
    })
}

/// Becomes the only command in this clone that works on the run with this directory.
pub(crate) fn lock_runner(dir: &Path) -> Result<LockFile> {
    files::create_private_directories(dir).map_err(TeamError::io("create", dir))?;
    let path = dir.join("runner.lock");
    let lock = LockFile::open(|| fs::File::create(&path)).map_err(TeamError::io("create", &path))?;
    locks::try_lock(&lock).map_err(|_| TeamError::AlreadyRunning)?;
    Ok(lock)
}

/// Finds the output of a task's agents. Returns the directory with all runs, and the log's path inside it.
pub fn find_log(common_dir: &Path, key: &str) -> Option<(PathBuf, PathBuf)> {
    let runs = common_dir.join(RUNS_DIR);
    let names = fs::read_dir(&runs).ok()?.flatten().map(|run| run.file_name());
    let mut logs = names.map(|name| Path::new(&name).join(LOG_DIR).join(format!("{key}.log")));

    let log = logs.find(|log| runs.join(log).exists())?;
    Some((runs, log))
}
