//! Recognizes commands that load the whole machine: builds and test runs.
//!
//! Commands that never finish, such as servers and watchers, don't count.

use agentcoord_system::programs;

use crate::programs::wrappers::is_wrapper;
use crate::syntax::word::{Word, split_assignment, unescape};
use crate::syntax::{Dialect, MAX_SCRIPT_DEPTH, Token};

struct BuildTool {
    names: &'static [&'static str],
    /// The subcommands that are heavy. If this is empty, every call is.
    heavy_subcommands: &'static [&'static str],
}

const BUILD_TOOLS: &[BuildTool] = &[
    BuildTool {
        names: &["cargo"],
        heavy_subcommands: &[
            "b", "bench", "build", "c", "check", "clippy", "doc", "install", "llvm-cov", "miri", "nextest", "t", "test",
        ],
    },
    BuildTool {
        names: &["npm", "pnpm", "yarn", "bun"],
        heavy_subcommands: &["build", "check", "ci", "lint", "t", "test", "typecheck", "verify"],
    },
    BuildTool {
        names: &["go"],
        heavy_subcommands: &["build", "install", "test", "vet"],
    },
    BuildTool {
        names: &["gradle", "gradlew"],
        heavy_subcommands: &["assemble", "build", "check", "test"],
    },
    BuildTool {
        names: &["mvn", "mvnw"],
        heavy_subcommands: &["compile", "install", "package", "test", "verify"],
    },
    BuildTool {
        names: &["dotnet", "swift", "mix", "sbt", "stack", "cabal", "zig"],
        heavy_subcommands: &["build", "compile", "publish", "test"],
    },
    BuildTool {
        names: &["bazel", "bazelisk"],
        heavy_subcommands: &["build", "test"],
    },
    BuildTool {
        names: &["docker", "podman"],
        heavy_subcommands: &["build"],
    },
    BuildTool {
        names: &["rake", "rails"],
        heavy_subcommands: &["spec", "test"],
    },
    BuildTool {
        names: &["cmake"],
        heavy_subcommands: &["--build"],
    },
    BuildTool {
        names: &[
            "make",
            "gmake",
            "ninja",
            "ctest",
            "pytest",
            "tox",
            "nox",
            "jest",
            "vitest",
            "rspec",
            "phpunit",
            "xcodebuild",
        ],
        heavy_subcommands: &[],
    },
];

/// Programs that run other tools, as in `npx jest`, `python -m pytest` or `poetry run pytest`.
const TOOL_RUNNERS: &[&str] = &[
    "bundle", "bunx", "mise", "npx", "pipenv", "poetry", "python", "python3", "uv", "uvx", "pnpm", "yarn", "npm",
];

/// Arguments that make a build tool finish immediately, or never.
const LIGHT_ARGUMENTS: &[&str] = &[
    "--help",
    "-h",
    "--version",
    "-V",
    "--list",
    "--dry-run",
    "-n",
    "--watch",
    "--watchAll",
    "-w",
    "watch",
];

/// Finds the first build or test run in a command line, and returns the words that identify its process, such as
/// `cargo test`.
///
/// A command that starts with one of `custom_commands` counts as heavy too.
pub fn find_heavy_command(command: &str, dialect: Dialect, custom_commands: &[String]) -> Option<String> {
    find_in_script(command, dialect, custom_commands, 0)
}

fn find_in_script(script: &str, dialect: Dialect, custom_commands: &[String], depth: usize) -> Option<String> {
    dialect.tokenize(script).iter().find_map(|token| match token {
        Token::Command(command) => find_in_command(&command.words, custom_commands, depth),
        _ => None,
    })
}

fn find_in_command(words: &[Word], custom_commands: &[String], depth: usize) -> Option<String> {
    let start = words.iter().position(|word| split_assignment(word).is_none())?;
    let words = &words[start..];
    let texts: Vec<String> = words.iter().map(|word| unescape(word)).collect();

    if let Some(custom) = match_custom_command(&texts.join(" "), custom_commands) {
        return Some(custom.to_owned());
    }

    // A wrapper has its own options and values, so any later word could be the program.
    let first = programs::name(texts.first()?);
    let runs_another_program = is_wrapper(&first) || TOOL_RUNNERS.contains(&first.as_str());
    let candidates = if runs_another_program { words.len() } else { 1 };

    (0..candidates).find_map(|index| {
        let program = programs::name(&texts[index]);

        match Dialect::for_shell(&program) {
            Some(dialect) if depth < MAX_SCRIPT_DEPTH => {
                let script = dialect.find_inline_script(&words[index + 1..])?;
                find_in_script(&script, dialect, custom_commands, depth + 1)
            }
            Some(_) => None,
            None => match_build_tool(&program, &texts[index + 1..]),
        }
    })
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

/// Returns the program and its subcommand if the call is a heavy one.
fn match_build_tool(program: &str, arguments: &[String]) -> Option<String> {
    let tool = BUILD_TOOLS.iter().find(|tool| tool.names.contains(&program))?;

    // Arguments after `--` go to the program being built. `cargo test -- --list` still has to build it.
    let mut own_arguments = arguments.iter().take_while(|word| *word != "--");
    if own_arguments.any(|word| LIGHT_ARGUMENTS.contains(&word.as_str())) {
        return None;
    }
    if tool.heavy_subcommands.is_empty() {
        return Some(program.to_owned());
    }

    // Look past the extra words in `cargo +nightly test` and `npm run test`.
    let subcommand = arguments
        .iter()
        .map(String::as_str)
        .filter(|word| !word.starts_with('+') && !matches!(*word, "run" | "exec"))
        .find(|word| !word.starts_with('-') || tool.heavy_subcommands.contains(word))?;

    // The name may have several parts, as in `npm run test:unit` and `gradle :app:test`.
    let is_heavy = subcommand.split(':').any(|part| tool.heavy_subcommands.contains(&part));
    if is_heavy && !subcommand.contains("watch") {
        Some(format!("{program} {subcommand}"))
    } else {
        None
    }
}
