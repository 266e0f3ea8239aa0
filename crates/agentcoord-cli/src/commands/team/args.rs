//! The arguments of `team`, and the agents that they describe.

use std::path::{Path, PathBuf};
use std::time::Duration;

use agentcoord_git::{Git, RepoPath};
use agentcoord_plan::Phases;
use agentcoord_team::{Agent, Limits, PRODUCTS, Product};
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::programs::is_installed;

/// An agent's *seats* are how many copies of it may run at once.
const MAX_SEATS: u16 = 64;
/// The seats of an agent that was named without a number, until [`Args::list_agents`] fills in `--jobs`.
const UNSPECIFIED_SEATS: u16 = 0;

/// What to work on, and with whom.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Each task gets its own worktree. Its work is committed, checked and landed on a branch named after \
        the plan, and conflicts and failed checks go back to the agent. Run the same command again to continue. To \
        redirect a task or have its result changed, see `agentcoord help tell`.\n\n\
        The exit code is 0 if every task is done or cancelled, 8 if one has failed, 1 if the run can't continue, and \
        6 if work is left, such as a task that's waiting for an answer, or an item that needs a person."
)]
pub(crate) struct Args {
    /// A plan, as any text file [default: the tasks that are in the queue]
    #[arg(value_name = "PLAN")]
    pub(super) plan: Option<String>,
    /// A coding agent to use, optionally with a count and extra arguments, as in 'claude-code:2 --model opus' (can be
    /// repeated) [default: every one that's installed]
    #[arg(long, value_name = "AGENT", value_parser = parse_agent)]
    with: Vec<Agent>,
    /// How many copies to run of COMMAND, and of each coding agent that --with doesn't give a count for
    #[arg(short, long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_SEATS)))]
    jobs: u16,
    /// The branch to land on [default: a new one, named after the plan]
    #[arg(long, value_name = "BRANCH")]
    pub(super) onto: Option<String>,
    /// Let the agents run any command, and not just the check and the setup
    #[arg(long)]
    pub(super) allow_commands: bool,
    /// Start without asking
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Show the tasks, the agents and a sample prompt, without changing anything
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Who divides the plan into tasks: an agent, or the literal rules of `tasks import` [default: agent, if the team
    /// has a coding agent]
    #[arg(long, value_name = "HOW", value_enum, requires = "plan")]
    pub(super) split: Option<SplitChoice>,
    /// Try the tasks that have failed again
    #[arg(long)]
    pub(super) retry: bool,
    /// Start over from your branch, whatever earlier runs of the plan have done
    #[arg(long)]
    pub(super) fresh: bool,
    /// Ignore the order of the plan's Phase, Wave and Step sections
    #[arg(long)]
    pub(super) no_phases: bool,
    /// Also serve the dashboard. On a terminal, the team then keeps running after it finishes, to make any changes that
    /// you request
    #[arg(long)]
    pub(super) serve: bool,
    /// Stop the run after this long
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_positive)]
    deadline: Option<Duration>,
    /// Stop starting agents once they've reported spending this many dollars on the run, including its earlier starts
    #[arg(long, value_name = "DOLLARS", value_parser = parse_cost)]
    max_cost: Option<f64>,
    /// Stop an agent that has worked on a task for this long in one go
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = duration::parse_positive)]
    task_timeout: Duration,
    /// Stop an agent that has printed nothing for this long
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = duration::parse_positive)]
    idle_timeout: Duration,
    /// How long to pause an agent that hits a usage limit and doesn't say when the limit resets. This is also the
    /// longest pause after an error
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = duration::parse_positive)]
    limit_pause: Duration,
    /// Any other agent: a command that runs in the task's worktree, and reads its prompt from stdin. To ask you
    /// something, it ends with a line that starts with `QUESTION:`
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum SplitChoice {
    Agent,
    Literal,
}

impl Args {
    pub(super) fn limits(&self) -> Limits {
        Limits {
            silence: self.idle_timeout,
            turn: self.task_timeout,
            pause: self.limit_pause,
            run: self.deadline,
            cost: self.max_cost,
        }
    }

    pub(super) fn phases(&self) -> Phases {
        if self.no_phases {
            Phases::Ignored
        } else {
            Phases::InOrder
        }
    }

