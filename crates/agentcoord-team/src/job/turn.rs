//! Runs a seat's agent on a task once, and deals with any failure.

use std::process::Stdio;
use std::time::{Duration, Instant};

use agentcoord::CoordinationClient;
use agentcoord::core::agent::Heartbeat;
use agentcoord::core::op::Actor;
use agentcoord::core::principal::Principal;
use agentcoord::core::task::TaskDetail;
use agentcoord::internal::process;
use agentcoord::monitoring::outcome::{self, AgentTurn, Outcome};
use agentcoord::settings::keys::LAND_ONTO;
use agentcoord_caller::session_variables;
use agentcoord_caller::variables::{FENCING_TOKEN, TASK_ID, TEAM};
use agentcoord_git::CommitId;
use agentcoord_system::programs::startable;
use agentcoord_util::duration::millis;
use serde_json::json;
use tokio::process::Command;
use tokio::sync::Notify;

use super::record::Session;
use super::state::Change;
use super::{Files, Job, Next, State, WORKTREE_NUMBER};
use crate::agent::{Ending, Finished, Keyword, Log, Outage, Process, Purpose, Transcript, TurnHeader, locate_edit};
use crate::error::{Result, TeamError};
use crate::event::{Event, Stop};
use crate::record::{Effort, Message};
use crate::run::crew::Crew;
use crate::run::{Release, Run, SEAT_ROLE};
use crate::team::prompt::{Briefing, Prompt, shorten};

/// After this many errors in a row, the task or its session may be the cause.
const MAX_ERRORS: u32 = 2;
const CLAIM_POLL_INTERVAL: Duration = Duration::from_secs(1);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The OS limits a variable to 128 KiB, and escaping can make a text six times as long.
const MAX_VARIABLE_BYTES: usize = 20_000;

pub(crate) struct Turn<'a, 'run> {
    pub(crate) run: &'run Run,
    pub(crate) crew: &'a Crew<'run>,
    /// The seat's session, which has the claim.
    pub(crate) client: &'a CoordinationClient,
}

impl Turn<'_, '_> {
    /// Runs the agent on the job, tidies up after it, and decides what the job needs next.
    pub(crate) async fn take(&self, job: &mut Job<'_>) -> Result<Next> {
        let target = self.run.find_target()?;
        // The work may have failed because of what others have landed since, so the agent needs that to fix it.
        if job.state() == State::Rejected && !job.is_midway() {
            job.bring_up_to_date(&target)?;
            job.branch(&target).unpark()?;
        }
        job.branch(&target).update_submodules()?;

        // A conversation can only be resumed by the same kind of agent, in the same directory.
        let is_here = |session: &Session| session.agent == self.crew.agent.name() && session.worktree == job.number;
        let resumed = job.record.session.clone().filter(is_here);
        let started = Instant::now();
        let pending = self.run.list_pending(&job.mark)?;
        if !pending.is_empty() {
            self.run.report(Event::Told { task: job.task.clone() });
        }
        job.forget_what_is_still_ignored()?;
        let finished = self.run_agent(job, &target, resumed.as_ref(), &pending).await?;
        job.remember_ignored_work()?;
        let transcript = &finished.transcript;

        self.log_turn(job, transcript, started.elapsed()).await;
        // What has been spent still counts if the runner is killed.
        if transcript.cost().is_some() {
            self.run.save_outcomes().await;
        }
        let refusals = transcript
            .refusals
            .iter()
            .map(|call| format!("its agent was refused permission to {call}"));
        self.run.remark_on(&job.task, &job.mark, refusals.collect()).await;
        job.clear_leftovers(&target)?;
        self.undo_trespasses(job, &target)?;

        match &finished.ending {
            Ending::Succeeded => {
                self.crew.record(&finished);
                job.record.errors = 0;
                self.run.mark_delivered(&pending).await?;
                let is_plain_command = self.crew.agent.product.is_none();
                job.read_answer(transcript, is_plain_command).await
            }
            // The seat keeps the task, so that the session continues in the same worktree.
            Ending::Stopped if self.run.has_new_message(&job.mark, &pending)? => Ok(Next::Work),
            Ending::Stopped => Ok(Next::Release(Release::Requeue)),
            Ending::Failed(how) => {
                self.crew.record(&finished);
                job.set_back(Change::Fail, &transcript.explain(how))
            }
            Ending::Outage(outage) => self.judge_outage(job, *outage, &finished).await,
        }
    }

