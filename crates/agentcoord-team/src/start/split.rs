//! Has an agent split the plan, once, and remembers its answer until that's in the record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use agentcoord::backend::state_file::{self, DurableFile};
use agentcoord_land::LandContext;
use agentcoord_plan::{
    AgentSplit, EarlierRun, EarlierTask, LeftOut, MAX_SPLIT_BYTES, Part, PartKey, PlanFile, Ruling, Standing,
    TaskLabel, UnknownLabel,
};
use agentcoord_util::digest::short_digest;
use agentcoord_util::duration::{millis, now_millis};

use super::survey::{Role, Survey};
use crate::agent::{Agent, Ending, Finished, Health, Outage};
use crate::error::{Result, TeamError};
use crate::event::Event;
use crate::record::{Entry, RunRecord};
use crate::team::errand::Errand;
use crate::team::{Split, Team, Work};

/// The parts of today's plan.
#[derive(Debug)]
pub(super) struct Division {
    pub(super) parts: Vec<Part>,
    /// What the agent has said about earlier tasks.
    pub(super) rulings: BTreeMap<PartKey, Ruling>,
    /// Whether they're only a preview, because the plan has yet to be split by an agent, or imported.
    pub(super) is_provisional: bool,
}

impl Division {
    fn settled(parts: Vec<Part>) -> Self {
        Self {
            parts,
            rulings: BTreeMap::new(),
            is_provisional: false,
        }
    }
}

/// What came of asking one agent to split the plan.
enum Reply {
    Answer(String),
    Failure {
        reason: String,
        /// How long to wait before asking it again, or `None` if waiting wouldn't help.
        retry_after: Option<Duration>,
    },
}

/// A wait after which an agent may be able to answer. The shortest one sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Pause {
    duration: Duration,
    agent: String,
    reason: String,
}

impl Team {
    /// Asks an agent to split the plan, unless it hasn't changed, or there's an answer already.
    pub async fn split(&self, context: LandContext<'_>, report: &mut dyn FnMut(Event)) -> Result<()> {
        self.split_as(context, Role::First, report).await
    }

    pub(super) async fn split_as(
        &self,
        context: LandContext<'_>,
        role: Role,
        report: &mut dyn FnMut(Event),
    ) -> Result<()> {
        let Work::Plan {
            file,
            split: Split::Agent,
        } = &self.work
        else {
            return Ok(());
        };
        let survey = self.survey(context, role).await?;
        if !self.divide(file, &survey)?.is_provisional {
            return Ok(());
        }

        // Refuse before an agent costs money. A mere warning is left to `look_ahead`, so that it only appears once.
        self.guard_pull_request(context, &survey)?;
        self.create_dirs()?;
        let earlier = self.describe_last_run(&survey);
        let prompt = self.write_split_prompt(file, &earlier)?;
        let mut answer = self.ask_any(&survey, &prompt, report).await?;

        if let Err(mistakes) = file.read_split(&earlier, &answer) {
            let text = format!("sending the split back, because {}", mistakes.join("; "));
            report(Event::Note { text });
            let correction = format!(
                "{prompt}\nAn earlier answer was:\n\n{answer}\n\nIt has these mistakes, so reply with all of the JSON \
                 again:\n- {}\n",
                mistakes.join("\n- ")
            );
            answer = self.ask_any(&survey, &correction, report).await?;
            file.read_split(&earlier, &answer)
                .map_err(|problems| self.split_failure(problems))?;
        }
        Ok(self.split_file().write(&(short_digest([prompt]), answer))?)
    }

    /// Discards the answer that an earlier dry run has left.
    pub fn forget_split(&self) -> Result<()> {
        Ok(state_file::remove(self.split_file().path())?)
    }

