//! `init`: sets up this repository for coding agents, or removes that setup.

mod proposal;
mod waking;

use agentcoord::internal::Workspace;
use agentcoord::settings::keys::{CHECK, SETUP_INPUTS};
use agentcoord::settings::{Channel, REPOSITORY_FILE, Settings};
use agentcoord_caller::{is_agent, require_person};
use agentcoord_check::{Detected, detect_commands};
use agentcoord_hooks::install::{
    self, ChangeKind, Consumer, Edited, FileChange, Gap, Plan, Protection, Report, find_configured,
};
use agentcoord_hooks::integrations::{INTEGRATIONS, Integration};
use agentcoord_hooks::open_snapshots;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::losses::LossView;
use agentcoord_views::output::{Page, Render, Tone};
use serde::Serialize;

use self::proposal::{describe_choices, describe_proposal};
use crate::terminal::{self, input};

/// The coding agents whose permission prompts can be answered from elsewhere.
const AGENTS_WITH_PROMPTS: [&str; 2] = ["Claude Code", "Codex"];

/// Goes before the lines that say more about a file.
const DETAIL_INDENT: &str = "          ";

const PROMPTS_HINT: &str = "to answer permission prompts in the inbox or on your phone, set \
                            hooks.permission_prompts = \"10m\" in ~/.config/agentcoord/config.toml";

const NEXT_STEP: &str = "Next: commit the new files. Then write what you want done in PLAN.md, and run \
                         `agentcoord team PLAN.md`. Or start your agents yourself, trust the hooks, and follow them \
                         with `agentcoord status`.";

const ALREADY_SET_UP: &str = "Already set up. Run a plan with `agentcoord team PLAN.md`, or start your agents as usual, \
                              and follow them with `agentcoord status`.";

const NO_AGENT_STEP: &str = "Next: commit the new files. No coding agent was found, so add hooks for one later with \
                             --host, or use any command as an agent: agentcoord team PLAN.md -- COMMAND";

const NO_CHECK_WARNING: &str = "No test command was found, and `team`, `land` and `try` need one. Add a line such as \
                                check = \"make test\" to .agentcoord/config.toml, then run `agentcoord trust`.";

/// What to write.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The hooks lock each file that an agent edits, and block edits to files that another agent has \
        locked. The MCP server provides tools for tasks, messages and approvals, and rules in your own \
        .claude/settings.local.json let Claude Code use them without asking, except `land` and `task_create`. The commands that install your \
        dependencies and run your tests become the `setup` and `check` settings. On a terminal, you can edit and try \
        them first. Everything else in your config files \
        is left as it is. It's safe to commit the hooks, because they do nothing on machines without `agentcoord`. \
        If it isn't on the PATH, they also look in ~/.cargo/bin, ~/.local/bin, /opt/homebrew/bin and /usr/local/bin. \
        Copilot CLI reads its hooks from Claude Code's settings file. \
        Guide: docs/guides/coding-agents.md"
)]
pub(crate) struct Args {
    /// The coding agent to set up, such as claude-code (can be repeated) [default: every coding agent found]
    #[arg(long = "host", value_name = "NAME", value_parser = parse_integration)]
    integrations: Vec<&'static Integration>,
    /// Show what would be written, without writing it
    #[arg(long)]
    dry_run: bool,
    /// Don't ask for confirmation
    #[arg(short, long)]
    yes: bool,
    /// Remove the hooks, the MCP server configuration and the allow rules. The snapshots go with the last hooks
    #[arg(long)]
    remove: bool,
    /// Also wake an idle Claude Code when it gets a message, an approval or a file that it's waiting for (recommended,
    /// but spends tokens). This sets hooks.wake in your own settings
    #[arg(long, conflicts_with_all = ["remove", "dry_run"])]
    wake: bool,
}

fn parse_integration(name: &str) -> Result<&'static Integration, String> {
    // Claude Code's executable is called `claude`, so people type that too.
    let name = if name == "claude" { "claude-code" } else { name };
    Integration::find(name).ok_or_else(|| format!("use one of {}", Integration::list_names()))
}

