//! `init`: writes the hooks and the MCP server of coding agents into this repository, a hook of git, and the project's check.
//! Removes them again.

#[path = "../../../agentcoord-hooks/src/install/project_check.rs"]
pub(super) mod check;
#[path = "../../../agentcoord-hooks/src/install/git_hook.rs"]
pub(super) mod git_hook;
#[path = "../../../agentcoord-hooks/src/install/edit/json/mod.rs"]
mod json;
#[path = "../../../agentcoord-hooks/src/install/detect.rs"]
pub(crate) mod path;
#[path = "../../../agentcoord-hooks/src/install/planner.rs"]
mod plan;
#[path = "../../../agentcoord-hooks/src/install/edit/toml/server.rs"]
mod toml;
#[path = "../../../agentcoord-hooks/src/install/gaps.rs"]
pub(crate) mod unprotected;

use std::path::{Path, PathBuf};

use agentcoord::Workspace;
use agentcoord::environment::Environment;
use agentcoord::settings::keys::{CHECK, SETUP};
use agentcoord::settings::{Key, Origin, Settings, approve_shown_commands};
use agentcoord_system::machine::HOME;
use serde::Serialize;

use self::plan::{Change, Missing, Plan, Step};
use self::unprotected::Unprotected;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{self, Page, Render, Tone};
use crate::process::search::is_installed;
use crate::programs::{PROGRAMS, Program};

/// Programs with permission prompts that can be answered elsewhere.
const ASKING: [&str; 2] = ["Claude Code", "Codex"];
/// How to answer them.
const PROMPTS: &str = "to answer permission prompts in the inbox or on your phone, set hooks.permission_prompts = \"10m\" \
                       in ~/.config/agentcoord/config.toml";

/// What to write.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The hooks lock each file that an agent edits, and refuse edits of files that another agent holds. \
     The MCP server offers tools for tasks, messages and approvals. `agentcoord try` gets the project's check, such \
     as `make test`, if there is one. Everything else in the files stays as it is. The \
     hooks do nothing where `agentcoord` is not installed, so you can commit them. Guide: docs/coding-agents.md"
)]
pub(crate) struct Args {
    /// The program, such as claude-code; repeat for several [default: those that are found]
    #[arg(long = "host", value_name = "NAME", value_parser = named)]
    hosts: Vec<&'static Program>,
    /// Only show what would be written
    #[arg(long)]
    dry_run: bool,
    /// Write without asking
    #[arg(short, long)]
    yes: bool,
    /// Remove the hooks and the server
    #[arg(long)]
    remove: bool,
    /// Whether to propose the project's check. `doctor --fix` writes only what is missing.
    #[arg(skip = true)]
    proposes: bool,
}

impl Args {
    /// Returns the arguments that set up programs without a question.
    pub(crate) fn of(hosts: Vec<&'static Program>, dry_run: bool) -> Self {
        Self {
            hosts,
            dry_run,
            yes: true,
            remove: false,
            proposes: false,
        }
    }
}

fn named(name: &str) -> Result<&'static Program, String> {
    Program::named(name).ok_or_else(|| format!("use one of {}", Program::names()))
}

/// The files, and whether they were written.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    written: bool,
    files: Vec<Step>,
    /// What `init` could not do.
    missing: Vec<Missing>,
    /// The parts of the protection that are still off.
    unprotected: Vec<Unprotected>,
    /// What the user may want next.
    #[serde(skip)]
    hint: Option<&'static str>,
    /// Whether the list of files was already shown, in the confirmation prompt.
    #[serde(skip)]
    was_listed: bool,
    #[serde(skip)]
    next_step: Option<&'static str>,
}

