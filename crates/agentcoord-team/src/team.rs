//! What a run is asked to do, and everything that's verified before an agent starts.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord::BackendChoice;
use agentcoord::core::task::Task;
use agentcoord::settings::Settings;
use agentcoord::settings::keys::{LAND_REMOTE, LAND_TIMEOUT, NAMESPACE, REDIS_URL, RETENTION, TEAM_PROMPT};
use agentcoord_check::{
    CheckOutput, CheckRunner, Contents, PreparedWorktree, Purpose, Recipe, ScratchSettings, Verdict, find_shell,
};
use agentcoord_git::{Checkout, Interrupt, branch_ref};
use agentcoord_land::{LandContext, LandError, Queue, target_tag};
use agentcoord_system::files;
use agentcoord_system::locks::{self, LockFile};

use crate::agent::Agent;
use crate::error::{Result, TeamError};
use crate::target::{create_target, name_run};

/// Where each run has a directory, inside the shared git directory.
const RUNS_DIR: &str = "agentcoord/team";

/// What the caller wants.
#[derive(Clone, Debug)]
pub struct Options {
    /// The path of the plan, relative to the root. Without one, the run takes the tasks that are in the queue.
    pub plan: Option<String>,
    /// The start of the plan, which every agent is shown.
    pub plan_text: String,
    /// The branch to land on, if the caller has named one.
    pub onto: Option<String>,
    /// Who does the work.
    pub agents: Vec<Agent>,
    /// When to stop.
    pub limits: Limits,
    /// Whether to keep running while only questions remain.
    pub waits_for_answers: bool,
}

/// When to stop an agent, or the whole run.
#[derive(Clone, Debug)]
pub struct Limits {
    /// How long an agent may print nothing.
    pub silence: Duration,
    /// How long an agent may work on a task in one go.
    pub turn: Duration,
    /// How long to leave an agent alone if it hits a usage limit and doesn't say when that ends.
    pub pause: Duration,
    /// How long the run may take.
    pub run: Option<Duration>,
    /// The cost in dollars at which no more agents are started.
    pub cost: Option<f64>,
}

/// A run that hasn't started.
#[derive(Debug)]
pub struct Team {
    /// What the caller wants.
    pub options: Options,
    /// The branch that the tasks land on.
    pub target: String,
    /// The check and the setup.
    pub recipe: Recipe,
    /// Tells this run from others in the names of tags, branches and directories.
    pub(crate) name: String,
    pub(crate) instructions: String,
    pub(crate) settings: Settings,
    pub(crate) checkout: Checkout,
    pub(crate) queue: Queue,
    lock: Option<LockFile>,
}

impl Team {
    /// Reads the settings from the caller's checkout. This changes nothing.
    ///
    /// `queued` has the open tasks, for a run without a plan.
    pub fn new(context: LandContext<'_>, options: Options, queued: &[Task]) -> Result<Self> {
        let (settings, git) = (context.invocation.settings(), &context.checkout.git);
        git.find_head()?.ok_or(TeamError::NoCommits)?;
        let identity = git.command(["var", "GIT_COMMITTER_IDENT"]).run();
        identity.map_err(|_| TeamError::NoIdentity)?;

        let (name, target) = name_run(options.plan.as_deref(), options.onto.as_deref(), queued);
        let is_valid = git.command(["check-ref-format", "--branch", &target]).run().is_ok();
        if !is_valid {
            return Err(LandError::InvalidBranchName(target).into());
        }
        if let Some(holder) = context
            .checkout
            .checkouts_of(&target)?
            .pop()
            .filter(|_| options.onto.is_none())
        {
            let (branch, root) = (target, holder.root);
            return Err(TeamError::TargetCheckedOut { branch, root });
        }
        if git.find_commit(&branch_ref("team"))?.is_some() {
            return Err(TeamError::BranchInTheWay);
        }
        if is_shared(settings) && settings.value(LAND_REMOTE).is_none() {
            return Err(TeamError::NoRemote);
        }

        Ok(Self {
            recipe: Recipe::from_settings(settings, None)?.ok_or(LandError::NoCheck)?,
            instructions: settings.approved_command(TEAM_PROMPT, None)?.unwrap_or_default(),
            settings: settings.clone(),
            checkout: context.checkout.clone(),
            queue: context.queue.clone(),
            lock: None,
            options,
            target,
            name,
        })
    }

    /// Lists the tags that the run's tasks have. It claims them by the first.
    pub fn tags(&self) -> Vec<String> {
        let plan = self.options.plan.as_ref().map(|_| format!("plan:{}", self.name));
        plan.into_iter().chain([target_tag(&self.target)]).collect()
    }

