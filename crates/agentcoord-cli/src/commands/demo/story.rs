//! The scenes of the demo. Each one adds what it observed to the story.

use std::process::Stdio;
use std::time::{Duration, Instant};

use agentcoord::approval::Ballot;
use agentcoord::core::task::WaitCause;
use agentcoord::core::time::millis;
use agentcoord::task::TaskWatch;
use agentcoord::{CoordinationClient, Error, audit};
use agentcoord_system::signals::exit_signal;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::text::count;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};

use super::edit::{Edit, FILES, parse_edits, session};
use super::plan::{BRANCH, PlanRun};
use super::project;
use super::release::{RELEASE, count_drafts};
use super::sandbox::{Sandbox, failed};
use super::view::{Agent, Check, Scene, View};
use crate::terminal::progress::Progress;
use crate::terminal::write_stderr;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
const PLANNER: &str = "planner";
/// The worker that runs the release workflow.
const RELEASER: &str = "releaser";
/// The person whose vote the demo casts.
const REVIEWER: &str = "reviewer";
/// Slows an agent down enough for a person to follow it.
const SLOW_PACE: &str = "--pause=4000";

/// How the story is played.
#[derive(Clone, Copy)]
pub(super) struct Script {
    pub(super) agents: u16,
    pub(super) tasks: usize,
    /// Whether a person follows it as it happens, and decides on the approval.
    pub(super) is_watched: bool,
    pub(super) is_fast: bool,
}

pub(super) struct Story<'a> {
    context: &'a Context,
    sandbox: &'a Sandbox,
    script: Script,
    edits: Vec<Edit>,
    /// The session that queues the tasks.
    planner: CoordinationClient,
    /// The first of these agents crashes.
    names: Vec<String>,
    scenes: Vec<Scene>,
}

impl<'a> Story<'a> {
    /// Plays every scene, and checks that nothing was lost. The view has no commands yet.
    pub(super) async fn play(context: &'a Context, sandbox: &'a Sandbox, script: Script) -> Result<View, CliError> {
        let mut story = Self {
            edits: (1..=script.tasks).map(Edit::new).collect(),
            planner: session(&sandbox.root, PLANNER).await?,
            names: (1..=script.agents).map(|number| format!("agent-{number}")).collect(),
            scenes: Vec::new(),
            context,
            sandbox,
            script,
        };

        story.queue_edits().await?;
        let recovered_after_ms = story.collide_and_crash().await?;
        let (edits, seconds) = story.work().await?;
        let (counts, _) = story.planner.store().await?.now().await?;
        let diff = story.hand_over_a_plan().await?;
        story.report().await?;
        story.release(diff).await?;
        let is_audit_valid = story.verify_audit_log().await?;
        story.planner.close().await?;

        let checks = vec![
            Check {
                what: "every edit is in its file, exactly once",
                ok: edits.iter().map(|(number, _)| *number).eq(1..=script.tasks),
            },
            Check {
                what: "every task is completed, and no lock is left",
                ok: usize::try_from(counts.completed) == Ok(script.tasks) && counts.locks == 0,
            },
            Check {
                what: "the audit log verifies",
                ok: is_audit_valid,
            },
            Check {
                what: "the killed workflow didn't repeat its saved step",
                ok: count_drafts(&sandbox.root).map_err(failed)? == 1,
            },
        ];
        let count_edits = |name: &String| Agent {
            edits: edits.iter().filter(|(_, by)| by == name).count(),
            name: name.clone(),
        };

        Ok(View {
            agents: story.names.iter().map(count_edits).collect(),
            tasks: script.tasks,
            files: story.files().len(),
            seconds,
            recovered_after_ms,
            story: story.scenes,
            checks,
            directory: sandbox.root.clone(),
            explore: Vec::new(),
            dashboard: None,
        })
    }