impl View {
    /// Returns what is missing in the configuration of a program, if anything is, and the command that writes it.
    pub(crate) fn lacking(&self, program: &Program) -> Option<(String, Option<String>)> {
        let reasons = reasons(self.missing.iter().filter(|missing| missing.program == program.title));
        if !reasons.is_empty() {
            return Some((reasons.join("; "), None));
        }
        let is_lacking = |step: &&Step| step.is_changed() && step.programs.contains(&program.title);
        let files: Vec<&str> = self
            .files
            .iter()
            .filter(is_lacking)
            .map(|step| step.file.as_str())
            .collect();
        let next = format!("agentcoord init --host {}", program.name);
        (!self.written && !files.is_empty())
            .then(|| (format!("outdated or not set up in {}", files.join(", ")), Some(next)))
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        if !self.was_listed {
            page.block(described(&self.files), 0);
        }
        if !self.written && self.files.iter().any(Step::is_changed) {
            page.toned(Tone::Faint, "nothing was written");
        }
        let steps = self.files.iter().filter(|step| self.written && step.is_changed());
        let mut next: Vec<&String> = steps.flat_map(|step| &step.next).collect();
        next.dedup();
        next.into_iter().for_each(|next| page.toned(Tone::Warn, next));
        for reason in reasons(self.missing.iter()) {
            page.toned(Tone::Bad, format!("missing {reason}"));
        }
        if !self.missing.is_empty() {
            page.toned(Tone::Faint, "run `agentcoord init` again when you have changed that");
        }
        for part in &self.unprotected {
            page.toned(Tone::Warn, part.sentence());
        }
        if let Some(hint) = self.hint {
            page.toned(Tone::Faint, hint);
        }
        if let Some(next_step) = self.next_step {
            page.gap();
            page.line(next_step);
        }
    }

    fn ids(&self) -> Vec<String> {
        self.files
            .iter()
            .filter(|step| step.is_changed())
            .map(|step| step.file.clone())
            .collect()
    }

    fn exit(&self) -> Exit {
        if self.missing.is_empty() {
            Exit::Done
        } else {
            Exit::Invalid
        }
    }
}

fn reasons<'a>(missing: impl Iterator<Item = &'a Missing>) -> Vec<String> {
    let mut reasons: Vec<String> = missing
        .map(|Missing { file, why, .. }| format!("{file}: {why}"))
        .collect();
    // Several programs can read one file.
    reasons.dedup();
    reasons
}

/// Describes the changes, one line for each file.
fn described(files: &[Step]) -> String {
    let line = |step: &Step| {
        let (file, programs, commands) = (&step.file, step.programs.join(", "), step.commands.join(", "));
        match step.change {
            Change::Create => format!("create  {file}   {programs}: {commands}\n"),
            Change::Extend => format!("change  {file}   {programs}: {commands}\n"),
            Change::Remove => format!("remove  {file}   {programs}: {commands}\n"),
            Change::None => format!("keep    {file}\n"),
        }
    };
    files.iter().map(line).collect()
}

