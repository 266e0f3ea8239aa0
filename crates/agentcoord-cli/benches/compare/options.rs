//! The benchmark's command line.

use std::path::PathBuf;

use clap::{Parser, Subcommand};

use crate::library::callers::Load;

/// Compare AgentCoord with bare Redis and SQLite, with other task queues, and with other ways of working
#[derive(Parser)]
pub(crate) struct Options {
    /// Run only the measurements whose name contains this text, or one of several that are separated by commas
    #[arg(long, value_name = "TEXT", value_delimiter = ',')]
    pub(crate) rows: Vec<String>,
    /// Use short rounds and small workspaces, just to see that everything works
    #[arg(long)]
    pub(crate) quick: bool,
    /// Include the measurements that install other queues with npm and pip
    #[arg(long)]
    pub(crate) all: bool,
    /// Use this `agentcoord`, such as an older build, as the baseline for `flow-*`, `program-hook`,
    /// `program-commit`, `snapshots-*` and `count-tasks` (an absolute path)
    #[arg(long, value_name = "PROGRAM", value_parser = parse_absolute_path)]
    pub(crate) against: Option<PathBuf>,
    /// Measure this `agentcoord`, such as a published one, in `program-*`, `plan-*` and `flow-land` (an absolute path)
    #[arg(long, value_parser = parse_absolute_path, default_value = env!("CARGO_BIN_EXE_agentcoord"))]
    pub(crate) program: PathBuf,
    /// Use this Python, which has `agentcoord` with its extras, `bullmq`, `celery` and `dbos`, instead of building a
    /// wheel (an absolute path)
    #[arg(long, value_name = "PROGRAM", value_parser = parse_absolute_path)]
    pub(crate) python: Option<PathBuf>,
    /// Compare workflows' CPU time with the `agentcoord` package of this Python, such as an older one (an absolute path)
    #[arg(long, value_name = "PROGRAM", value_parser = parse_absolute_path)]
    pub(crate) against_python: Option<PathBuf>,
    /// Compare throughput on Redis with this build of `benches/peers/slots.rs`, such as an older version's (an absolute
    /// path)
    #[arg(long, value_name = "PROGRAM", value_parser = parse_absolute_path)]
    pub(crate) against_worker: Option<PathBuf>,
    /// Only run the measurements that docs/performance.md shows, and update that page
    #[arg(long, conflicts_with_all = ["quick", "against", "against_python", "against_worker"])]
    pub(crate) write_docs: bool,
    /// Measure nothing, and only regenerate the tables from the recorded results, as after rewording a label
    #[arg(long, requires = "write_docs", conflicts_with = "rows")]
    pub(crate) no_measure: bool,
    /// Cargo passes this flag.
    #[arg(long, hide = true)]
    bench: bool,
    #[command(subcommand)]
    pub(crate) child: Option<Child>,
}

/// The child processes that some measurements start.
#[derive(Subcommand)]
pub(crate) enum Child {
    /// Holds a lock until it's killed.
    #[command(hide = true)]
    Hold { dir: PathBuf },
    /// Completes as many tasks as each line on stdin asks for.
    #[command(hide = true)]
    Work { dir: PathBuf, redis_url: String },
    /// Waits for as many tasks as stdin asks for, and reports how much memory that took.
    #[command(hide = true)]
    Wait { dir: PathBuf, redis_url: String },
    /// Starts as many callers of a limiter as stdin asks for, and logs their calls until the next line.
    #[command(hide = true)]
    Call {
        load: Load,
        dir: PathBuf,
        log: PathBuf,
        redis_url: Option<String>,
    },
}

/// Cargo runs the benchmark in the crate's directory, where a relative path would mean a different file.
fn parse_absolute_path(path: &str) -> Result<PathBuf, &'static str> {
    Some(PathBuf::from(path))
        .filter(|path| path.is_absolute())
        .ok_or("expected an absolute path")
}
