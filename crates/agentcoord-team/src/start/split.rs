//! Has an agent split the plan, once, and remembers its answer until that's in the record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use agentcoord::state_file::{self, DurableFile};
use agentcoord_land::LandContext;
use agentcoord_plan::{
    AgentSplit, EarlierRun, EarlierTask, LeftOut, MAX_SPLIT_BYTES, Part, PartKey, PlanFile, Ruling, Standing,
};
use agentcoord_util::digest::short_digest;
use agentcoord_util::duration::{millis, now_millis};

use super::survey::{Role, Survey};
use crate::agent::{Ending, Finished, Health, Outage};
use crate::errand::Errand;
use crate::error::{Result, TeamError};
use crate::event::Event;
use crate::record::{Entry, RunRecord};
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
        if !self.splits_with_agent() {
            let mut parts = file.split_literally(kept.clone()).map_err(TeamError::Plan)?;
            // In a plan that needed an agent, the importer's silence doesn't show that there's no work.
            if kept.iter().any(Part::is_from_agent) && file.has_new_text(&[&parts[..], &kept].concat(), &old.rest) {
                let mut part = Part::named(PartKey::default(), "new text without checkboxes");
                part.left_out = Some(LeftOut {
                    reason: "it takes --split agent".to_owned(),
                    is_required: true,
                    is_deferred: false,
                });
                parts.push(part);
            }
            return Ok(Division::settled(parts));
        }
        if !self.needs_split(file, old, &kept) {
            return Ok(Division::settled(kept));
        }

        let earlier = self.describe_last_run(survey);
        let digest = short_digest([self.write_split_prompt(file, &earlier)?]);
        let answer = self.split_file().read()?.filter(|(asked, _)| *asked == digest);
        Ok(match answer.map(|(_, answer)| file.read_split(&earlier, &answer)) {
            Some(Ok(AgentSplit { parts, rulings })) => Division {
                parts,
                rulings,
                is_provisional: false,
            },
            // The agent may make sense of what the importer can't.
            _ => Division {
                parts: file.split_literally(kept.clone()).unwrap_or(kept),
                rulings: BTreeMap::new(),
                is_provisional: true,
            },
        })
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
        let limits = &self.options.limits;
        let started = Instant::now();
        let mut health = Health::default();

        loop {
            let mut problems = Vec::new();
            let mut pauses = Vec::new();
            for agent in &self.options.agents {
                let text = format!("{} is splitting the plan into tasks", agent.name());
                report(Event::Note { text });

                let errand = Errand { prompt, commit, log };
                let Finished { ending, transcript } = self.send_on(agent, errand, std::future::pending()).await?;
                let (how, pause) = match ending {
                    Ending::Succeeded => return Ok(transcript.find_message_with("\"tasks\"").to_owned()),
                    Ending::Failed(how) => (how, None),
                    Ending::Outage(Outage::Login)
                        if agent.product.is_none() || !self.proven_agents.lock().contains(agent.name()) =>
                    {
                        ("it isn't logged in".to_owned(), None)
                    }
                    Ending::Outage(Outage::Limit) => ("it has hit a usage limit".to_owned(), Some(limits.pause)),
                    Ending::Outage(Outage::Error | Outage::Login) | Ending::Stopped => {
                        let now = Instant::now();
                        let pause = (!health.is_hopeless(now)).then(|| health.record_error(now, limits.pause));
                        ("it has failed".to_owned(), pause)
                    }
                };
                let reason = format!("{how}: {}", transcript.last_words());
                problems.push(format!("{}: {reason}", agent.name()));
                pauses.extend(pause.map(|pause| (pause, agent.name().to_owned(), reason)));
            }

            let has_time = |pause| limits.run.is_none_or(|deadline| started.elapsed() + pause < deadline);
            let shortest = pauses.into_iter().min().filter(|(pause, ..)| has_time(*pause));
            let (pause, agent, reason) = shortest.ok_or_else(|| self.split_failure(problems))?;
            let until = now_millis() + millis(pause);
            report(Event::Paused { agent, until, reason });
            tokio::time::sleep(pause).await;
        }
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
