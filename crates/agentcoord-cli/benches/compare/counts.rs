//! Counts instructions and system calls. Unlike times, these barely change when the machine is busy.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use agentcoord::backend::BackendChoice;
use agentcoord_testkit::redis_server::RedisServer;

use crate::peers::start_node;
use crate::place::{Place, session};
use crate::programs::{Hook, database, insert_row, run};
use crate::tasks::{ON_REDIS, create, text, work_in_slots};
use crate::{Outcome, Rounds};

const TASKS: usize = 500;
/// Redis is so slow under callgrind that a call may time out.
const RETRY_PERIOD: Duration = Duration::from_secs(60);

/// A tool that runs a command, and prints a count on stderr.
struct Counter {
    tool: &'static [&'static str],
    find_count: fn(line: &str) -> Option<&str>,
}

const INSTRUCTIONS: Counter = Counter {
    tool: &[
        "valgrind",
        "--tool=callgrind",
        "--trace-children=yes",
        "--callgrind-out-file=/dev/null",
    ],
    find_count: |line| Some(line.split_once("Collected :")?.1),
};

/// Leaves out the commands that a worker runs.
const OWN_INSTRUCTIONS: Counter = Counter {
    tool: &["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null"],
    ..INSTRUCTIONS
};

const SYSTEM_CALLS: Counter = Counter {
    // With `-D`, strace isn't the hook's parent, so it can't be mistaken for the coding agent.
    tool: &["strace", "-D", "-f", "-c", "-U", "calls,name"],
    find_count: |line| line.strip_suffix("total"),
};

impl Counter {
    fn count(&self, mut command: Command) -> Outcome<f64> {
        // Cargo sets this variable, which makes the dynamic loader look for each library in several more places.
        let output = command.env_remove("LD_LIBRARY_PATH").output()?;
        let stderr = String::from_utf8_lossy(&output.stderr);

        let counts = stderr.lines().filter_map(self.find_count);
        let total: f64 = counts.filter_map(|count| count.trim().parse::<f64>().ok()).sum();
        if !output.status.success() || total == 0.0 {
            return Err(format!("could not get a count from {command:?}: {stderr}").into());
        }
        Ok(total)
    }
}

/// Compares the hook's instructions and system calls with those of one `sqlite3` insert.
pub(crate) async fn count_hook(place: &Place) -> Outcome<[Rounds; 2]> {
    require_tool("valgrind")?;
    require_tool("strace")?;

    let _open = database(place)?;
    let mut hook = Hook::new(place, "hooks", &place.program)?;
    // The first edit also creates the database and the session.
    run(hook.prepare_edit(&[])?)?;

    let mut compare = |counter: Counter| -> Outcome<Rounds> {
        let mut rounds = Vec::new();
        for _ in 0..place.rounds(5) {
            let ours = counter.count(hook.prepare_edit(counter.tool)?)?;
            let baseline = counter.count(insert_row(place, counter.tool)?)?;
            rounds.push([ours, baseline]);
        }
        Ok(rounds)
    };
    Ok([compare(INSTRUCTIONS)?, compare(SYSTEM_CALLS)?])
}

/// Compares the instructions that Redis runs per task, for `task/turn` and for BullMQ.
pub(crate) async fn count_turn(place: &Place) -> Outcome<Rounds> {
    let mut redis = ProfiledRedis::start(place)?;
    let url = redis.server.url();
    let tasks = place.times(TASKS);

    let client = session(place.workspace("redis")?, "ann")
        .redis_url(&url)
        .backend(BackendChoice::Redis)
        .namespace("bench")
        .patience(RETRY_PERIOD)
        .await?;

    // On each side, the first batch loads the scripts, and only the second one counts.
    let mut ours = 0.0;
    for batch in [ON_REDIS, tasks] {
        create(&client, batch).await?;
        redis.take_count()?;
        work_in_slots(&client, ON_REDIS, batch).await?;
        ours = redis.take_count()?;
    }
    client.close().await?;

    let mut bullmq = start_node("bullmq.mjs", &[&url, &ON_REDIS.to_string()])?;
    let mut baseline = 0.0;
    for batch in [ON_REDIS, tasks] {
        bullmq.ask("add", batch)?;
        redis.take_count()?;
        bullmq.ask("work", batch)?;
        baseline = redis.take_count()?;
    }

    Ok(vec![[ours / tasks as f64, baseline / tasks as f64]])
}

