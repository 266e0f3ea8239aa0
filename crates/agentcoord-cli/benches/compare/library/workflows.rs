//! What workflows cost from Python, beside DBOS and as they grow.

use std::path::{Path, PathBuf};

use crate::peers::{install_python, start_python};
use crate::place::{Place, read_statistic, start_redis};
use crate::postgres::Postgres;
use crate::process::Process;
use crate::{Outcome, Rounds};

const WORKFLOWS_PER_ROUND: usize = 200;
const WORKFLOWS_PER_CPU_ROUND: usize = 1_000;
const MODEL_STEPS_PER_ROUND: usize = 100;
const VOTES_PER_ROUND: usize = 5;
const TURNS: usize = 300;
const READS_PER_TURN_GOAL: f64 = 16.0;

/// Returns both throughputs and the delay after a vote beside DBOS's, and then the cost of each step, subtask and waiting
/// task beside its cost when there are a tenth as many.
pub(crate) async fn measure(place: &Place, python: Option<PathBuf>) -> Outcome<[Rounds; 6]> {
    let python = python.map_or_else(install_python, Ok)?;
    let dir = place.workspace("sqlite")?;
    let mut ours = start(&python, &dir, &["agentcoord"])?;
    let mut theirs = start(&python, &dir, &["dbos"])?;

    let [callers, backlog] = compare_throughput(place, &mut ours, &mut theirs)?;
    let resume = |side: &mut Process| time_each(side, "resume", place.times(VOTES_PER_ROUND));
    let resumption = repeat(place, || Ok([resume(&mut ours)?, resume(&mut theirs)?]))?;

    let mut scale = |name, size| {
        let size = place.times(size);
        repeat(place, || {
            Ok([
                time_each(&mut ours, name, size)?,
                time_each(&mut ours, name, size / 10)?,
            ])
        })
    };
    Ok([
        callers,
        backlog,
        resumption,
        scale("steps", 1_000)?,
        scale("subtasks", 1_000)?,
        scale("waiting", 10_000)?,
    ])
}

/// Returns both throughputs beside DBOS's when both sides wait for the disk: on SQLite, and then on Redis and PostgreSQL.
pub(crate) async fn measure_durable(place: &Place, python: Option<PathBuf>) -> Outcome<[Rounds; 4]> {
    let python = python.map_or_else(install_python, Ok)?;
    let compare = |name, ours: &[&str], theirs: &[&str]| {
        let dir = place.workspace(name)?;
        compare_throughput(
            place,
            &mut start(&python, &dir, ours)?,
            &mut start(&python, &dir, theirs)?,
        )
    };
    let [sqlite_callers, sqlite_backlog] = compare("sqlite", &["agentcoord", "power"], &["dbos"])?;

    let redis = start_redis();
    redis.command(&["CONFIG", "SET", "appendfsync", "always"]);
    let postgres = Postgres::start()?;
    let [redis_callers, redis_backlog] = compare("servers", &["agentcoord", &redis.url()], &["dbos", &postgres.url()])?;
    Ok([sqlite_callers, redis_callers, sqlite_backlog, redis_backlog])
}

