//! Writes the text that a session starts with: the agent's name, who else is here, and what's waiting for it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use agentcoord::backend::Store;
use agentcoord::core::agent::Agent as AgentRecord;
use agentcoord::settings::Settings;
use agentcoord_util::escape::{escape_line, mention, quote_excerpt};

use super::hotspots::frequently_changed_files;
use super::landings::list_queued_tasks;
use super::tasks::describe_task;
use crate::context::agent::Agent;
use crate::context::audience::Audience;
use crate::context::error::Result;
use crate::install::{Gap, find_gaps};

/// About 400 tokens.
const MAX_BRIEF_BYTES: usize = 1_600;

/// The list of other agents leaves this much room for the lines that follow it.
const RESERVED_BYTES: usize = 400;

const MAX_LINE_CHARS: usize = 120;

const MAX_NAMED_TASKS: usize = 2;

const MAX_COUNTED_MESSAGES: usize = 20;

/// Writes the brief, leaving out lines that don't fit.
pub(crate) async fn write_brief(agent: &Agent, settings: &Settings) -> Result<Vec<String>> {
    let store = agent.store().await?;
    let mut brief = Brief::default();

    brief.push_required(&format!(
        "You are {} in AgentCoord, which locks each file you edit until it's committed or you've been idle for 10 \
         minutes, so don't lock files yourself. If another agent holds a file, your edit is refused and you'll see \
         who has it. {}{}",
        agent.name,
        agent.audience.list_first_steps(),
        agent.audience.mention_restore(settings)
    ));

    // Gaps are reported rather than repaired. The git hook is only put back once a commit puts others' work at risk.
    for gap in find_gaps(settings) {
        brief.push_required(&escape_line(&describe_gap(&gap)));
    }

    let hotspots = frequently_changed_files(&settings.root);
    let hotspots: Vec<String> = hotspots.iter().map(mention).collect();
    brief.push_list("These files change often, so edit them last", &hotspots);

    brief.push_other_agents(&describe_other_agents(&store, agent).await?);

    let locks = agent.held_locks(&store).await?;
    let paths: BTreeSet<String> = locks.iter().flat_map(|lock| &lock.paths).map(mention).collect();
    brief.push_list("You hold", &Vec::from_iter(paths));
    let queued = list_queued_tasks(agent, settings);
    let tasks = agent.list_claimed_tasks(&store, &queued).await?;
    brief.push_tasks(&Vec::from_iter(tasks.iter().map(describe_task)), agent.audience);

    let address = agent.board_address();
    let unread = store.board().unread(&address, MAX_COUNTED_MESSAGES).await?;
    if unread > 0 {
        let read = agent.audience.name_action("board read", "board_read");
        brief.push(&format!("Unread messages: {unread}. Read them with {read}."));
    }

    let claimable = store.state().await?.counts.pending;
    if claimable > 0 {
        brief.push(&format!("Tasks that any agent can claim: {claimable}"));
    }
    Ok(brief.finish())
}

fn describe_gap(gap: &Gap) -> String {
    let fix = gap.fix.map(|command| format!("; run `{command}`"));
    format!(
        "AgentCoord is off for {}: {}{}. Tell the user.",
        gap.part.scope(),
        gap.reason,
        fix.unwrap_or_default()
    )
}

/// Describes each of the other agents in a line, starting with those that hold files.
async fn describe_other_agents(store: &Store, agent: &Agent) -> Result<Vec<String>> {
    let mut files_by_agent: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, state) in store.locks().list().await? {
        for lock in state.holders {
            let files = files_by_agent.entry(lock.record.agent).or_default();
            files.insert(mention(&path));
        }
    }

    let mut others = store.agents().list(false).await?;
    others.retain(|other| other.session != agent.owner.session);
    others.sort_by_key(|other| Reverse((files_by_agent.contains_key(&other.key), other.working_on.is_some())));

    let describe = |other: &AgentRecord| {
        let work = other
            .working_on
            .as_ref()
            .map(|work| format!(": {}", quote_excerpt(work)));
        let files = files_by_agent.get(&other.key);
        let holds = files.map(|files| format!("; holds {}", Vec::from_iter(files.iter().cloned()).join(", ")));
        format!(
            "- {}{}{}",
            mention(&other.name),
            work.unwrap_or_default(),
            holds.unwrap_or_default()
        )
    };
    Ok(others.iter().map(describe).collect())
}

/// Text with a size limit, built up line by line.
#[derive(Debug, Default)]
struct Brief {
    text: String,
}

impl Brief {
    /// Adds a line in full, whether or not it fits.
    fn push_required(&mut self, line: &str) {
        self.text.push_str(line);
        self.text.push('\n');
    }

    /// Adds a line if it fits.
    fn push(&mut self, line: &str) {
        self.push_within(line, MAX_BRIEF_BYTES);
    }

    /// Adds a labelled list, unless it's empty.
    fn push_list(&mut self, label: &str, items: &[String]) {
        if !items.is_empty() {
            self.push(&format!("{label}: {}", items.join(", ")));
        }
    }

    /// Gives each task a line of its own, so that a long title can't push the next one out.
    fn push_tasks(&mut self, tasks: &[String], audience: Audience) {
        for task in tasks.iter().take(MAX_NAMED_TASKS) {
            self.push(&format!("Your task: {task}"));
        }
        if tasks.len() > MAX_NAMED_TASKS {
            let show = audience.name_action("me", "status");
            self.push(&format!("You have {} tasks in all. See {show}.", tasks.len()));
        }
    }

    /// Adds as many agents as fit, and counts the rest.
    fn push_other_agents(&mut self, lines: &[String]) {
        if lines.is_empty() {
            self.push("No other agents are here.");
            return;
        }

        self.push("Other agents:");
        for (listed, line) in lines.iter().enumerate() {
            if !self.push_within(line, MAX_BRIEF_BYTES - RESERVED_BYTES) {
                self.push(&format!("- and {} more", lines.len() - listed));
                break;
            }
        }
    }

    /// Escapes and shortens a line, and adds it. Returns false if the text would then exceed `max_bytes`.
    fn push_within(&mut self, line: &str, max_bytes: usize) -> bool {
        let mut line = escape_line(line);
        if line.chars().count() > MAX_LINE_CHARS {
            line = line.chars().take(MAX_LINE_CHARS - 1).chain(['…']).collect();
        }

        let fits = self.text.len() + line.len() < max_bytes;
        if fits {
            self.push_required(&line);
        }
        fits
    }

    fn finish(self) -> Vec<String> {
        self.text.lines().map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crowd_of_agents_leaves_room_for_the_last_lines() {
        let mut brief = Brief::default();

        brief.push_other_agents(&vec!["x".repeat(500); 50]);
        brief.push_tasks(&["t1", "t2", "t3"].map(str::to_owned), Audience::Shell);

        let text = brief.finish().join("\n");
        assert!(text.len() <= MAX_BRIEF_BYTES);
        assert!(text.lines().all(|line| line.chars().count() <= MAX_LINE_CHARS));
        let end = "x…\n- and 41 more\nYour task: t1\nYour task: t2\nYou have 3 tasks in all. See `agentcoord me`.";
        assert!(text.ends_with(end), "{text}");
    }
}
