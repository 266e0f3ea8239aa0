//! What `team` is about to do.

use agentcoord_land::{Delivery, LandContext};
use agentcoord_plan::{Preview, TaskLabel};
use agentcoord_system::quote::shell_quote;
use agentcoord_team::{Agent, Outlook, PlannedTask, Team, Treatment};
use agentcoord_util::escape::escape_line;
use agentcoord_util::text::summarize;
use agentcoord_views::output::Page;
use agentcoord_views::output::text::count;
use agentcoord_views::run_report::describe_left_out;
use serde::Serialize;

/// The most headings to list when parts of the plan's text belong to no task.
const MAX_HEADINGS: usize = 20;

pub(super) const NOTHING_NEW: &str =
    "That run has ended, and the plan has nothing new. To do it all again, add --fresh.";

/// A run that hasn't started.
#[derive(Debug, Serialize)]
pub(crate) struct Proposal {
    target: String,
    /// The remote that the target is pushed to.
    remote: Option<String>,
    check: String,
    task_count: usize,
    agents: Vec<ProposedAgent>,
    /// Whether `--allow-commands` would let any of them do more.
    #[serde(rename = "restricted")]
    is_restricted: bool,
    #[serde(flatten)]
    pub(super) outlook: Outlook,
}

#[derive(Debug, Serialize)]
struct ProposedAgent {
    name: String,
    count: u16,
    command: Vec<String>,
    permissions: String,
    /// Whether there's a cost cap that can't see what it spends.
    escapes_cap: bool,
    /// The variable with an API key that it inherits.
    api_key: Option<&'static str>,
}

impl ProposedAgent {
    /// Says what the agent may do, and warns about costs that the person may not expect.
    fn describe(&self) -> Vec<String> {
        let who = match self.count {
            1 => format!("The {} agent", self.name),
            number => format!("Each of the {number} {} agents", self.name),
        };
        let cap_warning = if self.escapes_cap {
            " This agent doesn't report its spending, so the cost cap can't limit it."
        } else {
            ""
        };

        let mut lines = vec![format!("  {who} may {}.{cap_warning}", self.permissions)];
        if let Some(key) = self.api_key {
            lines.push(format!(
                "    {key} is set, so expect that API key to be billed. To use a subscription, unset it."
            ));
        }
        lines
    }
}

impl Proposal {
    /// If the plan has to be imported, `import` previews its tasks, which then replace the ones in `outlook`.
    pub(super) fn new(team: &Team, land: LandContext<'_>, mut outlook: Outlook, import: Option<Preview>) -> Self {
        let mut task_count = outlook.tasks.len();
        if let Some(Preview { report, changes }) = import {
            task_count = report.created + report.updated + report.duplicates;
            let tasks = changes.into_iter().map(|change| PlannedTask {
                title: change.title,
                after: change.dependencies,
            });
            outlook.tasks = tasks.collect();
        }

        let grant = team.grant();
        let describe_agent = |agent: &Agent| ProposedAgent {
            name: agent.product.map_or(agent.program(), |product| product.name).to_owned(),
            count: agent.seats,
            command: [vec![agent.program().to_owned()], agent.list_arguments(None, &grant)].concat(),
            permissions: agent.describe_permissions(&grant),
            api_key: agent.find_api_key(land.invocation.settings().environment()),
            escapes_cap: team.options.limits.cost.is_some() && !agent.product.is_some_and(|one| one.reports_cost()),
        };

        Self {
            target: team.target.clone(),
            remote: match land.delivery(false) {
                Delivery::Local => None,
                Delivery::Push(remote) | Delivery::PullRequest(remote) => Some(remote),
            },
            check: team.recipe.check.clone(),
            task_count,
            agents: team.options.agents.iter().map(describe_agent).collect(),
            is_restricted: team.options.agents.iter().any(|agent| agent.is_restricted(&grant)),
            outlook,
        }
    }

    pub(super) fn is_restricted(&self) -> bool {
        self.is_restricted
    }

    /// Says what a person agrees to by starting the run.
    pub(super) fn describe(&self) -> Vec<String> {
        let mut lines = vec![self.write_headline()];
        lines.extend(self.agents.iter().flat_map(ProposedAgent::describe));

        if self.is_restricted {
            lines.push("  Ordinary work needs more than that, so --allow-commands is recommended.".to_owned());
        }
        lines
            .push("  This isn't a sandbox: the code that agents write runs in the check, with your rights.".to_owned());
        if let Some(remote) = &self.remote {
            lines.push(format!("  Each landing is pushed to {remote}, before you've seen it."));
        }
        lines.extend(self.outlook.notes.iter().map(|note| format!("note: {note}")));
        lines.iter().map(|line| escape_line(line)).collect()
    }

