//! Tests of the README and the guides: the Rust block is an example that runs, and console blocks show the real output.
//!
//! The console blocks of a page run in order in one scratch repository, for most guides on both SQLite and Redis.
//! Any other shell block in a guide needs `<!-- not run: REASON -->` on the line before it.
//! IDs, tokens and ages differ between runs, so they're masked. A `...` line matches any number of lines.
//! With `AGENTCOORD_UPDATE_DOCS=1`, the tests rewrite outdated output instead of failing.

use std::path::Path;
use std::process::Command;

use agentcoord_testkit::TEST_TIMEOUT;
use agentcoord_testkit::redis_server::RedisServer;

use crate::support::manual::{code_blocks, read_file, repo_root};

const README: &str = "README.md";

const TUTORIAL: &str = "docs/getting-started/tutorial.md";

const REDIS_GUIDE: &str = "docs/guides/redis.md";

/// The guide to sharing a checkout. It needs a project with commits, but it's quick enough to run on both backends.
const LOCKS_GUIDE: &str = "docs/guides/locks.md";

const CHECKS_GUIDE: &str = "docs/guides/checks.md";

const LANDING_GUIDE: &str = "docs/guides/landing.md";

const TEAM_GUIDE: &str = "docs/guides/team.md";

/// The guides that run a project's check. They're slower, so each has its own test, which only uses SQLite.
const PROJECT_GUIDES: [&str; 3] = [CHECKS_GUIDE, LANDING_GUIDE, TEAM_GUIDE];

/// Sets up what those guides assume that the reader has: a git identity, a commit on main and a check.
const PROJECT_SETUP: &str = r#"
git symbolic-ref HEAD refs/heads/main
git config user.name Ada
git config user.email ada@example.invalid
echo true > test.sh
git add test.sh
git commit --quiet --message Start
mkdir -p ~/.config/agentcoord
echo 'check = "sh test.sh"' > ~/.config/agentcoord/config.toml
"#;

const ON_SQLITE: &[(&str, &str)] = &[("AGENTCOORD_BACKEND", "sqlite")];

/// Lists every guide, by its path from the repository root.
fn list_guides() -> Vec<String> {
    let mut guides: Vec<String> = std::fs::read_dir(repo_root().join("docs/guides"))
        .unwrap()
        .map(|entry| format!("docs/guides/{}", entry.unwrap().file_name().to_str().unwrap()))
        .filter(|path| path.ends_with(".md"))
        .collect();
    assert!(!guides.is_empty());

    guides.sort();
    guides
}

/// Lists the guides whose console blocks are quick enough to run on both backends.
fn list_quick_guides() -> Vec<String> {
    list_guides()
        .into_iter()
        .filter(|page| !PROJECT_GUIDES.contains(&page.as_str()))
        .filter(|page| !code_blocks(page, "console").is_empty())
        .collect()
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
        command => command.to_owned(),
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
    let setup = if page == LOCKS_GUIDE || PROJECT_GUIDES.contains(&page) {
        PROJECT_SETUP
    } else {
        ""
    };

    let bin_dir = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
    let path = format!("{}:{}", bin_dir.display(), std::env::var("PATH").unwrap());
    let output = Command::new("sh")
        .arg("-c")
        .arg(format!("{setup}{script}"))
        .current_dir(if page == TUTORIAL { dir.path() } else { &repo })
        .env_clear()
        .env("PATH", path)
        .env("HOME", dir.path())
        .env("TMPDIR", dir.path())
        .env("USER", "ada")
        .env("LOGNAME", "ada")
        .env("COLUMNS", "100")
        // A busy machine mustn't look like a Redis outage.
        .env("AGENTCOORD_DETECTION", format!("{}s", TEST_TIMEOUT.as_secs()))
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
    assert!(!steps.is_empty(), "{page} has no console blocks");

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
    for page in list_quick_guides() {
        check_page(&page, ON_SQLITE);
    }
}

#[test]
fn console_blocks_match_the_output_on_redis() {
    let server = RedisServer::start();
    for page in list_quick_guides() {
        check_page(&page, &[("AGENTCOORD_REDIS_URL", &server.url())]);
    }
}

