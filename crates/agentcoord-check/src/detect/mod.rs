//! Works out from a project's files how it installs its dependencies and runs its tests.

mod javascript;
mod make;
mod project;
mod python;
mod table;
#[cfg(test)]
mod tests;
mod uv_lock;

use std::path::Path;

use agentcoord_system::programs::{self, USES_POWERSHELL};
use agentcoord_util::environment::Environment;

use self::javascript::has_build_script;
use self::make::Makefile;
use self::project::Project;
use self::table::{LANGUAGES, Language, Sign, Tool};
use crate::recipe::Setup;

/// Where a project keeps a part that's in another language. Directories such as `docs` and `examples` are left alone.
const PART_DIRS: [&str; 8] = ["api", "app", "backend", "client", "frontend", "server", "ui", "web"];

/// The virtual environment that the setup for pip creates.
const PIP_ENVIRONMENT: &str = ".venv";

/// The commands that can be proposed, besides those in the table of languages.
const OTHER_COMMANDS: [&str; 4] = ["make test", "make check", "just test", "uv sync --locked"];

/// A check that was only proposed by earlier versions.
const FORMER_CHECK: &str = "venv/bin/python -m pytest";

/// The commands that a project's files suggest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detected {
    /// Runs the tests of every language.
    pub check: Option<String>,
    /// Whether the check only builds the project, because it has no tests.
    pub is_build_only: bool,
    /// Installs the dependencies. Its inputs are listed only if they're all that it reads.
    pub setup: Option<Setup>,
}

/// The files in one language, and the tool that manages them.
struct Part {
    language: &'static Language,
    tool: &'static Tool,
    project: Project,
    /// Whether the root's tests are taken to cover it, so that it only has to be installed.
    is_tested_by_root: bool,
}

/// Detects the commands for the project at `root`. If it has a check already, the setup is one that suits it.
pub fn detect_commands(root: &Path, own_check: Option<&str>) -> Detected {
    let search_path = Environment::process().search_path();
    let is_installed = |program: &str| search_path.iter().any(|dir| programs::within(dir, program).is_some());
    choose_commands(&Project::open(root), own_check, is_installed)
}

fn choose_commands(project: &Project, own_check: Option<&str>, is_installed: impl Fn(&str) -> bool) -> Detected {
    let parts = find_parts(project);
    let makefile = Makefile::read(project, is_installed("just"));

    let is_missing =
        |tool: &str| makefile.calls("test", tool) && !is_installed(tool) && !python::depends_on(project, tool);
    let can_test = makefile.has_target("test") && !python::GLOBAL_TOOLS.into_iter().any(is_missing);
    let mut check = join(list_checks(&parts, &makefile, can_test));
    let is_build_only = check.is_none() && own_check.is_none() && has_build_script(project);
    if is_build_only {
        check = parts.iter().find_map(|part| part.tool.build).map(str::to_owned);
    }
    let own_check = if is_build_only { check.as_deref() } else { own_check };

    let installed: Vec<&Part> = parts
        .iter()
        .filter(|part| part.needs_setup(&makefile, own_check))
        .collect();
    let setup = combine_setups(&installed);
    Detected {
        check,
        is_build_only,
        setup,
    }
}

/// Joins the setup commands of several parts. Returns `None` if there are no parts.
fn combine_setups(parts: &[&Part]) -> Option<Setup> {
    let command = join(parts.iter().map(|part| part.write_setup()).collect())?;

    let inputs_by_part: Option<Vec<Vec<String>>> = parts.iter().map(|part| part.list_inputs()).collect();
    // If one part's inputs are unknown, none are listed, so that the setup runs every time.
    let inputs = inputs_by_part.unwrap_or_default().concat();
    Some(Setup { command, inputs })
}

/// Returns whether every step of a command is one that detection could propose. Options that add a Python extra or
/// group don't count, so `uv sync --locked --extra test` is usual too.
pub fn is_usual_command(command: &str) -> bool {
    let tools = || LANGUAGES.iter().flat_map(|language| language.tools);
    let checks = tools().flat_map(|tool| tool.checks).map(|(_, check)| *check);
    let setups = tools().map(|tool| tool.setup);
    let all = checks.chain(setups).chain(OTHER_COMMANDS).chain([FORMER_CHECK]);
    let known: Vec<&str> = all.flat_map(|command| command.split(" && ")).collect();

    command
        .split(" && ")
        .all(|step| known.contains(&step) || known.contains(&strip_extras(step)))
}

/// Cuts a step off at its first option that adds an extra or a group.
fn strip_extras(step: &str) -> &str {
    let options = [" --extra ", " --group ", " --extras ", " --with "];
    match options.iter().filter_map(|option| step.find(option)).min() {
        Some(end) => &step[..end],
        None => step,
    }
}