    /// Decides whether the agent or the task is to blame for a turn that has ended with an outage.
    ///
    /// Usually it's the agent, and the task goes back to the queue without losing a try. The task is only blamed if it
    /// has had [`MAX_ERRORS`] errors in a row, and the agent then passes a *probe*, which is a trivial prompt.
    async fn judge_outage(&self, job: &mut Job<'_>, outage: Outage, finished: &Finished) -> Result<Next> {
        if outage == Outage::Error {
            job.record.errors += 1;
        }
        let is_task_suspect = job.record.errors >= MAX_ERRORS;
        if is_task_suspect {
            job.record.errors = 0;
        }
        // The session may be full or gone, and a new one gets everything that it needs from the prompt.
        let has_failed_to_open_session = outage == Outage::Error && finished.transcript.session.is_none();
        if is_task_suspect || has_failed_to_open_session {
            job.record.session = None;
        }

        if is_task_suspect || self.crew.deserves_probe(outage) {
            let agent_works = self.crew.probe(&job.log_path()).await?;
            if agent_works && is_task_suspect {
                let reason = finished
                    .transcript
                    .explain("its agent fails on it, but works otherwise");
                return job.set_back(Change::Fail, &reason);
            }
        } else {
            self.crew.record(finished);
        }

        let reason = format!("{} can't continue for now", self.client.name());
        let task = job.task.clone();
        self.run.report(Event::PutBack { task, reason });
        Ok(Next::Release(Release::Requeue))
    }

    /// Takes back the agent's commits on the target, and its edits to the plan.
    fn undo_trespasses(&self, job: &Job<'_>, target: &CommitId) -> Result<()> {
        let run = self.run;
        let taken_back = job.branch(target).take_back_commits(&run.team.target);
        if let Err(error @ TeamError::UncheckedCommit { .. }) = &taken_back {
            run.stop(Some(Stop::Outage(error.to_string())));
        }
        taken_back?;

        // The ticks that a merge brings from the base aren't the agent's.
        if job.is_merging_base() {
            return Ok(());
        }
        let Some(plan) = run.team.tracked_plan() else {
            return Ok(());
        };
        let fork = job.branch(&run.find_target()?).fork()?;
        let was_edited = plan.undo_edits(&job.worktree, &fork, &run.baseline.record)?;
        if was_edited {
            let text = format!(
                "the agent on {} edited {}, so that edit was undone",
                job.task.id, plan.path
            );
            run.report(Event::Note { text });
        }
        Ok(())
    }

    async fn log_turn(&self, job: &Job<'_>, transcript: &Transcript, elapsed: Duration) {
        let turn = AgentTurn {
            task: job.task.id.clone(),
            is_fix: job.record.feedback.is_some(),
            message: match transcript.closing().keyword {
                // A question is posted on the board, so it isn't repeated here.
                Some(Keyword::Question) => String::new(),
                _ => transcript.last_words(),
            },
            microdollars: transcript.cost().map(|dollars| (dollars * 1e6) as u64),
            millis: millis(elapsed),
        };
        let who = Principal::Agent(self.client.name()).to_string();
        outcome::record(&self.run.connection, &Actor::System, &who, Outcome::Worked(turn)).await;
    }

    /// Starts the agent with its prompt, and waits until it ends or is interrupted.
    async fn run_agent(
        &self,
        job: &mut Job<'_>,
        target: &CommitId,
        resumed: Option<&Session>,
        pending: &[Message],
    ) -> Result<Finished> {
        let run = self.run;
        let agent = &self.crew.agent;
        let detail = run.show_task(&job.task.id).await?;
        let briefing = job.brief(&detail, target, resumed.is_some()).await?;
        // From here on, the agent may change any file.
        job.files = Files::Unknown;
        let prompt = Prompt::write(&run.team, &run.baseline.record, agent, &briefing);
        write_attachments(&prompt, &briefing)?;
        run.team.prepare_launch(agent, &job.worktree.root)?;

        // The agent gets a session of its own, so that it can't end the seat's claim, and its locks go when it exits.
        let builder = CoordinationClient::session(self.client.name())
            .role(SEAT_ROLE)
            .dir(&job.worktree.root);
        let session = builder.parent(self.client.owner()).on(run.connection.clone()).await?;
        let command = self.build_command(job, &detail, &session, resumed);
        let supervised = match run.supervisor.spawn(command) {
            Ok(supervised) => supervised,
            Err(error) => {
                self.crew
                    .retry_if_it_has_worked(format!("{} can't be started: {error}", agent.program()));
                session.close().await?;
                return Ok(Finished {
                    ending: Ending::Stopped,
                    transcript: Transcript::default(),
                });
            }
        };
        job.record.process = supervised.child.id().and_then(process::identify);
        let log = self.open_log(job, &briefing)?;
        job.apply(Change::Start)?;
        let task = job.task.clone();
        let name = self.client.name().to_owned();
        run.report(Event::Started { task, agent: name });

        let progress = &Notify::new();
        let process = Process {
            log,
            transcript: Transcript::new(agent.product, resumed.map_or(0.0, |session| session.cost)),
            max_silence: run.team.options.limits.silence,
            max_time: run.team.options.limits.turn,
            progress,
        };
        let finished = tokio::select! {
            finished = process.follow(supervised, prompt.text, self.wait_for_interruption(job, pending)) => finished,
            never = report_progress(self.client, progress) => match never {},
        };
        let finished = finished.map_err(TeamError::io("wait for", &job.worktree.root))?;

        self.record_session(job, &finished.transcript, resumed)?;
        if let Err(error) = session.close().await {
            tracing::info!("could not close an agent's session: {error}");
        }
        Ok(finished)
    }

