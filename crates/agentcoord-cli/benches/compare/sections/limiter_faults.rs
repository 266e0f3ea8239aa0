//! Does a limiter hold, and stay busy, when processes come and go or estimates are wrong?
//!
//! These rows use separate processes, on SQLite and on Redis 10 ms away. In the first, 48 callers share two requests a
//! second through a rolling deploy, a kill, callers that time out, and a 12-second Redis outage. In the tool loop, 36
//! agents take four times the tokens that they use.

use std::time::Duration;

use agentcoord::backend::EngineKind;
use tokio::time::sleep;

use crate::bench::Bench;
use crate::library::callers::{LONG_CALL, Load, LoggedCall, Service, TOKENS_PER_MINUTE, read_clock};
use crate::place::Place;
use crate::process::Process;
use crate::table::Table;
use crate::table::Unit::{Seconds, Share, Total};
use crate::{Outcome, Rounds};

const TABLE: Table = Table::new(
    "limiter-faults",
    ["A limiter in a busy service", "AgentCoord", "Allowed"],
);

const SECOND: Duration = Duration::from_secs(1);

pub(super) async fn measure(bench: &mut Bench) {
    for (backend, name) in [(EngineKind::Sqlite, "SQLite"), (EngineKind::Redis, "Redis")] {
        let key = name.to_lowercase();
        let row = |label, unit| TABLE.row(format!("{label}, on {name}"), unit).goal(1.0);

        let busiest = row("Requests in the busiest ten seconds", Total).goal(1.1);
        let measure = async |place: &_| survive_faults(place, backend).await;
        bench.row(&format!("limiter-faults-{key}"), busiest, measure).await;

        let unused = row("Unused tokens in a tool loop", Share);
        let measure = async |place: &_| loop_over_tools(place, backend).await;
        bench.row(&format!("limiter-tools-{key}"), unused, measure).await;

        let rows = [
            (
                "stopped",
                row("Extra wait after a process with 30 callers is stopped", Seconds),
            ),
            ("killed", row("Extra wait after it's killed", Seconds)),
        ];
        let measure = async |place: &_| {
            let stopped = succeed(Service::new(place, "stopped", backend)?, stop).await?;
            let killed = succeed(Service::new(place, "killed", backend)?, kill).await?;
            Ok([stopped, killed])
        };
        bench.rows(&format!("limiter-successor-{key}"), rows, measure).await;

        let rows = [
            (
                "unused",
                row("Unused tokens while one process makes only long calls", Share),
            ),
            ("gap", row("Longest gap between those calls", Seconds)),
        ];
        let measure = async |place: &_| mix_sizes(place, backend).await;
        bench.rows(&format!("limiter-long-{key}"), rows, measure).await;
    }
}

fn stop(mut process: Process) -> Outcome<()> {
    process.ask("stop", 0)
}

#[expect(clippy::unnecessary_wraps, reason = "it takes the place of `stop`")]
fn kill(mut process: Process) -> Outcome<()> {
    process.kill();
    Ok(())
}

fn start_three(service: &mut Service, load: Load, callers: usize) -> Outcome<Vec<Process>> {
    (0..3).map(|_| service.start(load, callers)).collect()
}

fn count_unused(calls: &[LoggedCall], seconds: f64) -> f64 {
    let used: u64 = calls.iter().map(|call| call.tokens).sum();
    (1.0 - used as f64 / (TOKENS_PER_MINUTE as f64 * seconds / 60.0)).max(0.0)
}

/// Ten seconds earn 20 requests, and the burst adds 2.
async fn survive_faults(place: &Place, backend: EngineKind) -> Outcome<Rounds> {
    let mut service = Service::new(place, "faults", backend)?;
    let mut processes = start_three(&mut service, Load::Requests, 16)?;
    sleep(SECOND * 5).await;

    for end in [stop, stop, stop, kill] {
        processes.push(service.start(Load::Requests, 16)?);
        end(processes.remove(0))?;
        sleep(SECOND * 3).await;
    }
    processes.push(service.start(Load::Impatient, 16)?);
    sleep(SECOND * 15).await;

    if let Some((server, _)) = &mut service.redis {
        server.kill9();
        sleep(SECOND * 12).await;
        server.restart();
    }
    let recovered_at = read_clock()?;
    sleep(SECOND * 25).await;
    processes.into_iter().try_for_each(stop)?;

    // A limiter that had stopped admitting calls would look perfect.
    if service.read_calls(recovered_at)?.len() < 25 {
        return Err("less than half of the quota was used after the faults".into());
    }
    let calls = service.read_calls(0.0)?;
    let count_from = |start: f64| {
        calls
            .iter()
            .filter(|call| (start..start + 10.0).contains(&call.at))
            .count()
    };
    let busiest = calls.iter().map(|call| count_from(call.at)).max().unwrap_or(0);
    Ok(vec![[busiest as f64, 22.0]])
}

async fn loop_over_tools(place: &Place, backend: EngineKind) -> Outcome<Rounds> {
    let mut service = Service::new(place, "tools", backend)?;
    let processes = start_three(&mut service, Load::ToolLoop, 12)?;

    // The first calls are spaced by their estimates, because there have been no refunds yet.
    sleep(SECOND * 60).await;
    let since = read_clock()?;
    sleep(SECOND * 120).await;
    let unused = count_unused(&service.read_calls(since)?, read_clock()? - since);

    processes.into_iter().try_for_each(stop)?;
    Ok(vec![[unused, 0.1]])
}

/// Ends a process just before its next turn, and measures how much later than that a new one's first call starts.
async fn succeed(mut service: Service, end: fn(Process) -> Outcome<()>) -> Outcome<Rounds> {
    let mut successor = service.prepare(Load::Scarce)?;
    let predecessor = service.start(Load::Scarce, 30)?;
    let last_call = service.wait_for_call(read_clock()? + 5.0).await?;
    sleep(Duration::from_millis(1_700)).await;

    end(predecessor)?;
    let ended_at = read_clock()?;
    successor.order("start", 1)?;
    let first_call = service.wait_for_call(ended_at).await?;

    let own_turn = ended_at.max(last_call + 2.0);
    Ok(vec![[(first_call - own_turn).max(0.0), 3.0]])
}

/// A long call costs four seconds of the quota.
async fn mix_sizes(place: &Place, backend: EngineKind) -> Outcome<[Rounds; 2]> {
    let mut service = Service::new(place, "sizes", backend)?;
    let processes = [Load::Short, Load::Short, Load::Long].map(|load| service.start(load, 8));
    sleep(SECOND * 80).await;
    processes.into_iter().try_for_each(|process| stop(process?))?;

    // The sample runs from one long call to another, since a part of one would skew it.
    let mut calls = service.read_calls(0.0)?;
    let long_calls = calls.iter().filter(|call| call.tokens == LONG_CALL);
    let times: Vec<f64> = long_calls.map(|call| call.at).collect();
    let [first, .., last] = times[..] else {
        return Err("the long calls didn't get through".into());
    };
    calls.retain(|call| (first..last).contains(&call.at));

    let gap = times.windows(2).map(|pair| pair[1] - pair[0]).fold(0.0, f64::max);
    Ok([[count_unused(&calls, last - first), 0.05], [gap, 10.0]].map(|round| vec![round]))
}