    /// Divides the plan as far as that's possible without asking an agent.
    pub(super) fn divide(&self, file: &PlanFile, survey: &Survey) -> Result<Division> {
        let old = &survey.record;
        let kept = self.list_kept(file, old);
        let is_done = |label: &UnknownLabel| has_finished(old, label, !kept.is_empty());
        if !self.splits_with_agent() {
            let mut parts = file.split_literally(kept.clone(), &is_done).map_err(TeamError::Plan)?;
            // The importer only sees checkboxes. If an agent split the plan before, new prose may be work too.
            if kept.iter().any(Part::is_from_agent) && file.has_new_text(&[&parts[..], &kept].concat(), &old.rest) {
                parts.push(leave_out_new_text());
            }
            return Ok(Division::settled(parts));
        }
        if !self.needs_split(file, old, &kept) {
            return Ok(Division::settled(kept));
        }

        let earlier = self.describe_last_run(survey);
        if let Some(answer) = self.read_saved_answer(file, &earlier)?
            && let Ok(AgentSplit { parts, rulings }) = file.read_split(&earlier, &answer)
        {
            return Ok(Division {
                parts,
                rulings,
                is_provisional: false,
            });
        }

        // This is only a preview, so the importer's errors don't matter: the agent may make sense of what it can't.
        Ok(Division {
            parts: file.split_literally(kept.clone(), &is_done).unwrap_or(kept),
            rulings: BTreeMap::new(),
            is_provisional: true,
        })
    }

    /// Returns the agent's last answer, provided that it would be asked exactly the same today.
    fn read_saved_answer(&self, file: &PlanFile, earlier: &EarlierRun<'_>) -> Result<Option<String>> {
        let digest = short_digest([self.write_split_prompt(file, earlier)?]);
        match self.split_file().read()? {
            Some((saved_digest, answer)) if saved_digest == digest => Ok(Some(answer)),
            _ => Ok(None),
        }
    }

    /// Even deleting a sentence can change what there is to do, so only an edit of ticks and spacing needs no agent.
    fn needs_split(&self, file: &PlanFile, old: &RunRecord, kept: &[Part]) -> bool {
        if self.options.starts_over {
            return file.has_new_text(kept, &BTreeSet::new());
        }
        self.is_plan_edited(old) || file.has_new_text(kept, &old.rest)
    }

    /// Returns whether the plan's words have changed since the record was written.
    pub(super) fn is_plan_edited(&self, old: &RunRecord) -> bool {
        self.options.plan.is_some() && !old.digest.is_empty() && old.digest != self.digest
    }