    /// Opens the task's log, and notes who's taking a turn and why.
    fn open_log(&self, job: &Job<'_>, briefing: &Briefing) -> Result<Log> {
        let path = job.log_path();
        let mut log = Log::open(path.clone()).map_err(TeamError::io("open", &path))?;

        log.write_header(&TurnHeader {
            seat: self.client.name().to_owned(),
            program: self.crew.agent.product.map(|product| product.program.to_owned()),
            dir: job.worktree.root.clone(),
            purpose: match job.state() {
                State::Rejected => Purpose::Fix,
                State::Conflicted | State::Resolving => Purpose::Resolve,
                State::Unclear => Purpose::Conclude,
                State::Open | State::Waiting | State::Ready => Purpose::Work,
            },
            messages: briefing.list_messages(),
        });
        Ok(log)
    }

    fn record_session(&self, job: &mut Job<'_>, transcript: &Transcript, resumed: Option<&Session>) -> Result<()> {
        self.run.team.cost.lock().add(&self.crew.agent, transcript);
        self.run.add_effort(
            &job.mark,
            Effort {
                dollars: transcript.cost(),
                fixes: 0,
            },
        );
        if let Some(id) = transcript.session.clone() {
            let earlier_cost = resumed.map_or(0.0, |session| session.cost);
            job.record.session = Some(Session {
                id,
                agent: self.crew.agent.name().to_owned(),
                worktree: job.number,
                cost: transcript.session_cost.unwrap_or(earlier_cost),
            });
        }

        let locate = |path: &String| locate_edit(&job.worktree.root, path);
        job.record.edited.extend(transcript.edited.iter().filter_map(locate));
        job.record.process = None;
        job.save()
    }

    /// Resolves when the run stops, the seat has lost its task, or there's a message that the prompt didn't have.
    async fn wait_for_interruption(&self, job: &Job<'_>, known: &[Message]) {
        let key = &job.task.id;
        // A plain command has no session to continue, and may not expect to be stopped halfway.
        let can_be_redirected = self.crew.agent.product.is_some();
        // A person may cancel the task, or give it to someone else. After an error, the next poll simply asks again.
        let is_gone = async {
            while !matches!(self.run.find_claim(key).await, Ok(None)) {
                tokio::time::sleep(CLAIM_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            () = self.run.stopped() => {}
            () = self.client.lost() => {}
            () = is_gone => {}
            () = self.run.wait_for_new_message(&job.mark, known), if can_be_redirected => {}
        }
    }

    fn build_command(
        &self,
        job: &Job<'_>,
        detail: &TaskDetail,
        session: &CoordinationClient,
        resumed: Option<&Session>,
    ) -> Command {
        let team = &self.run.team;
        let agent = &self.crew.agent;
        let mut command = Command::new(startable(agent.program(), &team.settings.environment().search_path()));
        command.args(agent.list_arguments(resumed.map(|session| &session.id[..]), &team.grant()));

        for (name, value) in &job.record.variables {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        let description = detail
            .description
            .as_deref()
            .map(|text| shorten(text, MAX_VARIABLE_BYTES));
        let task = json!({"id": job.task.id, "title": job.task.title, "description": description});
        command
            .envs(team.list_store_variables())
            .envs(session_variables(&team.settings, session))
            .envs(LAND_ONTO.variable().map(|name| (name, &team.target)))
            .envs(detail.task.token.map(|token| (FENCING_TOKEN, token.to_string())))
            .env("AGENTCOORD_TASK", task.to_string())
            .env(TASK_ID, &job.task.id)
            .env(TEAM, &team.name)
            .env(WORKTREE_NUMBER, job.number.to_string())
            // Some agents trust this more than the real directory.
            .env("PWD", &job.worktree.root);

        command.current_dir(&job.worktree.root);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }
}

/// Creates the files that a prompt refers to.
fn write_attachments(prompt: &Prompt, briefing: &Briefing) -> Result<()> {
    for (path, content) in &prompt.attachments {
        let dir = path.parent().unwrap_or(&briefing.dir);
        let written = std::fs::create_dir_all(dir).and_then(|()| std::fs::write(path, content));
        written.map_err(TeamError::io("write", path))?;
    }
    Ok(())
}

/// Output counts as progress, so that a working agent isn't flagged as stuck.
async fn report_progress(client: &CoordinationClient, output: &Notify) -> ! {
    loop {
        output.notified().await;
        tokio::time::sleep(PROGRESS_INTERVAL).await;

        if let Err(error) = client.run(Heartbeat::with_progress()).await {
            tracing::debug!(%error, "could not report progress");
        }
    }
}
