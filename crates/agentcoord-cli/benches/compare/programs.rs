//! Times whole commands, from process start to exit.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rusqlite::Connection;

use crate::git::{command_with_author, git};
use crate::place::{FILE, Place, timed};
use crate::{Outcome, Rounds};

/// How often each command runs in a round.
const STARTS: usize = 40;

/// Builds an `agentcoord` command that runs in a workspace.
pub(crate) fn agentcoord(place: &Place, workspace: &str, engine: &[&str], words: &[&str]) -> Outcome<Command> {
    let dir = place.workspace(workspace)?;
    let mut command = Command::new(&place.program);
    command
        .arg("-C")
        .arg(&dir)
        .arg("--state-dir")
        .arg(dir.join("state"))
        .args(engine)
        .args(words);
    Ok(command)
}

fn program(name: impl AsRef<OsStr>, words: &[&str]) -> Command {
    let mut command = Command::new(name);
    command.args(words);
    command
}

pub(crate) fn run(mut command: Command) -> Outcome<()> {
    let status = command
        .stdout(Stdio::null())
        .status()
        .map_err(|error| format!("{command:?}: {error}"))?;
    if status.success() {
        Ok(())
    } else {
        Err(format!("{command:?}: {status}").into())
    }
}

/// Creates a bare database with AgentCoord's settings, and a table with one row.
pub(crate) fn database(place: &Place) -> Outcome<Connection> {
    let bare = Connection::open(database_path(place)?)?;
    let settings = "pragma journal_mode = wal; pragma synchronous = normal";
    bare.execute_batch(&format!(
        "{settings}; create table t (n integer); insert into t values (0)"
    ))?;
    Ok(bare)
}

fn database_path(place: &Place) -> Outcome<String> {
    Ok(place.workspace("bare")?.join("bare.db").display().to_string())
}

pub(crate) async fn status_on_sqlite(place: &Place) -> Outcome<Rounds> {
    let _open = database(place)?;
    let path = database_path(place)?;
    let ours = async || timed(async { run(agentcoord(place, "status", &["--backend", "sqlite"], &["status"])?) }).await;
    place
        .in_turn(STARTS, ours, async || {
            timed(async { run(program("sqlite3", &[&path, "select 1"])) }).await
        })
        .await
}

pub(crate) async fn status_on_redis(place: &Place) -> Outcome<Rounds> {
    let server = agentcoord_testkit::redis_server::RedisServer::start();
    let url = server.url();
    let engine = ["--backend", "redis", "--namespace", "bench", "--redis-url", &url];
    let ours = async || timed(async { run(agentcoord(place, "status", &engine, &["status"])?) }).await;
    place
        .in_turn(STARTS, ours, async || {
            timed(async { run(program("redis-cli", &["-u", &url, "ping"])) }).await
        })
        .await
}

/// Builds a command that runs under a tool such as strace, or on its own if `tool` is empty.
fn run_under(tool: &[&str], name: impl AsRef<OsStr>) -> Command {
    let Some((tool, options)) = tool.split_first() else {
        return Command::new(name);
    };
    let mut command = program(tool, options);
    command.arg(name);
    command
}

/// Builds the hook's baseline, which needs the [`database`].
pub(crate) fn insert_row(place: &Place, tool: &[&str]) -> Outcome<Command> {
    let mut command = run_under(tool, "sqlite3");
    command.arg(database_path(place)?).arg("insert into t values (1)");
    Ok(command)
}

/// A coding agent's hook, in a repository of its own.
pub(crate) struct Hook<'a> {
    program: &'a Path,
    dir: PathBuf,
    edits: usize,
}

impl<'a> Hook<'a> {
    pub(crate) fn new(place: &Place, workspace: &str, program: &'a Path) -> Outcome<Self> {
        let dir = place.workspace(workspace)?;
        git(&dir, &["init", "--quiet"])?;
        Ok(Self { program, dir, edits: 0 })
    }

    /// Builds the command that runs before an edit to a file that nobody has locked.
    pub(crate) fn prepare_edit(&mut self, tool: &[&str]) -> Outcome<Command> {
        self.edits += 1;
        let event = serde_json::json!({
            "hook_event_name": "PreToolUse",
            "session_id": "one",
            "cwd": self.dir,
            "tool_name": "Edit",
            "tool_input": {"file_path": self.dir.join(format!("{}.rs", self.edits))},
        });
        let path = self.dir.join("event.json");
        std::fs::write(&path, event.to_string())?;

        let mut command = run_under(tool, self.program);
        command
            .args(["hook", "claude-code"])
            .env("AGENTCOORD_BACKEND", "sqlite")
            .stdin(std::fs::File::open(path)?);
        Ok(command)
    }
}

/// Compares the hook before an edit with another build's, or else with one `sqlite3` insert.
pub(crate) async fn hook(place: &Place, against: Option<&Path>) -> Outcome<Rounds> {
    let _open = database(place)?;
    let mut hook = Hook::new(place, "hooks", &place.program)?;
    let mut other_hook = against.map(|other| Hook::new(place, "other", other)).transpose()?;

    let time = async |command| timed(async { run(command) }).await;
    let ours = async || time(hook.prepare_edit(&[])?).await;
    let baseline = async || match &mut other_hook {
        Some(hook) => time(hook.prepare_edit(&[])?).await,
        None => time(insert_row(place, &[])?).await,
    };
    place.in_turn(STARTS, ours, baseline).await
}

/// Compares the commit of one changed file in a large repository with another build's, or else with git's.
pub(crate) async fn commit(place: &Place, against: Option<&Path>) -> Outcome<Rounds> {
    let programs = [&place.program, against.unwrap_or(Path::new("git"))];
    let dirs = [place.workspace("ours")?, place.workspace("other")?];
    for dir in &dirs {
        for file in 0..place.many() {
            let folder = dir.join(format!("src/{}", file / 500));
            if file % 500 == 0 {
                std::fs::create_dir(&folder)?;
            }
            std::fs::write(folder.join(format!("{file}.rs")), "")?;
        }
        git(dir, &["init", "--quiet"])?;
        git(dir, &["add", "."])?;
        git(dir, &["commit", "--quiet", "--message", "begin"])?;
    }
    let mut line = 0;
    let mut change = |dir: &Path| {
        line += 1;
        std::fs::write(dir.join(FILE), line.to_string())
    };
    let mut rounds = Vec::new();
    for _ in 0..=place.rounds(7) {
        let mut taken = [0.0; 2];
        for (taken, (dir, program)) in taken.iter_mut().zip(dirs.iter().zip(programs)) {
            change(dir)?;
            let mut command = command_with_author(program, dir);
            command
                .args(["commit", "--quiet", "--message", "change", FILE])
                .env("AGENTCOORD_BACKEND", "sqlite");
            *taken = timed(async { run(command) }).await?.as_secs_f64();
        }
        rounds.push(taken);
    }
    Ok(rounds.split_off(1))
}