    fn describe_last_run<'a>(&self, survey: &'a Survey) -> EarlierRun<'a> {
        if self.options.starts_over {
            return EarlierRun::default();
        }
        let describe = |entry: &'a Entry| EarlierTask {
            part: &entry.part,
            standing: match (entry.is_done(), entry.is_finished()) {
                (true, _) => Standing::Done,
                (false, true) => Standing::Cancelled,
                (false, false) => Standing::Unfinished,
            },
            summary: entry.summary(),
        };
        EarlierRun {
            version: survey.saved_plan(),
            left_out: &survey.record.left_out,
            tasks: survey.record.list_items().map(describe).collect(),
        }
    }

    /// Lists the parts of the last run that are still in today's plan.
    fn list_kept(&self, file: &PlanFile, old: &RunRecord) -> Vec<Part> {
        if self.options.starts_over {
            return Vec::new();
        }
        let left_out = old.left_out.iter().filter(|part| part.is_from_agent());
        let known = old.entries.iter().map(|entry| &entry.part).chain(left_out);
        known.filter_map(|part| file.find(part)).collect()
    }

    fn write_split_prompt(&self, file: &PlanFile, earlier: &EarlierRun<'_>) -> Result<String> {
        file.write_split_prompt(earlier).ok_or_else(|| TeamError::PlanTooLong {
            plan: self.options.plan.clone().unwrap_or_default(),
            max_kilobytes: MAX_SPLIT_BYTES / 1_000,
        })
    }

    /// Returns the answer of the first agent that can give one, and waits out their outages if none can.
    async fn ask_any(&self, survey: &Survey, prompt: &str, report: &mut dyn FnMut(Event)) -> Result<String> {
        let base = survey.base.as_ref().map(|base| &base.commit);
        let commit = base.or(survey.target.tip.as_ref()).ok_or(TeamError::NoBase)?;
        let log = &self.log_dir().join("split.log");
        let started = Instant::now();
        let mut health = Health::default();

        loop {
            let mut problems = Vec::new();
            let mut pauses = Vec::new();
            for agent in &self.options.agents {
                let text = format!("{} is splitting the plan into tasks", agent.name());
                report(Event::Note { text });

                match self.ask(agent, Errand { prompt, commit, log }, &mut health).await? {
                    Reply::Answer(answer) => return Ok(answer),
                    Reply::Failure { reason, retry_after } => {
                        problems.push(format!("{}: {reason}", agent.name()));
                        if let Some(duration) = retry_after {
                            let agent = agent.name().to_owned();
                            pauses.push(Pause {
                                duration,
                                agent,
                                reason,
                            });
                        }
                    }
                }
            }

            // Wait for the agent that may be back first, unless the run would be out of time by then.
            let Some(Pause {
                duration,
                agent,
                reason,
            }) = pauses.into_iter().min()
            else {
                return Err(self.split_failure(problems));
            };
            let time_limit = self.options.limits.run;
            if time_limit.is_some_and(|limit| started.elapsed() + duration >= limit) {
                return Err(self.split_failure(problems));
            }

            let until = now_millis() + millis(duration);
            report(Event::Paused { agent, until, reason });
            tokio::time::sleep(duration).await;
        }
    }

    /// Asks one agent once. Errors that may pass are recorded in `health`, which makes each pause longer than the last.
    async fn ask(&self, agent: &Agent, errand: Errand<'_>, health: &mut Health) -> Result<Reply> {
        let Finished { ending, transcript } = self.send_on(agent, errand, std::future::pending()).await?;
        let max_pause = self.options.limits.pause;
        let fail = |how: &str, retry_after: Option<Duration>| Reply::Failure {
            reason: transcript.explain(how),
            retry_after,
        };

        Ok(match ending {
            Ending::Succeeded => Reply::Answer(transcript.find_message_with("\"tasks\"").to_owned()),
            Ending::Failed(how) => fail(&how, None),
            Ending::Outage(Outage::Limit) => fail("it has hit a usage limit", Some(max_pause)),
            Ending::Outage(Outage::Login) if self.trusts_login_error(agent) => fail("it isn't logged in", None),
            Ending::Outage(Outage::Error | Outage::Login) | Ending::Stopped => {
                let now = Instant::now();
                if health.is_hopeless(now) {
                    fail("it has failed", None)
                } else {
                    fail("it has failed", Some(health.record_error(now, max_pause)))
                }
            }
        })
    }

    /// Returns whether to believe an agent that says it isn't logged in. A coding agent that has already answered was
    /// logged in a moment ago, so its error is treated as one that may pass.
    fn trusts_login_error(&self, agent: &Agent) -> bool {
        agent.product.is_none() || !self.proven_agents.lock().contains(agent.name())
    }

    fn split_failure(&self, problems: Vec<String>) -> TeamError {
        let log = self.log_dir().join("split.log");
        TeamError::SplitFailed { problems, log }
    }

    /// Returns the file with the digest of a prompt, and the answer to it.
    fn split_file(&self) -> DurableFile<(String, String)> {
        DurableFile::new(self.dir().join("split.json"))
    }
}

/// Returns a part that stands for text which only an agent could split, so that it's reported as left out.
fn leave_out_new_text() -> Part {
    let mut part = Part::named(PartKey::default(), "new text without checkboxes");
    part.left_out = Some(LeftOut {
        reason: "it takes --split agent".to_owned(),
        is_required: true,
        is_deferred: false,
    });
    part
}

/// Returns whether a label that's missing from the plan belongs to a finished task. Each plan counts from `T1` again, so
/// another plan's tasks only count if this one continues its numbers.
fn has_finished(record: &RunRecord, unknown: &UnknownLabel, is_same_plan: bool) -> bool {
    let Some(label) = TaskLabel::parse(&unknown.text) else {
        return false;
    };
    let is_meant = |entry: &Entry| entry.is_done() && label.starts(&entry.part.title);

    if unknown.is_earlier {
        record.list_all().any(is_meant)
    } else {
        is_same_plan && record.list_items().any(is_meant)
    }
}