    fn write_headline(&self) -> String {
        let seats: u64 = self.agents.iter().map(|agent| u64::from(agent.count)).sum();
        let agents = count(seats, "agent");
        let work = if self.outlook.is_provisional {
            format!("The plan will be split into tasks for {agents}")
        } else if self.task_count == 0 {
            return format!("No tasks are left to do on {}. Check: {}", self.target, self.check);
        } else {
            format!("{}, {agents}", count(self.task_count as u64, "task"))
        };
        let base = self.outlook.base.as_ref().map(|base| match &self.remote {
            Some(remote) => format!("starting from {remote}/{base}, "),
            None => format!("starting from {base}, "),
        });

        format!(
            "{work}, {}landing on {}. Check: {}",
            base.unwrap_or_default(),
            self.target,
            self.check
        )
    }

    pub(super) fn render(&self, page: &mut Page) {
        // No agent would start, so there are no permissions or prompt to show.
        if self.outlook.is_over && self.task_count == 0 {
            page.line(NOTHING_NEW);
            for line in [
                describe_split(&self.outlook),
                describe_earlier_work(&self.outlook, false),
            ]
            .concat()
            {
                page.line(line);
            }
            return;
        }

        self.describe().into_iter().for_each(|line| page.line(line));

        page.gap();
        if self.outlook.is_provisional {
            page.line("These tasks are provisional. To have an agent split the plan now, add --split agent.");
        }
        for line in [
            describe_split(&self.outlook),
            describe_earlier_work(&self.outlook, false),
        ]
        .concat()
        {
            page.line(line);
        }
        page.gap();
        for agent in &self.agents {
            let words: Vec<_> = agent.command.iter().map(|word| shell_quote(word)).collect();
            page.line(escape_line(&format!("$ {}", words.join(" "))));
        }
        page.gap();
        page.text(&self.outlook.prompt, 2);
    }
}

/// Lists the tasks with their order, and then what they leave out.
pub(super) fn describe_split(outlook: &Outlook) -> Vec<String> {
    let mut lines = Vec::new();
    for PlannedTask { title, after } in &outlook.tasks {
        let after: Vec<&str> = after.iter().map(|other| abbreviate(other)).collect();
        lines.push(match &after[..] {
            [] => format!("- {title}"),
            _ => format!("- {title} (after {})", after.join(", ")),
        });
    }

    for item in &outlook.left_out {
        let mut description = describe_left_out(item).into_iter();
        lines.extend(description.next());
        lines.extend(description.map(|checkbox| format!("  {checkbox}")));
    }
    if !outlook.unassigned.is_empty() {
        let headings = summarize(&outlook.unassigned, MAX_HEADINGS);
        lines.push(format!(
            "Given to every agent as background, not as a task: the text under {headings}"
        ));
    }
    lines.iter().map(|line| escape_line(line)).collect()
}

/// Lists the plan's open items that an earlier run has finished, grouped by what this run will do with them.
///
/// An item's number is its position in `outlook.earlier`, so it stays the same when the item moves to another group.
pub(super) fn describe_earlier_work(outlook: &Outlook, is_numbered: bool) -> Vec<String> {
    let lists = [
        (Treatment::DoneEarlier, "Done earlier:"),
        (Treatment::Cancelled, "Cancelled earlier:"),
        (Treatment::DoneAgain, "Done earlier, but will be done again:"),
        (Treatment::Revived, "Cancelled earlier, but will be done now:"),
    ];

    let mut lines = Vec::new();
    for (treatment, heading) in lists {
        let items = (1..)
            .zip(&outlook.earlier)
            .filter(|(_, work)| work.treatment == treatment);
        for (position, (number, work)) in items.enumerate() {
            if position == 0 {
                lines.push(heading.to_owned());
            }
            let bullet = if is_numbered {
                format!("{number:>3}.")
            } else {
                "-".to_owned()
            };
            lines.push(escape_line(&match &work.earlier_title {
                Some(earlier) => format!("{bullet} {} (earlier: {earlier})", work.title),
                None => format!("{bullet} {}", work.title),
            }));
        }
    }
    lines
}

/// Returns the label of a title such as `T2: Add search`, or else the whole title.
fn abbreviate(title: &str) -> &str {
    let label = title.split_once(": ").map(|(label, _)| label);
    label.filter(|label| TaskLabel::parse(label).is_some()).unwrap_or(title)
}
