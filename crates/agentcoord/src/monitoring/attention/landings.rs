//! Finds the failed landings that no agent is going to fix.
//!
//! No process is around to notice when an agent is killed. So a landing that fails in the background always leaves a
//! message for people, and the inbox hides that message for as long as the agent is at work.

use std::time::Duration;

use agentcoord_core::agent::{Agent, AgentState};
use agentcoord_core::board::{Mail, OpenThread};
use agentcoord_core::limits;
use agentcoord_core::principal::Principal;
use agentcoord_util::duration;

use super::need::Need;
use crate::monitoring::activity::Activity;

/// The tag of the thread that puts a failed landing in the inbox.
pub const FAILED_LANDING_TAG: &str = "failed-landing";

/// Builds the thread that tells people about a failed landing once `agent` has stopped.
#[must_use]
pub fn report_failed_landing(agent: &str, title: String, text: String) -> OpenThread {
    let thread = OpenThread {
        tags: vec![FAILED_LANDING_TAG.to_owned()],
        link: Some(Principal::Agent(agent).to_string()),
        to: vec![Principal::ANY_PERSON.to_string()],
        // The text quotes branches and files, in which an `@` doesn't address anyone.
        mentions: Vec::new(),
        ..OpenThread::new(title, Some(text))
    };
    thread.seal()
}

/// Splits the messages to people into the newest failed landings, and real questions.
pub(super) fn split_off_landings(mails: Vec<Mail>) -> (Vec<Need>, Vec<Mail>) {
    let mut landings = Vec::new();
    let mut questions = Vec::new();

    for mail in mails {
        match find_landing_agent(&mail) {
            Some(agent) => landings.push(Need {
                agent: Some(agent),
                ..Need::from(mail)
            }),
            None => questions.push(mail),
        }
    }

    // The messages are oldest first, so this keeps the newest landings.
    landings.drain(..landings.len().saturating_sub(limits::QUESTIONS));
    (landings, questions)
}

/// Keeps the landings whose agent has left, finished its turn or stopped making progress.
pub(super) fn find_abandoned(mut landings: Vec<Need>, agents: &[Agent], stuck_after: Duration) -> Vec<Need> {
    landings.retain(|landing| {
        let is_fixing_it =
            |agent: &Agent| landing.agent.as_ref() == Some(&agent.name) && is_at_work(agent, stuck_after);
        !agents.iter().any(is_fixing_it)
    });
    landings
}

fn is_at_work(agent: &Agent, stuck_after: Duration) -> bool {
    let has_stopped = agent.state == AgentState::Gone || Activity::from_agent(agent) == Some(Activity::Idle);
    let is_progressing = agent.progress_age < duration::millis(stuck_after) || agent.busy_for.is_some();
    !has_stopped && is_progressing
}

/// Returns the agent whose failed landing a message reports, or `None` if it isn't such a report.
fn find_landing_agent(mail: &Mail) -> Option<String> {
    if !mail.thread.tags.iter().any(|tag| tag == FAILED_LANDING_TAG) {
        return None;
    }
    Principal::parse_agent(mail.thread.link.as_deref()?).map(str::to_owned)
}
