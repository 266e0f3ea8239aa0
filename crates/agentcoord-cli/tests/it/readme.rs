//! Tests of the README and the guides: the Rust block is an example that runs, and console blocks show the real output.
//!
//! The console blocks of a page run in order in one scratch repository, once on SQLite and once on Redis.
//! IDs, tokens and ages differ between runs, so they're masked. A `...` line matches any number of lines.
//! With `AGENTCOORD_UPDATE_DOCS=1`, the tests rewrite outdated output instead of failing.

use std::path::{Path, PathBuf};
use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;

fn repo_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .unwrap()
        .to_owned()
}

/// The guides whose console blocks run on both backends.
const PAGES: [&str; 9] = [
    "docs/guides/coding-agents.md",
    "docs/guides/locks.md",
    "docs/guides/tasks.md",
    "docs/guides/workers.md",
    "docs/guides/board.md",
    "docs/guides/approvals.md",
    "docs/guides/supervising.md",
    "docs/guides/history.md",
    "docs/guides/audit.md",
];

const README: &str = "README.md";
const TUTORIAL: &str = "docs/getting-started/tutorial.md";
/// The address of the server that `docker compose` starts. The tests put their own server in its place.
const COMPOSE_URL: &str = "redis://127.0.0.1:6379";

/// The guide to using multiple machines. Its console blocks need a server.
const MULTIPLE_MACHINES_GUIDE: &str = "docs/guides/multiple-machines.md";
const REDIS_GUIDE: &str = "docs/guides/redis.md";

/// Reads a file, given its path from the repository root.
fn read_file(path: &str) -> String {
    std::fs::read_to_string(repo_root().join(path)).unwrap()
}

/// Returns a page's fenced code blocks in the given language.
pub(crate) fn code_blocks(page: &str, language: &str) -> Vec<String> {
    let text = read_file(page);
    let mut blocks = Vec::new();
    let mut lines = text.lines();

    while let Some(line) = lines.next() {
        if let Some(fence) = line.strip_prefix("```").filter(|line| !line.is_empty()) {
            let body: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
            if fence == language {
                blocks.push(body.join("\n"));
            }
        }
    }
    blocks
}

/// A command in a console block, and the output that the page shows for it.
struct Step {
    command: String,
    expected: String,
}

fn parse_steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();

    for block in code_blocks(page, "console") {
        for line in block.lines() {
            match (line.strip_prefix("$ "), steps.last_mut()) {
                (Some(command), _) => steps.push(Step {
                    command: command.to_owned(),
                    expected: String::new(),
                }),
                (None, Some(step)) if step.command.ends_with('\\') => {
                    step.command.pop();
                    step.command.push_str(line.trim_start());
                }
                (None, Some(step)) => step.expected.push_str(&format!("{line}\n")),
                (None, None) => panic!("a console block must begin with a command: {line}"),
            }
        }
    }

    steps
}

/// Printed after each command's output, followed by its exit code.
const EXIT_MARKER: &str = "--- exit ---";

/// Runs all commands in one shell, and returns the output of each.
fn run_steps(page: &str, steps: &[Step], variables: &[(&str, &str)]) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let repo = dir.path().join("shop");
    let git = Command::new("git")
        .args(["init", "--quiet"])
        .arg(&repo)
        .status()
        .unwrap();
    assert!(git.success());

    let shell_command = |step: &Step| match step.command.as_str() {
        // This command asks for confirmation, so it needs a terminal.
        "agentcoord trust" => "echo y | script -qec 'agentcoord trust' /dev/null | tr -d '\\r'".to_owned(),
        command => command.replace(COMPOSE_URL, "$TEST_SERVER"),
    };
    let script: String = steps
        .iter()
        .map(|step| {
            format!(
                "{{ {}\n}} 2>&1; code=$?; echo; echo '{EXIT_MARKER}'$code\n",
                shell_command(step)
            )
        })
        .collect();

    let bin_dir = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
    let path = format!("{}:{}", bin_dir.display(), std::env::var("PATH").unwrap());
    let output = Command::new("sh")
        .arg("-c")
        .arg(script)
        .current_dir(if page == TUTORIAL { dir.path() } else { &repo })
        .env_clear()
        .env("PATH", path)
        .env("HOME", dir.path())
        .env("TMPDIR", dir.path())
        .env("USER", "ada")
        .env("LOGNAME", "ada")
        .env("COLUMNS", "100")
        .envs(variables.iter().copied())
        .output()
        .unwrap();

    split_outputs(&String::from_utf8(output.stdout).unwrap())
}