/// Writes or removes the configuration.
///
/// # Errors
/// `NOT_FOUND` without a program; `REFUSED` when the answer is no.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let settings = context.settings();
    let workspace = Workspace::discover(&settings.cwd, Some(&settings.state_dir))?;
    let hosts = if args.hosts.is_empty() {
        found(&workspace.root, args.remove)
    } else {
        args.hosts
    };
    if hosts.is_empty() && !args.remove {
        let message = format!(
            "no coding agent was found here; name it with --host: {}",
            Program::names()
        );
        return Err(CliError::new(Exit::NotFound, "NOT_FOUND", message));
    }
    let commands = match (args.remove, args.proposes) {
        (true, _) => check::written(&workspace.root),
        (false, true) => propose_commands(settings, &workspace.root),
        (false, false) => Vec::new(),
    };
    let mut plan = Plan::new(workspace.clone(), args.remove);
    hosts.into_iter().for_each(|host| plan.program(host));
    plan.git();
    commands.iter().for_each(|(key, command)| plan.command(*key, command));
    if args.remove {
        plan.files.retain(Step::is_changed);
    }
    let has_changes = plan.files.iter().any(Step::is_changed);
    if has_changes && !args.dry_run {
        if !args.yes {
            ask(context, &plan.files)?;
        }
        plan.write();
        if let Some(step) = plan.settings().filter(|_| !args.remove && !commands.is_empty()) {
            // Without an answer, `agentcoord trust` says why it cannot be stored.
            // The person has seen the command in the plan. An agent cannot agree for a person.
            let is_agreed = approve_shown_commands(&commands, !settings.is_agent(), &workspace, settings.environment())
                .unwrap_or(false);
            step.next
                .extend((!is_agreed).then(|| "a person approves the check once: agentcoord trust".to_owned()));
        }
    }
    let Plan { files, missing, .. } = plan;
    // Asked again, because `write` drops the files that it cannot write.
    let written = !args.dry_run && files.iter().any(Step::is_changed);
    let unprotected = if args.remove || args.dry_run {
        Vec::new()
    } else {
        unprotected::find(settings)
    };
    // Agents and scripts would read a hint that only a person can follow.
    let can_ask = written && !args.remove && settings.permission_prompt_wait().is_none() && output::is_screen();
    let hint = files
        .iter()
        .flat_map(|step| &step.programs)
        .any(|title| ASKING.contains(title));

    let next_step = match (has_changes, args.dry_run) {
        _ if args.remove || !missing.is_empty() => None,
        (true, true) => Some("Next: run this again without --dry-run to write these files."),
        (true, false) => {
            Some("Next: commit the new files, start your agents and trust the hooks, then run `agentcoord status`.")
        }
        (false, _) => Some("Already set up. Start your agents as usual, and follow them with `agentcoord status`."),
    };
    let was_listed = written && !args.yes;
    Ok(View {
        written,
        files,
        missing,
        unprotected,
        hint: (hint && can_ask).then_some(PROMPTS),
        was_listed,
        next_step,
    })
}

/// Proposes a check and a setup command, except where the person has set their own, which the repository's would replace.
fn propose_commands(settings: &Settings, root: &Path) -> Vec<(Key, String)> {
    let is_own = |origin: &Origin| matches!(origin, Origin::Environment(_) | Origin::User(_));
    let has_own = |key: Key| {
        settings
            .all()
            .iter()
            .any(|setting| setting.key == key && is_own(&setting.origin))
    };

    let check = check::find(root).map(str::to_owned);
    let has_check = check.is_some()
        || settings
            .all()
            .iter()
            .any(|setting| setting.key == CHECK && setting.value.is_some());
    let setup = agentcoord_land::suggest_setup(root).filter(|_| has_check);

    let found = [(SETUP, setup), (CHECK, check)].into_iter();
    found
        .filter(|(key, _)| !has_own(*key))
        .filter_map(|(key, command)| Some((key, command?)))
        .collect()
}

/// Returns the programs that are in use here; to remove hooks, all.
pub(crate) fn found(root: &Path, all: bool) -> Vec<&'static Program> {
    let home = Environment::process().variable(HOME).map(PathBuf::from);
    let is_found = |program: &&Program| {
        let folders = home.iter().map(PathBuf::as_path).chain([root]);
        all || is_installed(program.binary) || folders.into_iter().any(|dir| dir.join(program.folder).is_dir())
    };
    PROGRAMS.iter().filter(is_found).collect()
}

/// Shows the changes, and asks for a yes.
fn ask(context: &Context, files: &[Step]) -> Result<(), CliError> {
    let refuse = |message: &str| {
        CliError::new(Exit::Refused, "REFUSED", message).next("write it without asking", "agentcoord init --yes")
    };
    match input::confirm(context, &format!("{}Write this?", described(files)))? {
        Some(true) => Ok(()),
        Some(false) => Err(refuse("the answer was no; nothing was written")),
        None => Err(refuse(
            "`init` asks before it writes, and there is no terminal; nothing was written",
        )),
    }
}