pub(crate) async fn run(context: &Context, mut args: Args) -> Result<View, CliError> {
    let settings = context.settings();
    if args.wake {
        require_person(settings, "init --wake")?;
    }

    let workspace = Workspace::discover(&settings.cwd, Some(&settings.state_dir))?;
    let own_check = find_configured(settings, CHECK);
    let mut proposal = detect_commands(&workspace.root, own_check);
    if proposal.is_build_only && !args.remove {
        context
            .note("no tests were found, so the proposed check only builds the project; change it once you have some");
    }

    // Nothing has connected yet, so this is the best time to opt out. The first command that does connect says it again.
    if let Some(adopted) = settings.adopted_redis()
        && !args.remove
        && !adopted.was_announced(Channel::Terminal)
    {
        context.note(&adopted.to_string());
    }

    let plan = choose_plan(context, &mut args, &workspace, &mut proposal)?;
    if args.wake {
        waking::turn_on(context)?;
    }
    let had_changes = plan.has_changes();
    let had_hooks = install::has_any_hooks(&workspace);
    let report = if args.dry_run {
        plan.preview()
    } else {
        plan.apply(settings)
    };

    let mut view = View {
        was_listed: report.written && !args.yes,
        is_removal: args.remove,
        lacks_check: !args.remove && own_check.is_none() && proposal.check.is_none(),
        report,
        kept_losses: Vec::new(),
        gaps: Vec::new(),
        hints: Vec::new(),
        next_step: None,
    };
    if args.remove {
        if had_hooks && !install::has_any_hooks(&workspace) {
            view.kept_losses = remove_snapshots(context)?;
        }
        return Ok(view);
    }

    let mut consumers = view.report.files.iter().flat_map(|change| &change.consumers);
    let has_agent = consumers.any(|consumer| matches!(consumer, Consumer::CodingAgent(_)));
    if !args.dry_run && has_agent {
        view.gaps = install::find_gaps(settings);
    }
    view.hints.extend(choose_hint(settings, &view.report));
    let may_want_waking = !view.was_listed && !args.wake && waking::should_offer(settings, &view.report.files);
    if may_want_waking && terminal::stdout_is_terminal() {
        view.hints.push(waking::HINT);
    }
    if view.report.is_complete() {
        let next_step = if had_changes && args.dry_run {
            "Next: run this again without --dry-run to write these files."
        } else if !has_agent {
            NO_AGENT_STEP
        } else if had_changes {
            NEXT_STEP
        } else {
            ALREADY_SET_UP
        };
        view.next_step = Some(next_step);
    }
    Ok(view)
}

/// Deletes the snapshots, which nothing would expire without hooks. Returns the losses that keep their copies.
fn remove_snapshots(context: &Context) -> Result<Vec<LossView>, CliError> {
    let settings = context.settings();
    let Some(snapshots) = open_snapshots(settings).filter(|snapshots| snapshots.exist()) else {
        return Ok(Vec::new());
    };
    if is_agent(settings) {
        context.note("only a person can delete the snapshots, so have your user run `agentcoord restore --delete-all`");
        return Ok(Vec::new());
    }

    let kept = snapshots.stop()?;
    Ok(kept.iter().map(|loss| LossView::new(loss, &settings.root)).collect())
}