/// Where both builds keep their workflows.
#[derive(Clone, Copy)]
pub(crate) enum Storage {
    /// With this `durability`.
    Sqlite(&'static str),
    Redis,
}

/// Returns the client's CPU time per workflow beside another build's: with a backlog, with asyncio, and with callers.
pub(crate) async fn measure_cpu(
    place: &Place,
    python: Option<PathBuf>,
    other: &Path,
    storage: Storage,
) -> Outcome<[Rounds; 3]> {
    let python = python.map_or_else(install_python, Ok)?;
    let start_side = |python: &Path, name| -> Outcome<_> {
        let (storage, server) = match storage {
            Storage::Sqlite(durability) => (durability.to_owned(), None),
            Storage::Redis => {
                let server = start_redis();
                (server.url(), Some(server))
            }
        };
        Ok((
            start(python, &place.workspace(name)?, &["agentcoord", &storage])?,
            server,
        ))
    };
    let (mut ours, _our_server) = start_side(&python, "ours")?;
    let (mut theirs, _their_server) = start_side(other, "theirs")?;

    let size = place.times(WORKFLOWS_PER_CPU_ROUND);
    let mut compare = |name| {
        repeat(place, || {
            Ok([time_each(&mut ours, name, size)?, time_each(&mut theirs, name, size)?])
        })
    };
    Ok([
        compare("cpu-backlog")?,
        compare("cpu-asyncio")?,
        compare("cpu-callers")?,
    ])
}

/// Returns the bytes that Redis sends for a long conversation beside those for a short one, and its socket reads per
/// turn beside the goal, first on Redis alone and then with fallback.
pub(crate) async fn measure_conversation(place: &Place, python: Option<PathBuf>) -> Outcome<[Rounds; 3]> {
    let python = python.map_or_else(install_python, Ok)?;
    let converse = |backend: &str, turns: usize| -> Outcome<[f64; 2]> {
        let server = start_redis();
        let dir = place.workspace(&format!("{backend}-{turns}"))?;
        let mut worker = start(&python, &dir, &["agentcoord", &server.url(), backend])?;
        worker.ask("conversation", 1)?;

        server.command(&["CONFIG", "RESETSTAT"]);
        worker.ask("conversation", turns)?;
        Ok([
            read_statistic(&server, "total_net_output_bytes")?,
            read_statistic(&server, "total_reads_processed")? / turns as f64,
        ])
    };

    let [long, reads] = converse("redis", place.times(TURNS))?;
    let [short, _] = converse("redis", place.times(TURNS) / 10)?;
    let [_, reads_with_fallback] = converse("auto", place.times(TURNS))?;
    Ok([
        vec![[long, short]],
        vec![[reads, READS_PER_TURN_GOAL]],
        vec![[reads_with_fallback, READS_PER_TURN_GOAL]],
    ])
}

/// Returns the time for a step that returns pydantic models beside DBOS's, with 10 kB and with 100 kB. Both sides sync.
pub(crate) async fn measure_models(place: &Place, python: Option<PathBuf>) -> Outcome<[Rounds; 2]> {
    let python = python.map_or_else(install_python, Ok)?;
    let dir = place.workspace("sqlite")?;
    let mut ours = start(&python, &dir, &["agentcoord", "power"])?;
    let mut theirs = start(&python, &dir, &["dbos"])?;

    let steps = place.times(MODEL_STEPS_PER_ROUND);
    let mut compare = |name| {
        repeat(place, || {
            Ok([time_each(&mut ours, name, steps)?, time_each(&mut theirs, name, steps)?])
        })
    };
    Ok([compare("models-10")?, compare("models-100")?])
}

/// Returns the time for a chat's thirtieth turn beside its third, with Pydantic AI and with the OpenAI Agents SDK.
pub(crate) async fn measure_turns(place: &Place, python: Option<PathBuf>) -> Outcome<[Rounds; 2]> {
    let python = python.map_or_else(install_python, Ok)?;
    let mut chats = start_python(&python, "chats.py", &place.workspace("sqlite")?, &[])?;

    let mut compare = |name| {
        repeat(place, || {
            Ok([time_each(&mut chats, name, 30)?, time_each(&mut chats, name, 3)?])
        })
    };
    Ok([compare("pydantic-ai")?, compare("openai-agents")?])
}

fn start(python: &Path, dir: &Path, arguments: &[&str]) -> Outcome<Process> {
    start_python(python, "workflows.py", dir, arguments)
}

/// Measures ours with waiting callers, and then with a backlog. DBOS's callers wait for their results both times.
fn compare_throughput(place: &Place, ours: &mut Process, theirs: &mut Process) -> Outcome<[Rounds; 2]> {
    let rate = |side: &mut Process, name| time_each(side, name, place.times(WORKFLOWS_PER_ROUND)).map(f64::recip);
    let mut compare = |name| repeat(place, || Ok([rate(ours, name)?, rate(theirs, "callers")?]));
    Ok([compare("callers")?, compare("backlog")?])
}

/// Runs a round to warm up, and then the ones that count.
fn repeat(place: &Place, mut round: impl FnMut() -> Outcome<[f64; 2]>) -> Outcome<Rounds> {
    round()?;
    (0..place.rounds(3)).map(|_| round()).collect()
}

fn time_each(process: &mut Process, measurement: &str, size: usize) -> Outcome<f64> {
    process.order(measurement, size)?;
    Ok(process.answer()?.parse()?)
}
