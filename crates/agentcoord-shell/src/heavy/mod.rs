//! Recognizes commands that load the whole machine: builds and test runs.
//!
//! Servers and watch modes don't count. Names can't reveal all of those, so the build queue also watches what a command
//! really does.

mod task_names;
mod tools;

use self::task_names::{TaskKind, classify_task};
use self::tools::{BUILD_TOOLS, BuildTool, LIGHT_OPTIONS, Tasks};
use crate::programs::options::{Arguments, Syntax};
use crate::programs::shells::{ScriptSource, find_script};
use crate::programs::wrappers::{Call, list_calls};
use crate::syntax::word::{UNKNOWN, Word, split_assignment, unescape};
use crate::syntax::{Dialect, MAX_SCRIPT_DEPTH, Node};

/// Finds the first build or test run in a command line, and returns the words that identify its process, such as
/// `cargo test`.
///
/// A command that starts with one of `custom_commands` counts as heavy too.
pub fn find_heavy_command(command: &str, dialect: Dialect, custom_commands: &[String]) -> Option<String> {
    let search = Search {
        custom_commands,
        depth: 0,
    };
    search.in_nodes(&dialect.parse(command).nodes)
}

#[derive(Clone, Copy)]
struct Search<'a> {
    custom_commands: &'a [String],
    /// How many levels of `sh -c` surround the script.
    depth: usize,
}

impl Search<'_> {
    fn in_nodes(self, nodes: &[Node]) -> Option<String> {
        nodes.iter().find_map(|node| match node {
            Node::Command(command) => self.in_command(&command.words),
            Node::Subshell(body) | Node::Branch(body) | Node::While(body) | Node::For { body, .. } => {
                self.in_nodes(body)
            }
            Node::Function(function) => self.in_nodes(&function.body),
            Node::Array { .. } | Node::Background | Node::Resume => None,
        })
    }

    fn in_command(self, words: &[Word]) -> Option<String> {
        let words = words.iter().skip_while(|word| split_assignment(word).is_some());
        let words: Vec<String> = words.map(|word| unescape(word)).collect();
        if let Some(custom) = match_custom_command(&words.join(" "), self.custom_commands) {
            return Some(custom.to_owned());
        }

        let calls: Vec<Call> = list_calls(&words).collect();
        // `watch` repeats its command forever.
        if calls.iter().any(|call| call.program == "watch") {
            return None;
        }

        let call = calls.last()?;
        let Some(dialect) = Dialect::for_shell(&call.program) else {
            return match_build_tool(find_launched_tool(call).as_ref().unwrap_or(call));
        };

        match find_script(dialect, &call.arguments) {
            ScriptSource::Inline(script) if self.depth < MAX_SCRIPT_DEPTH => {
                let depth = self.depth + 1;
                Self { depth, ..self }.in_nodes(&dialect.parse(&script).nodes)
            }
            // This may be a wrapper script, as in `sh gradlew test`.
            ScriptSource::File => match_build_tool(&Call::from_words(&call.arguments)?),
            _ => None,
        }
    }
}

/// Returns the custom command whose words `command` starts with.
fn match_custom_command<'a>(command: &str, custom_commands: &'a [String]) -> Option<&'a str> {
    custom_commands
        .iter()
        .map(String::as_str)
        .filter(|custom| !custom.trim().is_empty())
        .find(|custom| {
            command
                .strip_prefix(custom)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
        })
}

/// Returns the project's own tool in `python manage.py test` or `cargo xtask test`.
fn find_launched_tool(call: &Call) -> Option<Call> {
    let operands = Arguments::parse(&call.arguments, &Syntax::new("+W:X:", "")).operands;
    let is_launcher = match call.program.as_str() {
        "cargo" => operands.first() == Some(&"xtask"),
        program => program == "py" || program.starts_with("python"),
    };
    if is_launcher { Call::from_words(&operands) } else { None }
}

/// Removes the version that a package runner accepts, as in `npx jest@29`.
fn strip_version(program: &str) -> &str {
    program.split_once('@').map_or(program, |(name, _version)| name)
}

fn find_tool(program: &str) -> Option<&'static BuildTool> {
    let name = strip_version(program);
    BUILD_TOOLS.iter().find(|tool| tool.names.contains(&name))
}