/// Plans the changes, and has the user confirm them unless the flags say otherwise. Their answer can set `--wake`.
fn choose_plan(
    context: &Context,
    args: &mut Args,
    workspace: &Workspace,
    proposal: &mut Detected,
) -> Result<Plan, CliError> {
    let settings = context.settings();
    let integrations = choose_integrations(settings, args, workspace);
    let needs_confirmation = !args.yes && !args.dry_run;
    let is_editable = needs_confirmation && !args.remove && may_choose_check(context);

    // Even without a coding agent, there's something to set up as long as there's a check for `team` and `land`.
    let has_found_nothing = integrations.is_empty() && install::propose_commands(settings, proposal).is_empty();
    if has_found_nothing && !is_editable {
        let names = Integration::list_names();
        let message = format!("no coding agent was found here; choose one with --host: {names}");
        return Err(CliError::new(Exit::NotFound, "NOT_FOUND", message).next(
            format!("no test command was found either; add yours to {REPOSITORY_FILE}"),
            "check = \"make test\"",
        ));
    }

    // Editing the commands changes the plan, so plan and ask again until the answer is yes or no.
    loop {
        let plan = if args.remove {
            install::plan_removal(workspace, &integrations)
        } else {
            install::plan_install(workspace, &integrations, &install::propose_commands(settings, proposal))
        };
        let has_question = plan.has_changes() || is_editable;
        if !needs_confirmation || !has_question {
            return Ok(plan);
        }

        let files = describe_files(plan.files());
        let offers_waking = !args.remove && !args.wake && waking::should_offer(settings, plan.files());
        let question = if is_editable {
            let commands = describe_proposal(settings, proposal);
            format!("{files}{commands}Make these changes?{}", describe_choices(proposal))
        } else {
            format!("{files}Make these changes? [y/N]")
        };

        match input::ask(context, &question)?.as_deref() {
            Some("y" | "yes") => {
                if offers_waking {
                    args.wake = waking::ask(context)?;
                }
                return Ok(plan);
            }
            // This says yes to both questions.
            Some("w") if offers_waking => {
                args.wake = true;
                return Ok(plan);
            }
            Some("e") if is_editable => proposal::edit(context, proposal)?,
            Some("t") if is_editable && proposal.check.is_some() => proposal::try_out(context, proposal)?,
            Some(_) => return Err(unconfirmed_error("you declined, so nothing was written")),
            None => {
                let message = "`init` needs a terminal to ask for confirmation, so nothing was written";
                return Err(unconfirmed_error(message));
            }
        }
    }
}

/// Returns the coding agents to set up, or with `--remove`, to clean up after.
fn choose_integrations(settings: &Settings, args: &Args, workspace: &Workspace) -> Vec<&'static Integration> {
    if !args.integrations.is_empty() {
        args.integrations.clone()
    } else if args.remove {
        INTEGRATIONS.iter().collect()
    } else {
        install::detect_coding_agents(&workspace.root, settings.environment())
    }
}

/// An existing check is never replaced, and only a person at a terminal may choose a new one.
fn may_choose_check(context: &Context) -> bool {
    let settings = context.settings();
    if find_configured(settings, CHECK).is_some() {
        return false;
    }
    input::can_ask(context) && !is_agent(settings)
}

fn unconfirmed_error(message: &'static str) -> CliError {
    CliError::new(Exit::Refused, "REFUSED", message).next("skip the confirmation", "agentcoord init --yes")
}

/// Suggests answering permission prompts remotely, if that would work and isn't set up yet.
fn choose_hint(settings: &Settings, report: &Report) -> Option<&'static str> {
    let mut consumers = report.files.iter().flat_map(|change| &change.consumers);
    let has_prompts = consumers.any(|consumer| AGENTS_WITH_PROMPTS.contains(&consumer.title()));
    let is_useful = report.written && has_prompts && settings.permission_prompt_wait().is_none();

    // Only a person can follow the hint, so agents and scripts don't get it.
    (is_useful && terminal::stdout_is_terminal()).then_some(PROMPTS_HINT)
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    #[serde(flatten)]
    report: Report,
    /// The erased work whose copies have outlived the hooks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    kept_losses: Vec<LossView>,
    #[serde(rename = "unprotected")]
    gaps: Vec<Gap>,
    #[serde(skip)]
    hints: Vec<&'static str>,
    /// Whether the list of files was already shown, in the confirmation prompt.
    #[serde(skip)]
    was_listed: bool,
    #[serde(skip)]
    is_removal: bool,
    #[serde(skip)]
    lacks_check: bool,
    #[serde(skip)]
    next_step: Option<&'static str>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let report = &self.report;
        if self.is_removal && report.files.is_empty() && report.edited.is_empty() && report.skipped.is_empty() {
            page.line("nothing to remove");
        }
        if !self.was_listed {
            for change in &report.files {
                page.prose(describe_file(change), 0);
                // A preview includes code, which has to appear exactly as it would be written.
                if !report.written && change.kind != ChangeKind::None {
                    page.block(change.lines.join("\n"), DETAIL_INDENT.len());
                }
            }
        }

        if report.written {
            let mut steps: Vec<&String> = report.changed_files().flat_map(|change| &change.next_steps).collect();
            steps.dedup();
            for step in steps {
                page.toned(Tone::Warn, step);
            }
        } else if report.changed_files().next().is_some() {
            page.toned(Tone::Faint, "nothing was written");
        }

        for Edited { file, command, .. } in &report.edited {
            let message = if self.is_removal {
                format!("left `{command}` in {file}, because you've edited it; remove it by hand")
            } else {
                format!(
                    "{file} wasn't updated, because you've edited it; to regenerate it, delete it and run `agentcoord init`"
                )
            };
            page.toned(Tone::Warn, message);
        }

        for loss in &self.kept_losses {
            page.toned(
                Tone::Warn,
                format!("kept the copy of erased work in {}", loss.summarize_files()),
            );
            page.hint("bring it back", &format!("agentcoord restore {}", loss.id));
        }
        if !self.kept_losses.is_empty() {
            page.hint("delete those copies", "agentcoord restore --delete-all");
        }

        for skipped in report.describe_skipped() {
            page.toned(Tone::Bad, format!("missing {skipped}"));
        }
        if !report.skipped.is_empty() {
            page.toned(Tone::Faint, "run `agentcoord init` again once you've fixed that");
        }

        let has_new_check = report.changed_files().any(|change| change.file == REPOSITORY_FILE);
        if has_new_check && report.written && !self.is_removal {
            page.line("To make sure that the check works in a fresh checkout, run `agentcoord try --head`.");
        }

        if self.lacks_check {
            page.toned(Tone::Warn, NO_CHECK_WARNING);
        }

        for gap in &self.gaps {
            page.toned(Tone::Warn, describe_gap(gap));
        }
        for &hint in &self.hints {
            page.toned(Tone::Faint, hint);
        }
        if let Some(next_step) = self.next_step {
            page.gap();
            page.line(next_step);
        }
    }

    fn ids(&self) -> Vec<String> {
        self.report.changed_files().map(|change| change.file.clone()).collect()
    }

    fn exit(&self) -> Exit {
        if self.report.is_complete() {
            Exit::Done
        } else {
            Exit::Invalid
        }
    }
}