#[test]
fn checks_guide_works_in_a_project() {
    check_page(CHECKS_GUIDE, ON_SQLITE);
}

#[test]
fn landing_guide_works_in_a_project() {
    check_page(LANDING_GUIDE, ON_SQLITE);
}

#[test]
fn team_guide_works_in_a_project() {
    check_page(TEAM_GUIDE, ON_SQLITE);
}

#[test]
fn readme_works_for_a_new_user() {
    check_page(README, &[]);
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
fn rust_tutorial_is_the_tutorial_example() {
    // The Python package's tests follow the page with this example.
    let example = read_file("examples/tutorial.rs");
    let (_, code) = example.split_once("\n\n").unwrap();
    let blocks = code_blocks("docs/getting-started/rust-tutorial.md", "rust");
    assert_eq!(blocks.join("\n\n"), code.trim_end());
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
            "pip install .",
            install,
            "cargo demo",
            "cargo xtask test",
            "agentcoord team PLAN.md --with claude-code:2 --with codex --allow-commands",
            "agentcoord status",
            "agentcoord locks",
            "agentcoord tasks",
            "agentcoord board",
            "agentcoord hung",
            "agentcoord approve ID",
            "agentcoord audit",
        ]
    );
    assert_eq!(code_blocks(TUTORIAL, "sh"), [install]);
}

/// Returns the line numbers of the shell blocks that don't run, and don't say why.
fn find_unmarked_shell_blocks(text: &str) -> Vec<usize> {
    // Any other language counts as a shell, so a new one can't slip through.
    const OTHER_LANGUAGES: [&str; 9] = [
        "js",
        "json",
        "markdown",
        "python",
        "rust",
        "rust,no_run",
        "text",
        "toml",
        "yaml",
    ];

    let lines: Vec<&str> = text.lines().collect();
    let mut unmarked = Vec::new();
    let mut in_block = false;

    for (index, line) in lines.iter().enumerate() {
        let Some(language) = line.trim_start().strip_prefix("```") else {
            continue;
        };
        in_block = !in_block;
        // An indented console block isn't exempt, because `code_blocks` doesn't see it.
        if !in_block || *line == "```console" {
            continue;
        }

        let has_prompt = lines
            .get(index + 1)
            .is_some_and(|next| next.trim_start().starts_with("$ "));
        let is_shell = has_prompt || !OTHER_LANGUAGES.contains(&language);
        let is_marked = index > 0 && is_not_run_comment(lines[index - 1]);
        if is_shell && !is_marked {
            unmarked.push(index + 1);
        }
    }
    unmarked
}

fn is_not_run_comment(line: &str) -> bool {
    line.trim()
        .strip_prefix("<!-- not run:")
        .and_then(|rest| rest.strip_suffix("-->"))
        .is_some_and(|reason| !reason.trim().is_empty())
}

#[test]
fn shell_blocks_in_guides_run_or_say_why_not() {
    for page in list_guides() {
        let lines = find_unmarked_shell_blocks(&read_file(&page));
        assert!(
            lines.is_empty(),
            "{page}, lines {lines:?}: use an unindented console block, or put `<!-- not run: REASON -->` before it"
        );
    }
}

#[test]
fn unmarked_shell_blocks_are_found() {
    for accepted in [
        "```console\n$ ls\n```",
        "```toml\na = 1\n```",
        "<!-- not run: needs Docker -->\n```sh\ndocker ps\n```",
    ] {
        assert!(find_unmarked_shell_blocks(accepted).is_empty(), "{accepted}");
    }

    for refused in [
        "\n```sh\nls\n```",
        "\n```powershell\ndir\n```",
        "\n```text\n$ ls\n```",
        "1. Run:\n   ```console\n   $ ls\n   ```",
        "<!-- not run: -->\n```sh\nls\n```",
    ] {
        assert_eq!(find_unmarked_shell_blocks(refused), [2], "{refused}");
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
    for page in list_quick_guides() {
        check_page(&page, &[("AGENTCOORD_REDIS_URL", &url)]);
    }
}

#[test]
fn every_documented_tampering_has_a_test() {
    let tests = read_file("crates/agentcoord/tests/slow/tampering.rs");
    let guide = read_file("crates/agentcoord/tests/security.md");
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
