//! Asks the person before anything is spent: whether to start, and what to do about earlier work.

use agentcoord_land::LandContext;
use agentcoord_team::{EarlierWork, Outlook, Team, TeamError};
use agentcoord_util::escape::escape_line;
use agentcoord_util::text::summarize;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use super::proposal::{Proposal, describe_earlier_work, describe_split};
use crate::terminal::{self, input};

const MAX_LISTED_FAILURES: usize = 5;

/// Gets the person's consent to a run.
#[derive(Clone, Copy)]
pub(super) struct Consent<'a> {
    pub(super) context: &'a Context,
    pub(super) land: LandContext<'a>,
    /// Whether they've already given it, with `--yes`.
    pub(super) is_accepted: bool,
}

/// How the person has agreed to start. Declining is an error instead.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Approval {
    AsProposed,
    /// They've also let the agents run any command.
    WithAnyCommand,
}

impl Consent<'_> {
    /// Works out what the run would do, and asks the person about work that has failed or gone missing.
    pub(super) async fn look_ahead(self, team: &mut Team) -> Result<Outlook, CliError> {
        // Each "yes" changes the team's options, so the outlook has to be worked out again.
        loop {
            match team.look_ahead(self.land).await {
                Ok(outlook) => {
                    let could_retry = !outlook.failed.is_empty() && !team.options.retries;
                    if !could_retry {
                        return Ok(outlook);
                    }
                    let failed = summarize(&outlook.failed, MAX_LISTED_FAILURES);
                    if !self.offer(&format!("These tasks have failed: {failed}. Try them again?"))? {
                        return Ok(outlook);
                    }
                    team.options.retries = true;
                }
                Err(error @ TeamError::WorkMissing { .. }) => {
                    if !self.offer(&format!("{error}. Do them again?"))? {
                        return Err(error.into());
                    }
                    team.options.repeats_missing = true;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Offers extra work, and returns whether the person wants it. With `--yes`, or nobody to ask, the answer is no.
    fn offer(self, question: &str) -> Result<bool, CliError> {
        if self.is_accepted {
            return Ok(false);
        }
        Ok(input::confirm(self.context, &escape_line(question))? == Some(true))
    }

    /// Shows what the agents may do, and asks whether to start them.
    pub(super) async fn confirm_start(self, team: &mut Team, proposal: &Proposal) -> Result<(), CliError> {
        let description = proposal.describe();
        if !self.is_accepted && !input::can_ask(self.context) {
            return Err(refuse("starting agents needs your consent")
                .notes([description, describe_earlier_work(&proposal.outlook, false)].concat())
                .next("to give it, add", "--yes"));
        }

        print(&description);
        if self.is_accepted {
            return Ok(());
        }
        let is_restricted = proposal.is_restricted();
        if self.review(team, &proposal.outlook, is_restricted).await? == Approval::WithAnyCommand {
            team.options.allows_commands = true;
        }
        Ok(())
    }

    /// Shows the tasks that an agent has just made of the plan, and asks whether to start on them.
    pub(super) async fn confirm_split(self, team: &mut Team) -> Result<(), CliError> {
        // The person has already been asked about failed tasks, so only missing work is a reason to ask again.
        let outlook = team.look_ahead(self.land).await;
        let outlook = match outlook {
            Err(TeamError::WorkMissing { .. }) => self.look_ahead(team).await?,
            outlook => outlook?,
        };

        // What the agents may run was settled by `confirm_start`, so that choice isn't offered again.
        let is_restricted = false;
        self.review(team, &outlook, is_restricted).await.map(drop)
    }

    /// Shows the outlook and asks whether to start.
    ///
    /// The person can also answer with the numbers of items that were finished earlier, to overrule whether those are
    /// done again. The revised outlook is then shown, and the question is repeated.
    async fn review(self, team: &mut Team, first: &Outlook, is_restricted: bool) -> Result<Approval, CliError> {
        let mut revised = None;
        loop {
            let outlook: &Outlook = revised.as_ref().unwrap_or(first);
            if team.splits_with_agent() && !outlook.is_provisional {
                print(&describe_split(outlook));
            }
            print(&describe_earlier_work(outlook, true));

            let choices: Vec<&EarlierWork> = outlook.earlier.iter().collect();
            let has_choice = choices.iter().any(|work| work.can_be_overruled());
            let answer = input::ask(self.context, &write_question(outlook, is_restricted, has_choice))?;
            match answer.as_deref().unwrap_or_default() {
                "a" if is_restricted => return Ok(Approval::WithAnyCommand),
                "y" | "yes" => return Ok(Approval::AsProposed),
                numbers if has_choice && numbers.starts_with(|first: char| first.is_ascii_digit()) => {
                    match pick(&choices, numbers) {
                        Ok(picked) => picked.into_iter().for_each(|work| team.overrule(work)),
                        Err(problem) => print(&[problem]),
                    }
                }
                _ => return Err(refuse("nothing was started")),
            }
            revised = Some(team.look_ahead(self.land).await?);
        }
    }
}

fn write_question(outlook: &Outlook, is_restricted: bool, has_choice: bool) -> String {
    let overrule = if has_choice {
        "To move items from one list to the other, enter their numbers.\n"
    } else {
        ""
    };
    let question = if outlook.is_provisional {
        "Run the check and split the plan? You'll be asked again before any task starts."
    } else {
        "Start work on the tasks?"
    };
    let answers = if is_restricted {
        "\n  a: yes, and let the agents run any command (recommended)\n  y: yes, with the limits above\n  n: no\n[a/y/N]"
    } else {
        " [y/N]"
    };
    format!("{overrule}{question}{answers}")
}

/// Returns the choices that the person typed, as numbers and ranges such as `1, 3-5`. The first choice is number 1.
fn pick<'a>(choices: &[&'a EarlierWork], typed: &str) -> Result<Vec<&'a EarlierWork>, String> {
    let mut picked = Vec::new();
    for word in typed.split([' ', ',']).filter(|word| !word.is_empty()) {
        // A single number is a range that starts and ends there.
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        let works = match (first.parse::<usize>(), last.parse::<usize>()) {
            (Ok(first @ 1..), Ok(last)) if first <= last => choices.get(first - 1..last),
            _ => None,
        };
        let Some(works) = works else {
            let word = escape_line(word);
            return Err(format!(
                "`{word}` isn't a number or a range from 1 to {}.",
                choices.len()
            ));
        };
        if let Some(work) = works.iter().find(|work| !work.can_be_overruled()) {
            let title = escape_line(&work.title);
            return Err(format!(
                "{title} can't count as done, because the run's branch lacks its work."
            ));
        }
        picked.extend(works);
    }
    Ok(picked)
}

fn refuse(message: &str) -> CliError {
    CliError::new(Exit::Refused, "REFUSED", message)
}

pub(super) fn print(lines: &[String]) {
    for line in lines {
        terminal::say(&format!("{line}\n"));
    }
}
