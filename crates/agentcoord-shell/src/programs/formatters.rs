//! Formatters and linters, which rewrite the files that they're given.

use std::path::PathBuf;

use super::options::{Arguments, Syntax};
use crate::expansion::Scope;

/// The options with which formatters name a file that they only read.
const SYNTAX: Syntax = Syntax::new(
    "",
    "config= config-path= ignore-path= settings-path= stdin-filename= stdin-filepath=",
);

/// A group of programs that rewrite the operands that are files. The files that they find on their own, such as those in
/// a directory, aren't predicted.
struct Formatter {
    names: &'static [&'static str],
    /// They only write if one of these options or subcommands is given. If this is empty, they write by default.
    enabled_by: &'static str,
    /// They don't write if one of these options is given.
    disabled_by: &'static str,
}

const FORMATTERS: &[Formatter] = &[
    Formatter {
        names: &["rustfmt", "black", "isort", "stylua", "swiftformat"],
        enabled_by: "",
        disabled_by: "--check --check-only --diff -c",
    },
    Formatter {
        names: &["gofmt", "goimports", "gofumpt", "shfmt"],
        enabled_by: "-w",
        disabled_by: "",
    },
    Formatter {
        names: &["prettier"],
        enabled_by: "-w --write",
        disabled_by: "",
    },
    Formatter {
        names: &["eslint", "stylelint", "oxlint", "rubocop"],
        enabled_by: "--fix -a -A",
        disabled_by: "--fix-dry-run",
    },
    Formatter {
        names: &["biome"],
        enabled_by: "--write --fix --apply",
        disabled_by: "",
    },
    Formatter {
        names: &["ruff"],
        enabled_by: "--fix format",
        disabled_by: "--check --diff",
    },
    Formatter {
        names: &["clang-format", "autopep8", "yapf"],
        enabled_by: "-i --in-place",
        disabled_by: "",
    },
    Formatter {
        names: &["dart", "terraform", "taplo"],
        enabled_by: "fmt format",
        disabled_by: "-check --check",
    },
];

pub(super) fn is_formatter(program: &str) -> bool {
    FORMATTERS.iter().any(|formatter| formatter.names.contains(&program))
}

/// Lists the files that a call rewrites. The list is empty if the program isn't a formatter.
pub(super) fn formatted_files(program: &str, words: &[String], scope: &Scope<'_>) -> Vec<PathBuf> {
    let Some((formatter, words)) = find_formatter(program, words) else {
        return Vec::new();
    };

    // An option such as `-style=file` isn't a cluster of letters.
    let is_long_with_one_dash = |word: &&String| word.starts_with('-') && !word.starts_with("--") && word.contains('=');
    let plain_words: Vec<&String> = words.iter().filter(|word| !is_long_with_one_dash(word)).collect();
    let arguments = Arguments::parse(&plain_words, &SYNTAX);

    // Subcommands, and long options with a single dash, only match as whole words.
    let is_given =
        |names: &str| arguments.has(names) || names.split(' ').any(|name| words.iter().any(|word| word == name));

    let is_enabled = formatter.enabled_by.is_empty() || is_given(formatter.enabled_by);
    let is_disabled = !formatter.disabled_by.is_empty() && is_given(formatter.disabled_by);
    if !is_enabled || is_disabled {
        return Vec::new();
    }

    let paths = arguments.operands.iter().filter_map(|name| scope.resolve_target(name));
    paths.filter(|path| path.is_file()).collect()
}

/// Returns the formatter that a call runs, and its arguments.
fn find_formatter<'a>(program: &'a str, words: &'a [String]) -> Option<(&'static Formatter, &'a [String])> {
    let (program, words) = match program {
        // These package managers run an installed tool like a script, with or without `run`.
        "npm" | "pnpm" | "yarn" | "bun" => {
            let index = words.iter().position(|word| !word.starts_with('-') && word != "run")?;
            (words[index].as_str(), &words[index + 1..])
        }
        _ => (program, words),
    };

    // A package runner accepts a version, as in `npx prettier@3`.
    let name = program.split('@').next()?;
    let formatter = FORMATTERS.iter().find(|formatter| formatter.names.contains(&name))?;
    Some((formatter, words))
}
