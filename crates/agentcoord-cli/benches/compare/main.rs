//! Compares AgentCoord with the stores below it, and with other projects' queues. `cargo xtask bench` runs it.
//!
//! Each row measures two things in turn, in one run on one machine, so the ratio is meaningful and the times are not. A
//! row that misses its goal stays in the table.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "this module prints the results"
)]

mod failover;
mod flow;
mod library;
mod locks;
mod page;
mod peers;
mod place;
mod process;
mod programs;
mod searches;
mod tasks;
mod waiters;

use std::error::Error;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use page::{Row, Table, Unit, row};
use place::Place;

/// Any failure ends the measurement of a row.
type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// A number for AgentCoord and one for the other side, from each round.
type Rounds = Vec<[f64; 2]>;

/// Which rows to measure, and how.
#[derive(Parser)]
struct Options {
    /// Measure only the rows whose name contains this text
    #[arg(long, value_name = "TEXT", default_value = "")]
    rows: String,
    /// Short rounds and small stores, to see whether every row works
    #[arg(long)]
    quick: bool,
    /// Also measure the rows that install other queues with npm and pip
    #[arg(long)]
    all: bool,
    /// Another `agentcoord` for the other side of the rows `flow`, such as an older build; its absolute path
    #[arg(long, value_name = "PROGRAM", value_parser = absolute)]
    against: Option<PathBuf>,
    /// The `agentcoord` for the rows `program`, such as a published one; its absolute path
    #[arg(long, value_parser = absolute, default_value = env!("CARGO_BIN_EXE_agentcoord"))]
    program: PathBuf,
    /// A Python that has `agentcoord` and `bullmq` installed, which saves building a wheel; its absolute path
    #[arg(long, value_name = "PROGRAM", value_parser = absolute)]
    python: Option<PathBuf>,
    /// Write docs/performance.md
    #[arg(long, requires = "all", conflicts_with_all = ["rows", "quick", "against"])]
    write_docs: bool,
    /// Cargo adds this flag.
    #[arg(long, hide = true)]
    bench: bool,
    #[command(subcommand)]
    part: Option<Part>,
}

/// What another process of a row does.
#[derive(Subcommand)]
enum Part {
    /// Holds a lock until it is killed.
    Hold { dir: PathBuf },
    /// Completes tasks, as many as each line on stdin says.
    Work { dir: PathBuf, redis_url: String },
    /// Waits for as many tasks as stdin says, and reports the memory that took.
    Wait { dir: PathBuf, redis_url: String },
}

/// Cargo starts this program in another directory than that of the caller, so a relative path would mean another file.
fn absolute(path: &str) -> Result<PathBuf, &'static str> {
    Some(PathBuf::from(path))
        .filter(|path| path.is_absolute())
        .ok_or("give the absolute path of a program")
}

/// The results so far.
struct Bench {
    options: Options,
    table: Table,
    failed: bool,
}

impl Bench {
    /// Measures a row, if the options ask for it.
    async fn row(&mut self, name: &str, row: Row<'_>, measure: impl AsyncFnOnce(&Place) -> Outcome<Rounds>) {
        self.rows(name, [row], async |place| Ok([measure(place).await?])).await;
    }