/// Splits the shell's output at the exit markers. A command that failed gets an `[exit N]` line.
fn split_outputs(stdout: &str) -> Vec<String> {
    let mut outputs = Vec::new();
    let mut current = String::new();

    for line in stdout.lines() {
        match line.strip_prefix(EXIT_MARKER) {
            Some(code) => {
                let mut output = current.trim_end().to_owned();
                if !output.is_empty() {
                    output.push('\n');
                }
                if code != "0" {
                    output.push_str(&format!("[exit {code}]\n"));
                }

                outputs.push(output);
                current.clear();
            }
            // `land` only shows its progress if it takes a while.
            None if line.contains(" in the merge queue for ") => {}
            None => current.push_str(&format!("{line}\n")),
        }
    }
    outputs
}

/// Masks the parts of a line that differ between runs or backends.
fn normalize_line(line: &str) -> String {
    if line.starts_with("backend ") {
        return "backend <backend>".to_owned();
    }

    let mut normalized = String::new();
    let mut word = String::new();
    for c in line.replace("just now", "0s ago").chars().chain([' ']) {
        if c.is_ascii_alphanumeric() {
            word.push(c);
        } else {
            normalized.push_str(mask_word(&word));
            normalized.push(c);
            word.clear();
        }
    }

    // Columns are as wide as their widest cell, which may be an age.
    normalized.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn mask_word(word: &str) -> &str {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());

    if matches!(word.len(), 7 | 8 | 64) && word.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        "<id>"
    } else if word.len() >= 12 && is_number(word) {
        "<token>"
    } else if word.strip_suffix('s').is_some_and(is_number) {
        "<age>"
    } else {
        word
    }
}

fn output_matches(expected: &str, actual: &str) -> bool {
    let normalize = |text: &str| -> Vec<String> { text.trim_end().lines().map(normalize_line).collect() };
    lines_match(&normalize(expected), &normalize(actual))
}

fn lines_match(expected: &[String], actual: &[String]) -> bool {
    match expected.split_first() {
        None => actual.is_empty(),
        Some((first, rest)) if first == "..." => (0..=actual.len()).any(|skip| lines_match(rest, &actual[skip..])),
        Some((first, rest)) => actual.first() == Some(first) && lines_match(rest, &actual[1..]),
    }
}

/// Replaces the output that's out of date. Output that's abridged with `...` has to be updated by hand.
fn update_page(page: &str, steps: &[Step], outputs: &[String]) {
    let old = read_file(page);
    let mut new = String::new();
    let mut rest = old.as_str();

    for (step, output) in steps.iter().zip(outputs) {
        // Skip to the end of the command, which may continue over several lines.
        let first_word = step.command.split(' ').next().unwrap();
        let mut end = rest.find(&format!("\n$ {first_word}")).unwrap() + 1;
        loop {
            end += rest[end..].find('\n').unwrap();
            if !rest[..end].ends_with('\\') {
                break;
            }
            end += 1;
        }
        new.push_str(&rest[..end]);
        rest = &rest[end..];

        if !output_matches(&step.expected, output) {
            if step.expected.lines().any(|line| line == "...") {
                continue;
            }
            new.push('\n');
            new.push_str(output);
            new.pop();
            rest = &rest[step.expected.len()..];
        }
    }

    new.push_str(rest);
    std::fs::write(repo_root().join(page), new).unwrap();
}

/// Runs the console blocks of a page, and compares their output with the page.
fn check_page(page: &str, variables: &[(&str, &str)]) {
    let steps = parse_steps(page);
    assert!(
        steps.len() > 3,
        "{page}: expected more than 3 commands in console blocks, found {}",
        steps.len()
    );

    let outputs = run_steps(page, &steps, variables);
    assert_eq!(outputs.len(), steps.len());
    if std::env::var_os("AGENTCOORD_UPDATE_DOCS").is_some() {
        return update_page(page, &steps, &outputs);
    }

    for (step, output) in steps.iter().zip(&outputs) {
        assert!(
            output_matches(&step.expected, output),
            "$ {}\n--- {page} says\n{}\n--- actual output\n{output}",
            step.command,
            step.expected
        );
    }
}

#[test]
fn console_blocks_match_the_output_on_sqlite() {
    for page in PAGES {
        check_page(page, &[("AGENTCOORD_BACKEND", "files")]);
    }
}