    /// Lists the shell commands that agents may run.
    pub fn allowed_commands(&self) -> Vec<&str> {
        let setup = self.recipe.setup.iter().map(|setup| setup.command.as_str());
        setup.chain([self.recipe.check.as_str()]).collect()
    }

    /// Becomes the plan's only runner in this clone, creates the target, and makes sure that it passes the check.
    pub async fn prepare(&mut self, context: LandContext<'_>) -> Result<()> {
        for dir in [self.log_dir(), self.job_dir()] {
            files::create_private_directories(&dir).map_err(TeamError::io("create", &dir))?;
        }
        let path = self.dir().join("runner.lock");
        let lock = LockFile::open(|| File::create(&path)).map_err(TeamError::io("create", &path))?;
        locks::try_lock(&lock).map_err(|_| TeamError::AlreadyRunning)?;
        self.lock = Some(lock);

        self.prune_logs();
        create_target(context, &self.target, &self.time_limit())?;
        self.check_target(context).await
    }

    /// Returns the directory with a log for each task.
    pub fn log_dir(&self) -> PathBuf {
        self.dir().join("logs")
    }

    pub(crate) fn job_dir(&self) -> PathBuf {
        self.dir().join("tasks")
    }

    pub(crate) fn dir(&self) -> PathBuf {
        self.checkout.common_dir.join(RUNS_DIR).join(&self.name)
    }

    pub(crate) fn time_limit(&self) -> Interrupt {
        Interrupt::after(self.settings.duration(LAND_TIMEOUT))
    }

    pub(crate) fn check_runner<'a>(&self, shell: &'a Path, log: &'a Path) -> CheckRunner<'a> {
        CheckRunner {
            shell,
            time_limit: self.settings.duration(LAND_TIMEOUT),
            output: CheckOutput::Log(log),
            variables: Vec::new(),
        }
    }

    async fn check_target(&self, context: LandContext<'_>) -> Result<()> {
        let commit = context.landing_on(&self.target).fetch_target()?;
        let contents = Contents {
            head: commit.as_str(),
            tree: &self.checkout.git.tree_of(&commit)?,
            setup: self.recipe.setup.as_ref(),
        };
        let (purpose, scratch) = (
            Purpose::Landing(commit.clone()),
            ScratchSettings::from_settings(&self.settings),
        );
        let mut worktree = PreparedWorktree::new(&self.checkout, &purpose, contents, &scratch, &self.time_limit())?;

        let (shell, log) = (
            find_shell(self.settings.environment()),
            self.log_dir().join("check.log"),
        );
        let runner = self.check_runner(&shell, &log);
        let verdict = runner.run(&mut worktree, &self.recipe, std::future::pending()).await?;
        worktree.release();
        self.require_pass(verdict, log)
    }

    /// Turns the failure of a command on the unchanged target into an error.
    pub(crate) fn require_pass(&self, verdict: Verdict, log: PathBuf) -> Result<()> {
        match verdict {
            Verdict::Passed => Ok(()),
            Verdict::Stopped => Err(LandError::Cancelled.into()),
            Verdict::Failed(step, failure) => Err(TeamError::TargetFails {
                command: self.recipe.command(step).to_owned(),
                branch: self.target.clone(),
                why: failure.to_string(),
                log,
            }),
        }
    }

    /// Deletes every run's logs once they're as old as the tasks that get pruned. Any that stay go the next time.
    fn prune_logs(&self) {
        let list = |dir: PathBuf| {
            fs::read_dir(dir)
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path())
        };
        let age = |log: &Path| log.metadata().ok()?.modified().ok()?.elapsed().ok();

        for log in list(self.dir().with_file_name("")).flat_map(|run| list(run.join("logs"))) {
            if age(&log).is_some_and(|age| age > self.settings.duration(RETENTION)) {
                drop(fs::remove_file(log));
            }
        }
    }
}

/// Finds the output of a task's agents. Returns the directory with all runs, and the log's path inside it.
pub fn find_log(common_dir: &Path, key: &str) -> Option<(PathBuf, PathBuf)> {
    let runs = common_dir.join(RUNS_DIR);
    let names = fs::read_dir(&runs).ok()?.flatten().map(|run| run.file_name());
    let mut logs = names.map(|name| Path::new(&name).join("logs").join(format!("{key}.log")));

    let log = logs.find(|log| runs.join(log).exists())?;
    Some((runs, log))
}

/// Clones share a workspace by giving it a name on the same Redis server.
fn is_shared(settings: &Settings) -> bool {
    let may_use_any_server = matches!(settings.backend, BackendChoice::Auto | BackendChoice::Redis);
    may_use_any_server && settings.value(REDIS_URL).is_some() && settings.value(NAMESPACE).is_some()
}