    /// Measures rows that have their results from the same rounds.
    async fn rows<const N: usize>(
        &mut self,
        name: &str,
        rows: [Row<'_>; N],
        measure: impl AsyncFnOnce(&Place) -> Outcome<[Rounds; N]>,
    ) {
        if !name.contains(&self.options.rows) {
            return;
        }
        eprintln!("{name}");
        let measured = match Place::new(self.options.quick, self.options.program.clone()) {
            Ok(place) => measure(&place).await,
            Err(error) => Err(error),
        };
        if let Err(error) = &measured {
            eprintln!("error: {error}");
            self.failed = true;
        }
        for (at, row) in rows.into_iter().enumerate() {
            self.table.push(&row, measured.as_ref().ok().map(|rounds| &rounds[at]));
        }
    }
}

/// Measures all rows that the options ask for. The last text of a row says why it misses its goal, if it does.
async fn measure(bench: &mut Bench) {
    use Unit::{Count, Memory, Rate, Share, Time};
    let against = bench.options.against.clone();
    let others = if against.is_some() {
        "the other program"
    } else {
        "all files locked first"
    };
    for agents in [3, 10] {
        let of = |what: &str| format!("{agents} agents, one checkout: {what}");
        let (waiting, calls, answers) = (
            of("time spent waiting"),
            of("calls for a task"),
            of("answers for a task"),
        );
        let rows = [
            row(
                &waiting,
                others,
                Share,
                0.5,
                "agents that change the same few files wait for each other",
            )
            .headline(),
            // Three calls are necessary: to claim, to lock and to commit.
            row(&calls, others, Count, 0.75, "each wait costs one more call"),
            row(
                &answers,
                others,
                Memory,
                1.0,
                "an answer names what is taken, and by which agent",
            ),
        ];
        let measure = async |place: &Place| flow::in_one_checkout(place, agents, against.as_deref());
        bench.rows(&format!("flow-{agents}"), rows, measure).await;
    }
    let locked = if against.is_some() {
        "the other program"
    } else {
        "one at a time, under a lock"
    };
    let rows = [
        row(
            "10 agents, worktrees: checks for a landing",
            locked,
            Count,
            0.9,
            "a failed check runs again for half of its branches",
        )
        .headline(),
        row(
            "10 agents, worktrees: ready to landed, median",
            locked,
            Time,
            0.6,
            "a branch waits for the running check, and then for its own",
        )
        .headline(),
        row(
            "10 agents, worktrees: ready to landed, p95",
            locked,
            Time,
            0.6,
            "agents resolve conflicts; the peer takes the lines unasked",
        ),
    ];
    bench
        .rows("flow-land", rows, async |place: &Place| {
            flow::landing::in_worktrees(place, against.as_deref())
        })
        .await;

    let edit = row(
        "hook that allows an edit, files",
        "`sqlite3 FILE 'insert ...'`",
        Time,
        2.0,
        "it also finds the repository, its settings, the engine and the agent",
    );
    bench.row("program-hook", edit.headline(), programs::hook).await;
    let status = row(
        "`agentcoord status`, files",
        "`sqlite3 FILE 'select 1'`",
        Time,
        2.5,
        "it also finds the repository, its settings and the engine",
    );
    bench
        .row("program-status-files", status, programs::status_on_files)
        .await;
    let status = row(
        "`agentcoord status`, Redis",
        "`redis-cli ping`",
        Time,
        1.25,
        "it reads more than once",
    );
    bench
        .row("program-status-redis", status, programs::status_on_redis)
        .await;
    let commit = row(
        "`agentcoord commit` of a file among 100,000",
        "`git commit FILE`",
        Time,
        1.5,
        "it looks at the index to find out what has changed",
    );
    bench.row("program-commit", commit.headline(), programs::commit).await;
    let why = "each read of SQLite passes the file locks of all processes";
    let rows = [
        row("CPU time of a waiter among 500, files", "among 50", Time, 2.0, why).headline(),
        row("one holder to the next among 500, files", "among 50", Time, 2.0, why),
    ];
    bench.rows("program-waiters", rows, waiters::in_a_long_queue).await;
    let search = row(
        "`audit --agent` without a match among 100,000, files",
        "among 10,000",
        Time,
        2.0,
        "it reads a summary for every 256 entries",
    );
    bench
        .row("program-audit", search.headline(), searches::in_the_audit_log)
        .await;
    let search = row(
        "`board search` among 100,000 (a call reads 10,000), Redis",
        "among 10,000",
        Time,
        2.0,
        "a larger board has longer keys",
    );
    bench
        .row("program-board", search.headline(), searches::on_the_board)
        .await;

    let locks = row(
        "lock + release, Redis",
        "its commands without rules",
        Time,
        2.0,
        "the rules also pack records and derive index entries",
    );
    bench.row("lock-redis", locks, locks::on_redis).await;
    let protected = row(
        "lock + release, protected against a loss of Redis",
        "unprotected",
        Time,
        1.25,
        "each answer is written to a journal first",
    );
    bench.row("lock-protected", protected, locks::protected).await;
    let next = row(
        "release → code of the next holder, Redis",
        "bare publish + acquire",
        Time,
        2.0,
        "the next holder confirms what it is offered, so it waits for two scripts",
    );
    bench.row("handover-redis", next, locks::handover_on_redis).await;
    let next = row(
        "release → code of the next holder, files",
        "one bare transaction",
        Time,
        23.0,
        "it takes two steps and a wake-up",
    );
    bench.row("handover-files", next, locks::handover_on_files).await;
    let next = row(
        "kill -9 of the holder → code of the next one, files",
        "release → the same",
        Time,
        4.0,
        "the process must end, and then its session",
    );
    bench.row("handover-crash", next, locks::handover_after_a_crash).await;
    let crowd = row(
        "acquire beside 100,000 held locks, files",
        "no other locks",
        Time,
        1.3,
        "the index is deeper",
    );
    bench.row("lock-crowd", crowd, locks::crowded).await;

    let idle = row(
        "create → code of an idle worker, Redis",
        "bare publish + claim",
        Time,
        2.0,
        "the worker confirms what it is offered, so it waits for two scripts",
    );
    bench.row("task-redis", idle, tasks::to_an_idle_worker).await;
    let crowd = row(
        "claim among 100,000 ready tasks, files",
        "among 1,000",
        Time,
        1.3,
        "the index is deeper",
    );
    bench.row("task-crowd", crowd, tasks::crowded).await;
    let hosts = row(
        "complete + claim, Redis, 20 workers on 10 hosts",
        "on one host",
        Rate,
        0.9,
        "each host has its own connections and leader",
    );
    bench.row("hosts", hosts, tasks::on_ten_hosts).await;
    if bench.options.all {
        // A step keeps an event and the answer for a repeat, which BullMQ has not. Records and index entries take less than
        // half of its time, so no faster form of them would change these rows much.
        let why = "each change also keeps an event and the answer for a repeat";
        let slots = row(
            "complete + claim, Redis, 50 at once in a process",
            "BullMQ, the same",
            Rate,
            1.2,
            why,
        );
        bench.row("queue-redis", slots.headline(), tasks::beside_bullmq).await;
        let processes = row(
            "complete + claim, Redis, 50 processes",
            "BullMQ, the same",
            Rate,
            2.0,
            why,
        );
        bench
            .row("queue-processes", processes.headline(), tasks::processes_beside_bullmq)
            .await;
        let files = row(
            "claim + complete, files, 64 at once in a process",
            "plainjob",
            Rate,
            1.5,
            why,
        );
        bench.row("queue-files", files.headline(), tasks::beside_plainjob).await;
        let memory = row(
            "memory of a waiting task, Redis",
            "of a waiting job of BullMQ",
            Memory,
            1.5,
            "a task has more fields and index entries",
        );
        bench.row("queue-memory", memory, tasks::memory).await;
    }

    library::measure(bench).await;

    let pause = row(
        "longest pause of an agent, Redis is killed",
        "detection time",
        Time,
        0.1,
        "the journals must be applied first",
    );
    bench.row("outage-killed", pause.headline(), failover::killed).await;
    let pause = row(
        "longest pause of an agent, Redis hangs",
        "detection time",
        Time,
        1.2,
        "the journals must be applied after the detection",
    );
    bench.row("outage-hangs", pause, failover::hangs).await;
    let idle = row(
        "CPU time of an idle agent, Redis",
        "of the idle server",
        Time,
        1.0,
        "it sends heartbeats",
    );
    bench.row("idle", idle, failover::idle).await;
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run(Options::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(options: Options) -> Outcome<()> {
    match options.part {
        Some(Part::Hold { dir }) => return locks::hold(dir).await,
        Some(Part::Work { dir, redis_url }) => return tasks::work_on_order(dir, redis_url).await,
        Some(Part::Wait { dir, redis_url }) => return library::waits::wait_on_order(dir, redis_url).await,
        None => {}
    }
    let write_docs = options.write_docs;
    let mut bench = Bench {
        options,
        table: Table::default(),
        failed: false,
    };
    measure(&mut bench).await;
    let Bench { table, failed, .. } = bench;
    println!("{}", table.all());
    if write_docs {
        page::write(&table)?;
    }
    if failed {
        Err("not every row could be measured".into())
    } else {
        Ok(())
    }
}