#[test]
fn console_blocks_match_the_output_on_redis() {
    let server = RedisServer::start();
    for page in PAGES.into_iter().chain([MULTIPLE_MACHINES_GUIDE]) {
        check_page(page, &[("AGENTCOORD_REDIS_URL", &server.url())]);
    }
}

#[test]
fn readme_works_for_a_new_user() {
    let server = RedisServer::start();
    check_page(README, &[("TEST_SERVER", &server.url())]);
}

#[test]
fn tutorial_works_for_a_new_user() {
    check_page(TUTORIAL, &[]);
}

#[test]
fn rust_block_is_the_quick_start_example() {
    let example = read_file("examples/quick_start.rs");
    let (_, code) = example.split_once("\n\n").unwrap();
    let (code, _tests) = code.split_once("#[cfg(test)]").unwrap();
    assert_eq!(code_blocks("README.md", "rust"), [code.trim_end()]);
}

#[test]
fn python_block_is_the_quick_start_example() {
    // The Python package's tests run the example.
    assert_eq!(
        code_blocks("README.md", "python"),
        [read_file("examples/quick_start.py").trim_end()]
    );
}

#[test]
fn shell_blocks_are_known() {
    // Running these here would start cargo from a test. The demo has its own tests, `.ci/run` runs the test command,
    // and the `packages` stage installs from source. The tutorial and the guides run the `agentcoord` commands.
    let install = "cargo install --locked --path crates/agentcoord-cli";
    let script = code_blocks(README, "sh").join("\n");
    let commands: Vec<_> = script
        .lines()
        .map(|line| line.split('#').next().unwrap().trim())
        .collect();
    assert_eq!(
        commands,
        [
            "cargo demo",
            "cargo xtask test",
            install,
            "agentcoord team PLAN.md --with claude-code:2 --with codex",
            "agentcoord status",
            "agentcoord locks",
            "agentcoord tasks",
            "agentcoord board",
            "agentcoord hung",
            "agentcoord approve ID",
            "docker compose up -d --wait",
        ]
    );
    assert_eq!(code_blocks(TUTORIAL, "sh"), [install]);

    // `cargo xtask tidy` checks the compose file.
    assert_eq!(code_blocks(REDIS_GUIDE, "sh"), ["docker compose up -d --wait"]);
    for page in PAGES {
        assert!(
            code_blocks(page, "sh").is_empty(),
            "{page}: use a console block, which is tested"
        );
    }
}

#[test]
fn toml_block_points_to_an_existing_crate() {
    let blocks = code_blocks("README.md", "toml");
    assert_eq!(blocks.len(), 1);
    let manifest: toml::Table = blocks[0].parse().unwrap();
    let path = manifest["dependencies"]["agentcoord"]["path"].as_str().unwrap();
    let relative_path = path.strip_prefix("../agentcoord/").unwrap();
    assert!(repo_root().join(relative_path).join("Cargo.toml").is_file(), "{path}");
}

#[test]
fn redis_acl_from_the_guide_allows_every_command() {
    let guide = read_file(REDIS_GUIDE);
    let rules = guide
        .split('`')
        .find(|code| code.starts_with("~ac:"))
        .expect("the permissions");

    let server = RedisServer::start();
    let set_user: Vec<&str> = ["ACL", "SETUSER", "ann", "on", ">secret"]
        .into_iter()
        .chain(rules.split(' '))
        .collect();
    assert_eq!(server.command(&set_user).trim(), "+OK");

    let url = server.url().replace("redis://", "redis://ann:secret@");
    for page in PAGES.into_iter().chain([MULTIPLE_MACHINES_GUIDE]) {
        check_page(page, &[("AGENTCOORD_REDIS_URL", &url)]);
    }
}

#[test]
fn every_documented_tampering_has_a_test() {
    let tests = read_file("crates/agentcoord/tests/it/tampering.rs");
    let guide = read_file("docs/internals/security-tests.md");
    let (_, table) = guide.split_once("| `audit verify` says | Test |").unwrap();

    let rows: Vec<&str> = table
        .lines()
        .skip(2)
        .map(str::trim)
        .take_while(|line| line.starts_with('|'))
        .collect();
    assert!(rows.len() > 5, "{rows:?}");

    for row in rows {
        let test_names: Vec<&str> = row.split('`').skip(1).step_by(2).collect();
        assert!(!test_names.is_empty(), "{row}");
        for name in test_names {
            assert!(tests.contains(&format!("async fn {name}(")), "{name}");
        }
    }
}