/// Describes the changes for the confirmation. The hooks' shell code would bury the question, so it's left out.
fn describe_files(changes: &[FileChange]) -> String {
    let mut text: String = changes.iter().map(describe_file).collect();
    if changes
        .iter()
        .any(|change| change.kind != ChangeKind::None && !change.lines.is_empty())
    {
        text.push_str("To see the details first, run this with --dry-run.\n");
    }
    text
}

fn describe_file(change: &FileChange) -> String {
    let file = &change.file;
    let verb = match change.kind {
        ChangeKind::Create => "create",
        ChangeKind::Extend => "change",
        ChangeKind::Remove if change.is_deleted() => "remove",
        ChangeKind::Remove => "remove from",
        ChangeKind::None => return format!("keep    {file}\n"),
    };

    let consumers: Vec<&str> = change.consumers.iter().map(|consumer| consumer.title()).collect();
    let mut commands = Vec::new();
    let mut explanations = Vec::new();
    for command in &change.commands {
        match describe_setup_inputs(command) {
            Some(explanation) => explanations.push(explanation),
            // The project's commands can be long, so each gets a line that can be wrapped.
            None if file == REPOSITORY_FILE => explanations.push(format!("checks run {command}")),
            None => commands.push(command.as_str()),
        }
    }

    let summary = if commands.is_empty() {
        format!("{verb}  {file}")
    } else {
        format!("{verb}  {file}   {}: {}", consumers.join(", "), commands.join(", "))
    };

    let mut lines = vec![summary.as_str()];
    lines.extend(explanations.iter().map(String::as_str));
    lines.join(&format!("\n{DETAIL_INDENT}")) + "\n"
}

/// Puts `setup_inputs = ["package.json"]` into words. A change lists that among its commands, although it isn't one.
fn describe_setup_inputs(command: &str) -> Option<String> {
    let list = command.strip_prefix(SETUP_INPUTS.name)?.strip_prefix(" = ")?;
    // If the list can't be read, the caller shows the setting as it is.
    let files: Vec<String> = serde_json::from_str(list).ok()?;
    Some(format!(
        "files that trigger a reinstall of your dependencies when they change: {}",
        files.join(", ")
    ))
}

fn describe_gap(gap: &Gap) -> String {
    match gap.part {
        Protection::Command => gap.reason.clone(),
        part => format!("{} are not protected: {}", part.name(), gap.reason),
    }
}