/// Returns the program and its task if the call is a heavy one. A tool that's heavy by default is named without a task.
fn match_build_tool(call: &Call) -> Option<String> {
    let tool = find_tool(&call.program)?;
    let program = strip_version(&call.program);

    let arguments = Arguments::parse(&call.arguments, &tool.syntax);
    if is_light_by_option(tool, &call.arguments, &arguments) {
        return None;
    }

    // What follows `--` goes to another program. `cargo test -- --list` still has to build it.
    let own_operands = &arguments.operands[..arguments.operands_before_dashes.unwrap_or(arguments.operands.len())];
    // A toolchain such as `+nightly` isn't a task, and neither is a variable such as `CC=clang`.
    let mut operands = own_operands
        .iter()
        .copied()
        .filter(|word| !word.starts_with('+') && !word.contains('='));

    let task = match tool.tasks {
        Tasks::Always { except } => {
            let is_light = operands.next().is_some_and(|first| except.contains(&first));
            return (!is_light).then(|| program.to_owned());
        }
        Tasks::Option(option) => call.arguments.iter().find(|word| *word == option)?,
        Tasks::Subcommand { prefixes, heavy } => operands
            .find(|word| !prefixes.contains(word))
            .filter(|word| heavy.contains(word))?,
        Tasks::Targets => return are_targets_heavy(operands).then(|| program.to_owned()),
        Tasks::Recipes => find_heavy_recipe(operands)?,
        Tasks::Named { options, max_operands } => {
            let selected = arguments.values(options).flat_map(|list| list.split(','));
            find_heavy_named_task(program, operands, max_operands, selected)?
        }
        Tasks::Script => {
            let script = find_script_name(operands)?;
            if runs_installed_tool(program, script, own_operands) {
                let start = call.arguments.iter().position(|word| word == script)?;
                return match_build_tool(&Call::from_words(&call.arguments[start..])?);
            }
            // As a subcommand, `install` only downloads packages.
            if script == "install" || classify_task(script) != TaskKind::Heavy {
                return None;
            }
            script
        }
    };

    // The process is recognized by these words, so they have to be literal.
    if task.contains(['$', UNKNOWN]) {
        return Some(program.to_owned());
    }
    Some(format!("{program} {task}"))
}

/// Returns whether `make` with these targets is heavy. It is, unless their names say otherwise.
fn are_targets_heavy<'a>(targets: impl Iterator<Item = &'a str>) -> bool {
    let kinds: Vec<TaskKind> = targets.map(classify_task).collect();

    // Targets run in order, so `make build server` does build, and in `make up test`, `up` has to finish.
    match kinds.last() {
        // The default target usually builds everything.
        None => true,
        Some(TaskKind::Endless) => kinds.contains(&TaskKind::Heavy),
        Some(_) => kinds.iter().any(|kind| *kind != TaskKind::Quick),
    }
}

/// Returns the first heavy recipe, as in `just fmt test` or `mise run test`. Those after a server never get to run.
fn find_heavy_recipe<'a>(operands: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    operands
        .skip_while(|word| *word == "run")
        .take_while(|word| classify_task(word) != TaskKind::Endless)
        .find(|word| classify_task(word) == TaskKind::Heavy)
}

/// Returns the first heavy task among the operands and those `selected` by options, unless any of them never ends.
fn find_heavy_named_task<'a>(
    program: &str,
    operands: impl Iterator<Item = &'a str>,
    max_operands: usize,
    selected: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    // In `turbo run build`, `run` isn't a task.
    let mut operands = operands.peekable();
    let verb = operands.next_if(|first| matches!(*first, "run" | "run-many"));

    // In `nx run test-app:dev`, the task follows the name of its project.
    let starts_with_project = program == "nx" && verb == Some("run");
    let classify = |task: &str| match task.split_once(':') {
        Some((_project, target)) if starts_with_project => classify_task(target),
        _ => classify_task(task),
    };

    let tasks: Vec<&str> = operands.take(max_operands).chain(selected).collect();
    if tasks.iter().any(|task| classify(task) == TaskKind::Endless) {
        return None;
    }
    tasks.into_iter().find(|task| classify(task) == TaskKind::Heavy)
}

/// Returns whether a package manager's `script` is really a build tool, as in `yarn jest`.
fn runs_installed_tool(package_manager: &str, script: &str, operands: &[&str]) -> bool {
    // npm only runs scripts, but one that's named after a tool, as in `npm run jest`, most likely runs it.
    if package_manager == "npm" && operands.first() != Some(&"run") {
        return false;
    }
    find_tool(script).is_some_and(|tool| !matches!(tool.tasks, Tasks::Script))
}

/// Returns whether an option makes the tool finish immediately, or never.
fn is_light_by_option(tool: &BuildTool, words: &[String], arguments: &Arguments<'_>) -> bool {
    // Options after `--` only count for a package manager, which passes them on, as in `npm test -- --watch`.
    let passes_options_on = matches!(tool.tasks, Tasks::Script);
    if passes_options_on && opens_ui(words) {
        return true;
    }
    let mut words = words.iter().take_while(|word| passes_options_on || *word != "--");

    let is_light = |word: &String| {
        let option = word.strip_suffix("=true").unwrap_or(word);
        LIGHT_OPTIONS.contains(&option) || tool.light_words.contains(&option)
    };
    words.any(is_light) || arguments.has(tool.light_flags)
}

/// Returns whether `--ui` opens a test runner's window. For Mocha and turbo, it takes a value and means something else.
fn opens_ui(words: &[String]) -> bool {
    let Some(index) = words.iter().position(|word| word == "--ui") else {
        return false;
    };

    let value = words.get(index + 1).map(String::as_str);
    !matches!(value, Some("bdd" | "exports" | "qunit" | "stream" | "tdd" | "tui"))
}

/// Looks past the extra words in `npm run test` and `yarn workspace web test`.
fn find_script_name<'a>(mut operands: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    loop {
        match operands.next()? {
            "workspace" => {
                operands.next();
            }
            "run" | "run-script" | "workspaces" | "foreach" | "recursive" | "task" => {}
            script => return Some(script),
        }
    }
}
