//! The scenes of the demo. Each one adds what it observed to the story.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use agentcoord::core::time::millis;
use agentcoord::{Ballot, CoordinationClient, Decision, Error, audit};
use agentcoord_system::signals::exit_signal;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

use super::edit::{Edit, FILES, parse_edits, session};
use super::view::Scene;
use crate::context::Context;
use crate::context::progress::Progress;
use crate::error::CliError;
use crate::output::text::count;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
const PLANNER: &str = "planner";
/// The person whose vote the demo casts.
const REVIEWER: &str = "reviewer";

pub(super) struct Team<'a> {
    directory: &'a Path,
    edits: Vec<Edit>,
    /// The session that queues the tasks.
    pub(super) planner: CoordinationClient,
    /// The first of these agents crashes.
    pub(super) names: Vec<String>,
    pub(super) story: Vec<Scene>,
}

impl<'a> Team<'a> {
    /// Creates the files, and queues a task for each edit.
    pub(super) async fn assemble(directory: &'a Path, agents: u16, tasks: usize) -> Result<Self, CliError> {
        let mut team = Self {
            directory,
            edits: (1..=tasks).map(Edit::new).collect(),
            planner: session(directory, PLANNER).await?,
            names: (1..=agents).map(|number| format!("agent-{number}")).collect(),
            story: Vec::new(),
        };

        for Edit { file, .. } in team.files() {
            std::fs::write(directory.join(file), "").map_err(failed)?;
        }
        team.planner
            .create_tasks(team.edits.iter().map(Edit::task).collect::<agentcoord::Result<_>>()?)
            .await?;

        let tasks = count(tasks as u64, "task");
        let files = count(team.files().len() as u64, "file");
        team.tell(
            "plan",
            format!("a {PLANNER} queues {tasks} on {files} for {agents} agents, each in its own process"),
        );
        Ok(team)
    }

    /// Returns the first edit of each file.
    pub(super) fn files(&self) -> &[Edit] {
        &self.edits[..FILES.min(self.edits.len())]
    }

    /// Has a second agent try the file that the first is editing, then kills the first. Returns how many milliseconds
    /// it took until the file was free.
    pub(super) async fn collide_and_crash(&mut self) -> Result<u64, CliError> {
        let [first, second] = [0, 1].map(|index| self.names[index].clone());
        let title = self.edits[0].title();
        let file = self.edits[0].file.clone();

        // It starts alone, so it gets the first task. It writes a line once it's in the middle of the edit.
        let mut command = self.agent_command(&first)?;
        let mut victim = command
            .arg("--crash")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(failed)?;
        if let Some(stdout) = &mut victim.stdout {
            stdout.read_u8().await.map_err(failed)?;
        }
        self.tell("claim", format!("{first} claims \"{title}\" and locks the file"));

        let rival = session(self.directory, &second).await?;
        let holder = match rival.lock_file(&file).await {
            Err(Error::Held {
                holder: Some(holder), ..
            }) => holder,
            Err(error) => return Err(error.into()),
            Ok(_) => return Err(failed("two agents got the same lock")),
        };
        self.tell(
            "refuse",
            format!("{second} tries to edit {file} and is refused: {holder} holds the lock"),
        );

        // Waiting closes its stdin, which is its cue to die.
        let status = victim.wait().await.map_err(failed)?;
        if exit_signal(status).is_none() {
            return Err(CliError::internal(&first, status));
        }
        let crashed = Instant::now();
        rival.lock_file(&file).wait(Duration::MAX).await?.release().await?;
        let recovered_after_ms = millis(crashed.elapsed());
        rival.close().await?;

        self.tell(
            "crash",
            format!("{first} is killed mid-edit; {recovered_after_ms} ms later, its lock and task are free"),
        );
        Ok(recovered_after_ms)
    }

    /// Runs the surviving agents until no task is left. Returns the edits in the files, and how many seconds it took.
    pub(super) async fn work(&mut self, context: &Context) -> Result<(Vec<(usize, String)>, f64), CliError> {
        let started = Instant::now();
        let start = |name: &String| self.agent_command(name)?.spawn().map_err(failed);
        let agents: Vec<Child> = self.names[1..].iter().map(start).collect::<Result<_, _>>()?;

        let progress = Progress::new(context, "edits", self.edits.len() as u64);
        for mut agent in agents {
            let exited = loop {
                match tokio::time::timeout(PROGRESS_INTERVAL, agent.wait()).await {
                    Ok(exited) => break exited,
                    Err(_) => {
                        progress.set_position(self.planner.store().await?.now().await?.0.completed.unsigned_abs());
                    }
                }
            };
            exited.map_err(failed)?;
        }
        drop(progress);
        let seconds = started.elapsed().as_secs_f64();

        let read = |edit: &Edit| std::fs::read_to_string(self.directory.join(&edit.file));
        let text: String = self
            .files()
            .iter()
            .map(read)
            .collect::<Result<_, _>>()
            .map_err(failed)?;
        let edits = parse_edits(&text).unwrap_or_default();

        if let Some((1, rescuer)) = edits.first() {
            self.tell("recover", format!("{rescuer} picks up that task and finishes it"));
        }
        self.tell(
            "work",
            format!(
                "the team makes {} in {seconds:.1} s, one agent per file at a time",
                count(edits.len() as u64, "edit")
            ),
        );
        Ok((edits, seconds))
    }

    /// Has an agent report on the board, and the planner ask for an approval.
    pub(super) async fn report_and_ask(&mut self) -> Result<(), CliError> {
        let name = self.names[1].clone();
        let reporter = session(self.directory, &name).await?;
        reporter
            .post_thread("Ready to release", "The queue is empty.")
            .to(&format!("@{PLANNER}"))
            .await?;
        reporter.close().await?;

        let inbox = self.planner.inbox(1).await?;
        let mail = inbox.items.first().ok_or_else(|| failed("the message didn't arrive"))?;
        self.planner.mark_read(&inbox).await?;
        self.tell(
            "message",
            format!("{name} posts \"{}\", and the {PLANNER} reads it", mail.thread.title),
        );

        let approval = self
            .planner
            .request_approval("release", "Release the edited files")
            .await?;
        self.planner
            .connection()
            .vote(REVIEWER, &approval.look().await?, Ballot::approve())
            .await?;
        if approval.decision().await? != Decision::Approved {
            return Err(failed("the approval wasn't granted"));
        }
        self.tell(
            "approve",
            format!("the {PLANNER} asks for approval to release; the demo grants it on your behalf"),
        );
        Ok(())
    }

    /// Records the planner's decision, and returns whether the log's hash chain is intact.
    pub(super) async fn verify_audit_log(&mut self) -> Result<bool, CliError> {
        self.planner
            .log_decision("release", "The edited files", format!("Approved by {REVIEWER}"))
            .await?;
        let report = audit::verify(self.planner.connection(), Vec::new(), |_| {}).await?;

        let entries = report.extent.entries;
        self.tell(
            "audit",
            format!("the {PLANNER} logs its decision; the audit log now has {entries} entries"),
        );
        Ok(report.finding.is_none())
    }

    fn agent_command(&self, name: &str) -> Result<Command, CliError> {
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        command.arg("demo-agent").arg(self.directory).arg(name);
        // After an error the directory is deleted, so no agent may keep working in it.
        command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }

    fn tell(&mut self, step: &'static str, text: String) {
        self.story.push(Scene { step, text });
    }
}

pub(super) fn failed(cause: impl std::fmt::Display) -> CliError {
    CliError::internal("the demo failed", cause)
}