/// Returns whether a file is listed as an input of the setup for some project.
pub fn is_usual_input(name: &str) -> bool {
    let is_listed = |language: &Language| language.list_files().any(|file| file == name);
    LANGUAGES.iter().any(is_listed) || python::list_known_requirements().any(|file| file == name)
}

/// Finds each language in the root, and in the usual directories below it.
fn find_parts(root: &Project) -> Vec<Part> {
    let mut parts = Vec::new();

    for language in LANGUAGES {
        let top = Part::find(language, root.clone());
        let is_tested_by_root = top.as_ref().is_some_and(|top| top.find_check().is_some());
        parts.extend(top);
        if is_tested_by_root && (language.installs_nested)(root) {
            continue;
        }

        let below = PART_DIRS.iter().filter_map(|dir| Part::find(language, root.enter(dir)));
        for part in below.filter(|part| part.find_check().is_some()) {
            parts.push(Part {
                is_tested_by_root,
                ..part
            });
        }
    }
    parts
}

/// Starts with the project's own `make test` or `just test`, and adds the languages that it doesn't seem to test.
fn list_checks(parts: &[Part], makefile: &Makefile, has_test_target: bool) -> Vec<String> {
    let mut checks = Vec::new();
    if has_test_target {
        checks.push(write_target_command("test", parts, makefile));
    }
    for part in parts.iter().filter(|part| !part.is_tested_by_root) {
        if has_test_target && makefile.runs_tests_with(part.language.programs) {
            continue;
        }
        checks.extend(part.find_check().map(|check| part.in_directory(check)));
    }

    // This target often only runs linters, so it's the last resort.
    if checks.is_empty() && makefile.has_target("check") {
        checks.push(write_target_command("check", parts, makefile));
    }
    checks
}

/// Runs a target so that the programs it calls find what the setup has installed, as in `uv run make test`.
fn write_target_command(target: &str, parts: &[Part], makefile: &Makefile) -> String {
    let mut activated = String::new();
    for part in parts {
        if part.project.dir.is_empty() && makefile.mentions(part.language.programs) {
            activated.push_str(part.tool.activation);
        }
    }
    activated + &makefile.write_command(target)
}

/// Joins steps into one shell command for this platform. Returns `None` if there are no steps.
fn join(steps: Vec<String>) -> Option<String> {
    if steps.is_empty() {
        return None;
    }

    let command = steps.join(" && ");
    // On Windows, Python has another name, and a virtual environment has another layout.
    if USES_POWERSHELL {
        return Some(
            command
                .replace(".venv/bin/", ".venv/Scripts/")
                .replace("python3 ", "python "),
        );
    }
    Some(command)
}

impl Part {
    fn find(language: &'static Language, project: Project) -> Option<Self> {
        let is_present = |sign: &Sign| sign.is_present(&project, language);
        let tool = language.tools.iter().find(|tool| tool.signs.iter().any(is_present))?;
        Some(Self {
            language,
            tool,
            project,
            is_tested_by_root: false,
        })
    }

    /// Returns whether the setup command should install this part's dependencies.
    fn needs_setup(&self, makefile: &Makefile, own_check: Option<&str>) -> bool {
        if self.tool.setup.is_empty() {
            return false;
        }

        // Don't create a virtual environment that the project's own check wouldn't use. With a setup command, the check
        // would also lose the copy of the environment that it uses now.
        if let Some(check) = own_check
            && self.tool.setup.contains(PIP_ENVIRONMENT)
            && !check.contains(PIP_ENVIRONMENT)
            && !makefile.mentions(&[PIP_ENVIRONMENT])
        {
            return false;
        }

        // A manifest without tests or a lockfile may only be there for a linter, or for the documentation.
        let programs = self.language.programs;
        let is_called = makefile.mentions(programs) || own_check.is_some_and(|check| make::mentions(check, programs));
        self.find_check().is_some() || self.has_lockfile() || is_called
    }

    fn find_check(&self) -> Option<&'static str> {
        let (_, check) = self.tool.checks.iter().find(|(applies, _)| applies(&self.project))?;
        Some(check)
    }

    fn has_lockfile(&self) -> bool {
        let mut lockfiles = self.tool.signs.iter().filter(|sign| matches!(sign, Sign::Lockfile(_)));
        lockfiles.any(|sign| sign.is_present(&self.project, self.language))
    }

    fn write_setup(&self) -> String {
        self.in_directory(&format!(
            "{}{}",
            self.tool.setup,
            (self.tool.extend_setup)(&self.project)
        ))
    }

    /// Lists the files that the setup reads, or returns `None` if it may read sources too.
    fn list_inputs(&self) -> Option<Vec<String>> {
        if !self.project.dir.is_empty() {
            return None;
        }
        (self.tool.list_inputs)(&self.project, self.language)
    }

    fn in_directory(&self, command: &str) -> String {
        match self.project.dir {
            "" => command.to_owned(),
            // A coding agent is given permission for each step, which a subshell's parentheses would spoil.
            dir => format!("cd {dir} && {command} && cd .."),
        }
    }
}