    /// Creates the files, and queues a task for each edit.
    async fn queue_edits(&mut self) -> Result<(), CliError> {
        for Edit { file, .. } in self.files() {
            std::fs::write(self.sandbox.root.join(file), "").map_err(failed)?;
        }
        self.planner
            .create_tasks(self.edits.iter().map(Edit::task).collect::<agentcoord::Result<_>>()?)
            .await?;

        let tasks = count(self.edits.len() as u64, "task");
        let files = count(self.files().len() as u64, "file");
        let agents = self.names.len();
        self.tell(
            "plan",
            format!("a {PLANNER} queues {tasks} on {files} for {agents} agents, each in its own process"),
        );
        Ok(())
    }

    /// Returns the first edit of each file.
    fn files(&self) -> &[Edit] {
        &self.edits[..FILES.min(self.edits.len())]
    }

    /// Has a second agent try the file that the first is editing, then kills the first. Returns how many milliseconds
    /// it took until the file was free.
    async fn collide_and_crash(&mut self) -> Result<u64, CliError> {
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

        let rival = session(&self.sandbox.root, &second).await?;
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
    async fn work(&mut self) -> Result<(Vec<(usize, String)>, f64), CliError> {
        let started = Instant::now();
        let start = |name: &String| self.agent_command(name)?.spawn().map_err(failed);
        let survivors = self.names.iter().skip(1);
        let agents: Vec<Child> = survivors.map(start).collect::<Result<_, _>>()?;

        let progress = Progress::new(self.context, "edits", self.edits.len() as u64);
        for mut agent in agents {
            let exited = loop {
                if let Ok(exited) = tokio::time::timeout(PROGRESS_INTERVAL, agent.wait()).await {
                    break exited;
                }
                let (counts, _) = self.planner.store().await?.now().await?;
                progress.set_position(counts.completed.unsigned_abs());
            };
            exited.map_err(failed)?;
        }
        drop(progress);
        let seconds = started.elapsed().as_secs_f64();

        let read = |edit: &Edit| std::fs::read_to_string(self.sandbox.root.join(&edit.file));
        let text: String = self
            .files()
            .iter()
            .map(read)
            .collect::<Result<_, _>>()
            .map_err(failed)?;
        // A garbled file counts as having no edits, which fails the check at the end.
        let edits = parse_edits(&text).unwrap_or_default();

        // Edit 1 is the one that the crashed agent left unfinished.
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

    /// Has `team` turn a plan into a branch. Returns its changes, unless that's skipped.
    async fn hand_over_a_plan(&mut self) -> Result<Option<String>, CliError> {
        if let Some(program) = project::find_missing_program() {
            self.tell(
                "team",
                format!("skipped, because `agentcoord team` needs {program}, which isn't on your PATH"),
            );
            return Ok(None);
        }

        let sandbox = self.sandbox;
        let plan = PlanRun {
            sandbox,
            is_fast: self.script.is_fast,
        };
        plan.play(|step, text| self.tell(step, text)).await?;

        let diff = |options: &str| {
            sandbox.run(sandbox.shell(&sandbox.repository(), &format!("git diff {options} main {BRANCH}")))
        };
        let size = diff("--shortstat").await?;
        self.tell("branch", format!("{BRANCH} is ready for review: {}", size.trim()));
        diff("--patch").await.map(Some)
    }

    /// Has an agent report on the board.
    async fn report(&mut self) -> Result<(), CliError> {
        let name = self.names[1].clone();
        let reporter = session(&self.sandbox.root, &name).await?;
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
        Ok(())
    }

    /// Starts the release workflow, whose worker is killed after its first step. Returns the task's ID.
    async fn start_release(&mut self, diff: Option<String>) -> Result<String, CliError> {
        let task = self.planner.create_task(RELEASE.task(diff)?).await?;

        let mut command = self.releaser_command();
        command.arg("--crash");
        let (_, exited) = self.sandbox.start(command, |_| Some(()))?;
        let status = exited.await?.status;
        if exit_signal(status).is_none() {
            return Err(CliError::internal(RELEASER, status));
        }

        self.tell(
            "workflow",
            format!("a {RELEASER} drafts the release notes, saves that step, and is killed"),
        );
        Ok(task.id().to_owned())
    }

    /// Has a new worker finish the workflow. Returns whether the release was approved.
    async fn resume_release(&mut self, task_id: &str) -> Result<bool, CliError> {
        let updates = self.planner.watch_task(task_id).await?;
        let sandbox = self.sandbox;
        let worker = sandbox.run(self.releaser_command());
        tokio::try_join!(worker, self.review_release(updates))?;

        Ok(RELEASE.result(&self.planner.wait_task(task_id).await?)?)
    }

    /// Waits for the workflow's request, and grants it unless a person is watching.
    async fn review_release(&mut self, mut updates: TaskWatch) -> Result<(), CliError> {
        let approval = loop {
            let task = updates.next().await?;
            let task = task.ok_or_else(|| failed("the workflow ended without asking for approval"))?;
            if let Some(WaitCause::Approval(id)) = task.facts().wait().map(|wait| wait.cause) {
                break self.planner.approval(id);
            }
        };

        let drafts = count(count_drafts(&self.sandbox.root).map_err(failed)?, "draft");
        self.tell(
            "resume",
            format!("a new {RELEASER} continues from the saved step: {drafts} written in all"),
        );

        let text = if self.script.is_watched {
            "the workflow is waiting for you to approve or reject the release in the dashboard"
        } else {
            let request = approval.look().await?;
            let connection = self.planner.connection();
            connection.vote(REVIEWER, &request, Ballot::approve()).await?;
            "the workflow asks for approval to release; the demo grants it on your behalf"
        };
        self.tell("approve", text.to_owned());
        Ok(())
    }

    /// Runs the release workflow, and lands the plan's branch if that's approved.
    async fn release(&mut self, diff: Option<String>) -> Result<(), CliError> {
        let has_branch = diff.is_some();
        let task_id = self.start_release(diff).await?;
        let is_approved = self.resume_release(&task_id).await?;

        let verdict = if is_approved { "Approved" } else { "Not approved" };
        self.planner.log_decision("release", "The team's work", verdict).await?;

        if !is_approved {
            self.tell("hold", "the release is off, and main stays as it is".to_owned());
        } else if has_branch {
            self.land().await?;
        }
        Ok(())
    }

    /// Lands the plan's branch, after any changes that the person has requested.
    async fn land(&mut self) -> Result<(), CliError> {
        let sandbox = self.sandbox;
        let on_main = sandbox.shell(&sandbox.repository(), "git rev-list --count main");
        if sandbox.run(on_main).await? != "1" {
            self.tell("release", format!("you have already taken {BRANCH} to main"));
            return Ok(());
        }

        let is_fast = self.script.is_fast;
        if self.planner.store().await?.now().await?.0.pending > 0 {
            self.tell("team", "the team continues with what you have requested".to_owned());
            PlanRun { sandbox, is_fast }
                .finish(|step, text| self.tell(step, text))
                .await?;
        }

        let mut land = sandbox.agentcoord(&sandbox.repository());
        land.args(["land", BRANCH]);
        sandbox.run(land).await?;
        self.tell(
            "release",
            format!("`agentcoord land {BRANCH}` checks the branch once more, and takes it to main"),
        );
        Ok(())
    }

    /// Returns whether the log's hash chain is intact.
    async fn verify_audit_log(&mut self) -> Result<bool, CliError> {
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
        command.arg("demo-agent").arg(&self.sandbox.root).arg(name);
        if !self.script.is_fast {
            command.arg(SLOW_PACE);
        }
        // After an error the directory is deleted, so no agent may keep working in it.
        command.stdin(Stdio::null()).stdout(Stdio::null()).kill_on_drop(true);
        Ok(command)
    }

    /// This worker may wait for days, so it runs in the sandbox, which stops it even if the demo is killed.
    fn releaser_command(&self) -> Command {
        let root = &self.sandbox.root;
        let mut command = self.sandbox.agentcoord(root);
        command.arg("demo-agent").arg(root).args([RELEASER, "--release"]);
        if !self.script.is_fast {
            command.arg(SLOW_PACE);
        }
        command
    }

    fn tell(&mut self, step: &'static str, text: String) {
        if self.script.is_watched && !self.context.options().quiet {
            write_stderr(&format!("{step:<9} {text}\n"));
        }
        self.scenes.push(Scene { step, text });
    }
}