/// Compares two builds by instructions per task of `tasks work`, counted in the worker on SQLite and in the server on Redis.
pub(crate) async fn count_tasks(place: &Place, baseline: &Path) -> Outcome<[Rounds; 2]> {
    let ours = count_tasks_of(place, "ours", &place.program)?;
    let theirs = count_tasks_of(place, "baseline", baseline)?;
    Ok([0, 1].map(|backend| vec![[ours[backend], theirs[backend]]]))
}

fn count_tasks_of(place: &Place, workspace: &str, program: &Path) -> Outcome<[f64; 2]> {
    const WORK: &[&str] = &["tasks", "work", "--quiet", "--until-empty", "--", "true"];
    let tasks = place.times(TASKS);
    let dir = place.workspace(workspace)?;
    let mut redis = ProfiledRedis::start(place)?;
    let url = redis.server.url();

    let command = |wrapper: &[&str], backend: &[&str], words: &[&str]| {
        let mut command = Command::new("env");
        command.args(wrapper).arg(program).args(backend).args(words);
        command.current_dir(&dir);
        command.env("AGENTCOORD_DETECTION", format!("{}s", RETRY_PERIOD.as_secs()));
        command
    };
    let import = |backend: &[&str], count: usize| {
        let payload = text();
        let lines =
            (0..count).map(|number| format!(r#"{{"title": "Task {number} of {count}", "payload": "{payload}"}}"#));
        let file = format!("{count}.jsonl");
        std::fs::write(dir.join(&file), lines.collect::<Vec<_>>().join("\n"))?;
        run(command(&[], backend, &["tasks", "import", &file]))
    };
    let mut count = |tasks: usize| -> Outcome<[f64; 2]> {
        let on_sqlite = ["--state-dir=sqlite", "--backend=sqlite"];
        import(&on_sqlite, tasks)?;
        let in_worker = OWN_INSTRUCTIONS.count(command(OWN_INSTRUCTIONS.tool, &on_sqlite, WORK))?;

        let on_redis = [
            "--state-dir=redis",
            "--backend=redis",
            "--namespace=bench",
            "--redis-url",
            &url,
        ];
        import(&on_redis, tasks)?;
        redis.take_count()?;
        run(command(&[], &on_redis, WORK))?;
        Ok([in_worker, redis.take_count()?])
    };

    // The difference leaves out the cost of starting and stopping.
    let (one, many) = (count(1)?, count(tasks + 1)?);
    Ok([0, 1].map(|backend| (many[backend] - one[backend]) / tasks as f64))
}

/// A Redis server under callgrind, which writes a numbered profile and resets its counts on each `LASTSAVE` command.
struct ProfiledRedis {
    server: RedisServer,
    script: PathBuf,
    profiles: usize,
}

impl ProfiledRedis {
    fn start(place: &Place) -> Outcome<Self> {
        require_tool("valgrind")?;

        let script = place.workspace("callgrind")?.join("redis");
        let options = r#"--tool=callgrind --vgdb=no --dump-before=lastsaveCommand --callgrind-out-file="$0.out""#;
        let binary = &RedisServer::binaries()[0];
        std::fs::write(
            &script,
            format!("#!/bin/sh\nexec valgrind {options} '{binary}' \"$@\"\n"),
        )?;
        std::fs::set_permissions(&script, Permissions::from_mode(0o755))?;

        // Redis's background jobs follow the clock, so run them as rarely as possible.
        let server = RedisServer::start_with(&script.to_string_lossy(), &["--hz", "1"]);
        Ok(Self {
            server,
            script,
            profiles: 0,
        })
    }

    /// Returns the number of instructions since the previous call.
    fn take_count(&mut self) -> Outcome<f64> {
        self.server.command(&["LASTSAVE"]);
        self.profiles += 1;

        let path = format!("{}.out.{}", self.script.display(), self.profiles);
        let profile = std::fs::read_to_string(&path)
            .map_err(|error| format!("could not read callgrind's profile {path}: {error}"))?;
        let total = profile.lines().find_map(|line| line.strip_prefix("totals: "));
        Ok(total.ok_or("callgrind's profile has no total")?.parse()?)
    }
}

fn require_tool(name: &str) -> Outcome<()> {
    let mut command = Command::new(name);
    command.arg("--version");
    run(command).map_err(|error| format!("this measurement needs {name} to be installed: {error}").into())
}
