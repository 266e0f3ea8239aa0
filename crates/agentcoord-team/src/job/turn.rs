//! Runs a seat's agent on a task once, and decides what its answer means.

use std::convert::Infallible;
use std::process::Stdio;
use std::time::{Duration, Instant};

use agentcoord::core::agent::Heartbeat;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{TaskDetail, TaskStatus};
use agentcoord::outcome::{self, AgentTurn, Outcome};
use agentcoord::settings::keys::LAND_ONTO;
use agentcoord::{CoordinationClient, process};
use agentcoord_caller::session_variables;
use agentcoord_caller::variables::{FENCING_TOKEN, TASK_ID, TEAM};
use agentcoord_system::programs::startable;
use agentcoord_util::duration::{millis, now_millis};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::sync::Notify;

use super::landing::Next;
use super::record::Session;
use super::{Job, WORKTREE_NUMBER};
use crate::agent::{Ending, Finished, Log, Outage, Process, Transcript};
use crate::crew::Crew;
use crate::error::{Result, TeamError};
use crate::event::{Event, Stop};
use crate::prompt::{Answer, Briefing, News, shorten, write_follow_up, write_prompt};
use crate::questions::{ask, list_questions, until_answered};
use crate::run::{Release, Run, SEAT_ROLE};
use crate::tasks::to_note;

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
    pub(crate) async fn take(&self, job: &mut Job<'_>) -> Result<Next> {
        let (run, task) = (self.run, job.task.clone());
        let is_here = |session: &Session| session.agent == self.crew.agent.name() && session.worktree == job.number;
        let resumed = job.record.session.clone().filter(is_here);

        let (target, started) = (run.find_target()?, Instant::now());
        let Finished { ending, transcript } = self.run_agent(job, resumed.as_ref()).await?;
        self.log_turn(job, &transcript, started.elapsed()).await;

        let taken_back = job.branch(&target).take_back_commits(&run.team.target);
        if let Err(error @ TeamError::UncheckedCommit { .. }) = &taken_back {
            run.stop(Some(Stop::Outage(error.to_string())));
        }
        taken_back?;

        // The ticks that a merge brings from the base aren't the agent's.
        let is_catch_up = run
            .team
            .record
            .find_catch_up()
            .is_some_and(|entry| entry.mark == job.mark);
        if let Some(plan) = run.team.tracked_plan().filter(|_| !is_catch_up)
            && plan.undo_edits(
                &job.worktree,
                &job.branch(&run.find_target()?).fork()?,
                &run.team.record,
            )?
        {
            let text = format!("the agent on {} has edited {}, which is undone", task.id, plan.path);
            run.report(Event::Note { text });
        }

        let said = transcript.last_words();
        let failure = match ending {
            Ending::Succeeded => return self.read_answer(job, &transcript).await,
            Ending::Stopped => return Ok(Next::PutBack(Release::PutBack)),
            Ending::Outage(outage) => {
                let pause_ends = now_millis() + millis(run.team.options.limits.pause);
                let resets_at = transcript.resets_at.map(|seconds| seconds.saturating_mul(1_000));
                match outage {
                    Outage::Limit => self
                        .crew
                        .pause(resets_at.filter(|at| *at > now_millis()).unwrap_or(pause_ends)),
                    Outage::Login => self.crew.retire(format!("it isn't logged in: {}", to_note(said))),
                }
                let reason = format!("{} can't continue for now", self.client.name());
                run.report(Event::PutBack { task, reason });
                return Ok(Next::PutBack(Release::PutBack));
            }
            // The session may be gone, and a new one gets everything that it needs from the prompt.
            Ending::Failed(_) if resumed.is_some() && transcript.session.is_none() => {
                job.record.session = None;
                return Ok(Next::Work);
            }
            Ending::Failed(how) => format!("{how}: {said}"),
        };
        Ok(Next::PutBack(Release::Retry(failure)))
    }

    async fn log_turn(&self, job: &Job<'_>, transcript: &Transcript, elapsed: Duration) {
        let turn = AgentTurn {
            task: job.task.id.clone(),
            is_fix: job.record.feedback.is_some(),
            message: match Answer::parse(&transcript.message) {
                // That's posted on the board.
                Answer::Question(_) => String::new(),
                _ => to_note(transcript.last_words()),
            },
            microdollars: transcript.cost().map(|dollars| (dollars * 1e6) as u64),
            millis: millis(elapsed),
        };
        let who = format!("agent:{}", self.client.name());
        outcome::record(&self.run.connection, &Actor::System, &who, Outcome::Worked(turn)).await;
    }

    async fn read_answer(&self, job: &mut Job<'_>, transcript: &Transcript) -> Result<Next> {
        let answer = Answer::parse(&transcript.message);
        if let Answer::Question(question) = answer {
            let thread = ask(self.run, &job.task, &job.mark, question).await?;
            let (task, question) = (job.task.clone(), question.to_owned());
            self.run.report(Event::Asked { task, question, thread });
            return Ok(Next::PutBack(until_answered()));
        }

        let is_midway = job.worktree.operation_in_progress().is_some();
        let (target, untouched) = (self.run.find_target()?, job.record.untouched.as_ref());
        match answer {
            _ if is_midway || job.branch(&target).has_work(untouched)? => {
                job.record
                    .summary
                    .get_or_insert_with(|| transcript.message.trim().to_owned());
                job.record.feedback = None;
                job.save().map(|()| Next::Work)
            }
            Answer::NothingNeeded(reason) => job.finish_unchanged(reason).await,
            _ => {
                let mut reason = format!("it changed nothing, and said: {}", transcript.last_words());
                if !transcript.denied.is_empty() {
                    reason = format!("{reason}; it wasn't permitted to use {}", transcript.denied);
                }
                job.record.feedback =
                    Some("The last attempt ended without a change, a reason or a question.".to_owned());
                Ok(Next::PutBack(Release::Retry(reason)))
            }
        }
    }

    async fn run_agent(&self, job: &mut Job<'_>, resumed: Option<&Session>) -> Result<Finished> {
        let (run, agent) = (self.run, &self.crew.agent);
        let detail = run.show_task(&job.task.id).await?;
        let prompt = self.write_prompt(job, &detail, resumed.is_some()).await?;

        // A session of its own keeps it from ending the claim, and releases its locks when it exits.
        let session = CoordinationClient::session(self.client.name())
            .role(SEAT_ROLE)
            .dir(&job.worktree.root);
        let session = session.parent(self.client.owner()).on(run.connection.clone()).await?;
        let command = self.build_command(job, &detail, &session, resumed);
        let supervised = match run.supervisor.spawn(command) {
            Ok(supervised) => supervised,
            Err(error) => {
                self.crew
                    .retire(format!("{} can't be started: {error}", agent.program()));
                session.close().await?;
                return Ok(Finished {
                    ending: Ending::Stopped,
                    transcript: Transcript::default(),
                });
            }
        };
        job.record.is_conflict_untouched = false;
        job.record.process = supervised.child.id().and_then(process::identify);
        job.save()?;
        let (task, name) = (job.task.clone(), self.client.name().to_owned());
        run.report(Event::Started { task, agent: name });

        let (progress, path) = (&Notify::new(), job.log_path());
        let process = Process {
            log: Log::open(path.clone()).map_err(TeamError::io("open", &path))?,
            transcript: Transcript::new(agent.product, resumed.map_or(0.0, |session| session.cost)),
            max_silence: run.team.options.limits.silence,
            max_time: run.team.options.limits.turn,
            progress,
        };
        let finished = tokio::select! {
            finished = process.follow(supervised, prompt, self.wait_for_loss(&job.task.id)) => finished,
            never = report_progress(self.client, progress) => match never {},
        };
        let finished = finished.map_err(TeamError::io("wait for", &job.worktree.root))?;

        self.record_session(job, &finished.transcript)?;
        if let Err(error) = session.close().await {
            tracing::info!("could not close an agent's session: {error}");
        }
        Ok(finished)
    }

    fn record_session(&self, job: &mut Job<'_>, transcript: &Transcript) -> Result<()> {
        if let Some(cost) = transcript.cost() {
            *self.run.team.cost.lock().get_or_insert(0.0) += cost;
        }
        if let Some(id) = transcript.session.clone() {
            job.record.session = Some(Session {
                id,
                agent: self.crew.agent.name().to_owned(),
                worktree: job.number,
                cost: transcript.session_cost.unwrap_or_default(),
            });
        }
        job.record.process = None;
        job.save()
    }

    /// Resolves when the run stops, or the seat has lost its task.
    async fn wait_for_loss(&self, key: &str) {
        // A person may cancel it, or give it to someone else.
        let is_gone = async {
            while !matches!(self.run.find_claim(key).await, Ok(None)) {
                tokio::time::sleep(CLAIM_POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            () = self.run.stopped() => {}
            () = self.client.lost() => {}
            () = is_gone => {}
        }
    }

    async fn write_prompt(&self, job: &Job<'_>, detail: &TaskDetail, is_resumed: bool) -> Result<String> {
        let run = self.run;
        let record = &run.team.record;
        let mut entry = record
            .entries
            .iter()
            .find(|entry| entry.mark == job.mark)
            .cloned()
            .unwrap_or_default();
        entry.add_answers(list_questions(run, &job.mark).await?);
        let news = News {
            answers: entry.answers,
            feedback: job.record.feedback.clone(),
        };
        let mut briefing = Briefing::from(detail);
        if is_resumed {
            return Ok(write_follow_up(&briefing, &news));
        }

        for dependency in run.connection.dependency_results(detail).await? {
            let result: Value = dependency.result().unwrap_or_default();
            let summary = result["summary"].as_str().unwrap_or("done").to_owned();
            briefing
                .dependencies
                .push((dependency.title.unwrap_or_default(), summary));
        }
        // A task doesn't depend on those that were done before it was queued.
        for other in record
            .entries
            .iter()
            .filter(|other| entry.part.after.contains(&other.part.key))
        {
            if other.is_done()
                && briefing
                    .dependencies
                    .iter()
                    .all(|(title, _)| *title != other.part.title)
            {
                let summary = other.summary().unwrap_or("done").to_owned();
                briefing.dependencies.push((other.part.title.clone(), summary));
            }
        }
        let twin = record
            .retired
            .iter()
            .rev()
            .filter(|other| other.part.key == entry.part.key);
        briefing.earlier_commit = twin.filter_map(|other| other.commit()).next().cloned();

        let claimed = run.list_tasks(&[TaskStatus::Claimed, TaskStatus::InProgress]).await?;
        let others = claimed.iter().filter(|other| other.key != job.task.id);
        briefing.others = others.map(|other| format!("- {}", other.title)).collect();
        briefing.diff = job.branch(&run.find_target()?).diff()?;
        Ok(write_prompt(&run.team, record, &briefing, &news))
    }

    fn build_command(
        &self,
        job: &Job<'_>,
        detail: &TaskDetail,
        session: &CoordinationClient,
        resumed: Option<&Session>,
    ) -> Command {
        let (team, agent) = (&self.run.team, &self.crew.agent);
        let mut command = Command::new(startable(agent.program(), &team.settings.environment().search_path()));
        command.args(agent.list_arguments(resumed.map(|session| &session.id[..]), &team.allowed_commands()));

        for (name, value) in &job.variables {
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

/// Output counts as progress, so that a working agent isn't flagged as stuck.
async fn report_progress(client: &CoordinationClient, output: &Notify) -> Infallible {
    loop {
        output.notified().await;
        tokio::time::sleep(PROGRESS_INTERVAL).await;

        if let Err(error) = client.run(Heartbeat { progress: true }).await {
            tracing::debug!(%error, "could not report progress");
        }
    }
}
