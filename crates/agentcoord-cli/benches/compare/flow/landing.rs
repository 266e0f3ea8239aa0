//! Measures agents in separate worktrees, landing branches on a main that must always pass its check.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use agentcoord_testkit::random::Random;

use super::history::{self, REPOSITORY, Task};
use crate::git::git;
use crate::place::{Place, map_concurrently};
use crate::{Outcome, Rounds};

const AGENTS: usize = 10;
/// Branches of each agent.
const BRANCHES: usize = 4;
/// What a check takes. An agent works three to eight times as long on a branch, so that branches often meet.
const CHECK: Duration = Duration::from_secs(2);

/// How branches reach main.
#[derive(Clone, Copy)]
enum Way<'a> {
    /// This program's `land`.
    Land(&'a str),
    /// One agent at a time rebases, checks and moves main.
    Lock,
}

/// Rebases onto main, resolving every conflict in the branch's favor.
const REBASE: &str = "git rebase --quiet -X theirs main || while test -d \"$(git rev-parse --git-path rebase-merge)\"; do \
                      git add --all; GIT_EDITOR=true git rebase --continue || git rebase --skip; done";

/// Checks per landed branch, then the median and 95th percentile of the time to land.
type Figures = [f64; 3];

/// Takes the branch's version of each conflicted file. One call for all of them would fail if the branch has deleted one.
const RESOLVE: &str =
    "for file in $(git diff --name-only --diff-filter=U); do git checkout --theirs -- $file; done; git add --all";

/// Measures `agentcoord land` beside another program's, or else beside what agents do without it.
pub(crate) fn in_worktrees(place: &Place, against: Option<&Path>) -> Outcome<[Rounds; 3]> {
    let program = place.program.to_string_lossy();
    let own = Way::Land(&program);
    let against = against.map(Path::to_string_lossy);
    let peer = against.as_deref().map_or(Way::Lock, Way::Land);
    let tasks = history::tasks()?;

    // The sides run together, so that a busy machine slows them down alike. Several rounds at once would saturate it.
    let mut rounds = Vec::new();
    for round in 0..place.rounds(3) {
        let first = Random::new(round as u64).below(tasks.len() - AGENTS * BRANCHES);
        let tasks = &tasks[first..first + AGENTS * BRANCHES];
        let sides = map_concurrently(&[("own", own), ("peer", peer)], |(name, way)| {
            measure(&place.workspace(&format!("{name}-{round}"))?, *way, tasks)
        })?;
        rounds.push([sides[0], sides[1]]);
    }
    Ok([0, 1, 2].map(|figure| rounds.iter().map(|[land, lock]| [land[figure], lock[figure]]).collect()))
}

fn measure(root: &Path, way: Way<'_>, tasks: &[Task]) -> Outcome<Figures> {
    let main = root.join("main.git");
    let checks = root.join("checks");
    let before = format!("{}^", tasks.first().ok_or("there is no task")?.commit);
    git(
        root,
        &[
            "clone",
            "--quiet",
            "--shared",
            "--bare",
            REPOSITORY,
            &main.to_string_lossy(),
        ],
    )?;
    git(&main, &["update-ref", "refs/heads/main", &before])?;
    for (name, value) in [
        ("user.name", "Bench"),
        ("user.email", "bench@localhost"),
        ("gc.auto", "0"),
    ] {
        git(&main, &["config", name, value])?;
    }
    let dirs: Vec<PathBuf> = (0..AGENTS).map(|agent| root.join(format!("agent-{agent}"))).collect();
    for dir in &dirs {
        git(
            &main,
            &["worktree", "add", "--quiet", "--detach", &dir.to_string_lossy(), "main"],
        )?;
    }
    let mut times = thread::scope(|scope| {
        let work = |(agent, dir): (usize, &PathBuf)| {
            let dir = dir.clone();
            let checks = checks.clone();
            let own: Vec<&Task> = tasks.iter().skip(agent).step_by(AGENTS).collect();
            scope.spawn(move || land_all(agent, &dir, &checks, way, &own))
        };
        let working: Vec<_> = dirs.iter().enumerate().map(work).collect();
        let mut times = Vec::new();
        for agent in working {
            times.extend(agent.join().map_err(|_| "an agent has panicked")??);
        }
        Outcome::Ok(times)
    })?;
    times.sort_by(f64::total_cmp);
    let count = std::fs::read_to_string(checks)?.lines().count();
    Ok([
        count as f64 / times.len() as f64,
        times[times.len() / 2],
        times[times.len() * 95 / 100],
    ])
}

/// Works on one branch after another, and returns how many seconds each needed to reach main.
fn land_all(agent: usize, dir: &Path, checks: &Path, way: Way<'_>, tasks: &[&Task]) -> Outcome<Vec<f64>> {
    let mut random = Random::new(agent as u64);
    let check = format!("echo >> '{}'; sleep {}", checks.display(), CHECK.as_secs());
    let mut times = Vec::new();
    for (number, task) in tasks.iter().enumerate() {
        thread::sleep(CHECK * 3 + CHECK * u32::try_from(random.below(6))?);
        // These are two steps, because `git switch --create NAME main` races with landings.
        git(dir, &["switch", "--quiet", "--detach", "main"])?;
        git(dir, &["switch", "--quiet", "--create", &format!("b{agent}-{number}")])?;
        task.files.iter().try_for_each(|file| file.edit(dir))?;
        git(dir, &["add", "."])?;
        git(
            dir,
            &[
                "commit",
                "--quiet",
                "--no-verify",
                "--allow-empty",
                "--message",
                &task.title,
            ],
        )?;
        let ready = Instant::now();
        match way {
            Way::Land(program) => while !land(program, agent, dir, &check)? {},
            Way::Lock => {
                let script = format!("{REBASE}; {check}; git update-ref refs/heads/main HEAD");
                let program = env!("CARGO_BIN_EXE_agentcoord");
                run(
                    agent,
                    dir,
                    &check,
                    &[program, "locks", "run", "@main", "--", "sh", "-c", &script],
                )?;
            }
        }
        times.push(ready.elapsed().as_secs_f64());
    }
    Ok(times)
}

/// Calls `land`, and resolves a conflict. Returns whether the branch has landed.
fn land(program: &str, agent: usize, dir: &Path, check: &str) -> Outcome<bool> {
    match run(agent, dir, check, &[program, "land"])? {
        0 => Ok(true),
        6 => Ok(false),
        12 => {
            run(agent, dir, check, &["sh", "-c", RESOLVE])?;
            Ok(false)
        }
        exit => {
            let error = std::fs::read_to_string(stderr_file(dir))?;
            Err(format!("agentcoord land exited with code {exit}: {error}").into())
        }
    }
}

/// Returns the file that holds the stderr of the last command that ran in a worktree.
fn stderr_file(dir: &Path) -> PathBuf {
    dir.with_extension("stderr")
}

fn run(agent: usize, dir: &Path, check: &str, words: &[&str]) -> Outcome<i32> {
    let mut command = Command::new(words[0]);
    command
        .args(&words[1..])
        .current_dir(dir)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(std::fs::File::create(stderr_file(dir))?);
    command
        .env("AGENTCOORD_BACKEND", "sqlite")
        .env("AGENTCOORD_CHECK", check);
    // As one machine, the two sides would take turns with their checks.
    command.env("XDG_STATE_HOME", dir.with_file_name("machine"));
    let status = command.env("AGENTCOORD_AGENT", format!("agent-{agent}")).status()?;
    Ok(status.code().ok_or("a signal has ended a call")?)
}