    /// Lists the agents that were asked for, or else those that are installed.
    pub(super) fn list_agents(&self, context: &Context, git: &Git) -> Result<Vec<Agent>, CliError> {
        let new_agent = |product, words| Agent {
            product,
            words,
            seats: UNSPECIFIED_SEATS,
        };
        let mut agents = self.with.clone();

        if !self.command.is_empty() {
            let words = resolve_command(&self.command, &context.settings().cwd, git);
            agents.push(new_agent(None, words));
        } else if agents.is_empty() {
            let installed = PRODUCTS.iter().filter(|product| is_installed(product.program));
            agents.extend(installed.map(|product| new_agent(Some(product), Vec::new())));
        }
        require_installed(&agents)?;

        for agent in &mut agents {
            if agent.seats == UNSPECIFIED_SEATS {
                agent.seats = self.jobs;
            }
        }
        Ok(agents)
    }
}

/// Fails unless there's at least one agent, and every agent's program is installed.
fn require_installed(agents: &[Agent]) -> Result<(), CliError> {
    let missing = agents.iter().map(Agent::program).find(|program| !is_installed(program));
    let problem = match missing {
        Some(path) if path.contains(std::path::is_separator) => format!("there's no program at {path}"),
        Some(program) => format!("`{program}` isn't installed"),
        None if agents.is_empty() => format!("none of these coding agents is installed: {}", list_names()),
        None => return Ok(()),
    };

    let error = CliError::new(Exit::NotFound, "NOT_FOUND", problem);
    Err(error.next("install it, or name another command", "agentcoord team PLAN -- COMMAND"))
}

/// Returns this process's arguments, without the options that only make sense for one start.
pub(super) fn list_arguments_to_continue() -> Vec<String> {
    let words = std::env::args_os().skip(1);
    let mut words: Vec<String> = words.map(|word| word.to_string_lossy().into_owned()).collect();

    // Anything after `--` belongs to the agent's command, and is kept as it is.
    let separator = words.iter().position(|word| word == "--").unwrap_or(words.len());
    let command = words.split_off(separator);
    words.retain(|word| word != "--fresh" && word != "--retry");
    [words, command].concat()
}

/// Makes a command work in a task's worktree, which only has the files that are committed.
///
/// Two paths are made absolute: the program, as in `./agent`, and an uncommitted script in the first
/// argument, as in `python agent.py`.
fn resolve_command(words: &[String], cwd: &Path, git: &Git) -> Vec<String> {
    // Collecting the components removes any `.` from the path.
    let to_absolute = |word: &str| -> PathBuf { cwd.join(word).components().collect() };
    // If git can't tell, the script counts as uncommitted, because its absolute path works either way.
    let is_committed = |word: &str| {
        let path = RepoPath::new(word.trim_start_matches("./"));
        matches!(git.find_object("HEAD", &path), Ok(Some(_)))
    };

    let mut resolved = words.to_vec();
    if let Some(program) = words.first()
        && program.contains(std::path::is_separator)
    {
        resolved[0] = to_absolute(program).display().to_string();
    }
    if let Some(script) = words.get(1)
        && to_absolute(script).is_file()
        && !is_committed(script)
    {
        resolved[1] = to_absolute(script).display().to_string();
    }
    resolved
}

/// Parses `NAME[:SEATS] [ARGUMENT]...`, as in `claude-code:2 --model opus`.
fn parse_agent(text: &str) -> Result<Agent, String> {
    let mut words = shlex::split(text).ok_or("a quote isn't closed")?.into_iter();
    let first = words.next().unwrap_or_default();
    let (name, number) = match first.split_once(':') {
        Some((name, number)) => (name, Some(number)),
        None => (first.as_str(), None),
    };

    let product = Product::find(name)
        .ok_or_else(|| format!("expected one of {}; put any other command after `--`", list_names()))?;
    let seats = match number {
        Some(number) => parse_seats(number)?,
        None => UNSPECIFIED_SEATS,
    };
    Ok(Agent {
        product: Some(product),
        seats,
        words: words.collect(),
    })
}

fn parse_seats(text: &str) -> Result<u16, String> {
    match text.parse::<u16>() {
        Ok(seats @ 1..=MAX_SEATS) => Ok(seats),
        _ => Err(format!("expected a number from 1 to {MAX_SEATS} after the colon")),
    }
}

fn parse_cost(text: &str) -> Result<f64, &'static str> {
    let dollars = text.trim_start_matches('$').parse().ok();
    dollars
        .filter(|dollars: &f64| dollars.is_finite() && *dollars > 0.0)
        .ok_or("expected a positive number of dollars, such as 20")
}

fn list_names() -> String {
    PRODUCTS
        .iter()
        .map(|product| product.name)
        .collect::<Vec<_>>()
        .join(", ")
}
