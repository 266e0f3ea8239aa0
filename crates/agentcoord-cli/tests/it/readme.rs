//! Tests of the README and the guides: the Rust block is an example that runs, and console blocks show the real output.
//!
//! The console blocks of a page are one session in one scratch repository, in order, once on files and once on Redis.
//! Ids, tokens and ages differ between runs, so only their form is compared. A line `...` stands for any lines.
//! With `AGENTCOORD_UPDATE_DOCS=1`, the tests rewrite outdated output instead of failing.

use std::path::{Path, PathBuf};
use std::process::Command;

use agentcoord_testkit::redis_server::RedisServer;

fn repository() -> PathBuf {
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

/// The guide for several hosts. Its console blocks need a server.
const HOSTS: &str = "docs/guides/multiple-machines.md";
const REDIS: &str = "docs/guides/redis.md";

/// Returns the text of a file of the repository.
fn text(path: &str) -> String {
    std::fs::read_to_string(repository().join(path)).unwrap()
}

/// Returns the fenced blocks of a language on a page.
fn blocks(page: &str, language: &str) -> Vec<String> {
    let text = text(page);
    let mut blocks = Vec::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if let Some(fence) = line.strip_prefix("```").filter(|l| !l.is_empty()) {
            let body: Vec<&str> = lines.by_ref().take_while(|l| *l != "```").collect();
            if fence == language {
                blocks.push(body.join("\n"));
            }
        }
    }
    blocks
}

/// A command of a console block, and its output.
struct Turn {
    command: String,
    said: String,
}

fn turns(page: &str) -> Vec<Turn> {
    let mut turns: Vec<Turn> = Vec::new();
    for block in blocks(page, "console") {
        for line in block.lines() {
            match (line.strip_prefix("$ "), turns.last_mut()) {
                (Some(command), _) => turns.push(Turn {
                    command: command.to_owned(),
                    said: String::new(),
                }),
                (None, Some(turn)) if turn.command.ends_with('\\') => {
                    turn.command.pop();
                    turn.command.push_str(line.trim_start());
                }
                (None, Some(turn)) => turn.said.push_str(&format!("{line}\n")),
                (None, None) => panic!("a console block begins with a command: {line}"),
            }
        }
    }
    turns
}

const MARK: &str = "--- said ---";

/// Runs all commands in one shell, and returns the output of each.
fn run(page: &str, turns: &[Turn], variables: &[(&str, &str)]) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    let repo = dir.path().join("shop");
    let git = Command::new("git")
        .args(["init", "--quiet"])
        .arg(&repo)
        .status()
        .unwrap();
    assert!(git.success());
    let typed = |turn: &Turn| match turn.command.as_str() {
        // The command needs a terminal, where it asks a person.
        "agentcoord trust" => "echo y | script -qec 'agentcoord trust' /dev/null | tr -d '\\r'".to_owned(),
        command => command.replace(COMPOSE_URL, "$TEST_SERVER"),
    };
    let script: String = turns
        .iter()
        .map(|t| format!("{{ {}\n}} 2>&1; code=$?; echo; echo '{MARK}'$code\n", typed(t)))
        .collect();
    let binary = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
    let path = format!("{}:{}", binary.display(), std::env::var("PATH").unwrap());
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
    let text = String::from_utf8(output.stdout).unwrap();
    let mut said = Vec::new();
    let mut current = String::new();
    for line in text.lines() {
        match line.strip_prefix(MARK) {
            Some(code) => {
                let text = current.trim_end();
                let mut text = if text.is_empty() {
                    String::new()
                } else {
                    format!("{text}\n")
                };
                if code != "0" {
                    text.push_str(&format!("[exit {code}]\n"));
                }
                said.push(text);
                current.clear();
            }
            // `land` only shows its progress if it takes a while.
            None if line.contains(" in the merge queue for ") => {}
            None => current.push_str(&format!("{line}\n")),
        }
    }
    said
}

/// Returns a line without the parts that differ between runs or engines.
fn form(line: &str) -> String {
    let word = |w: &str| {
        let hex = matches!(w.len(), 7 | 8 | 64) && w.bytes().all(|b| b.is_ascii_hexdigit());
        let number = w.len() >= 12 && w.bytes().all(|b| b.is_ascii_digit());
        let age = w.len() > 1 && w[..w.len() - 1].bytes().all(|b| b.is_ascii_digit()) && w.ends_with('s');
        match (hex, number, age) {
            (true, _, _) => "<id>".to_owned(),
            (_, true, _) => "<token>".to_owned(),
            (_, _, true) => "<age>".to_owned(),
            _ => w.to_owned(),
        }
    };
    if line.starts_with("backend ") {
        return "backend <backend>".to_owned();
    }
    let mut out = String::new();
    let mut current = String::new();
    for c in line.replace("just now", "0s ago").chars().chain([' ']) {
        if c.is_ascii_alphanumeric() {
            current.push(c);
        } else {
            out.push_str(&word(&current));
            current.clear();
            out.push(c);
        }
    }
    // Columns are as wide as their widest cell, which may be an age.
    out.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn agrees(written: &str, said: &str) -> bool {
    let (written, said): (Vec<String>, Vec<String>) =
        (written.lines().map(form).collect(), said.lines().map(form).collect());
    fn fits(written: &[String], said: &[String]) -> bool {
        match written.split_first() {
            None => said.is_empty(),
            Some((first, rest)) if first == "..." => (0..=said.len()).any(|skip| fits(rest, &said[skip..])),
            Some((first, rest)) => said
                .split_first()
                .is_some_and(|(s, others)| s == first && fits(rest, others)),
        }
    }
    fits(&written, &said)
}

/// Replaces the output that's out of date. Output that's abridged with `...` has to be updated by hand.
fn update(page: &str, turns: &[Turn], outputs: &[String]) {
    let old = text(page);
    let mut new = String::new();
    let mut rest = old.as_str();

    for (turn, output) in turns.iter().zip(outputs) {
        // Skip to the end of the command, which may continue over several lines.
        let first_word = turn.command.split(' ').next().unwrap();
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

        if !agrees(turn.said.trim_end(), output.trim_end()) {
            if turn.said.lines().any(|line| line == "...") {
                continue;
            }
            new.push('\n');
            new.push_str(output);
            new.pop();
            rest = &rest[turn.said.len()..];
        }
    }

    new.push_str(rest);
    std::fs::write(repository().join(page), new).unwrap();
}

/// Runs the console blocks of a page, and compares their output with the page.
fn check(page: &str, variables: &[(&str, &str)]) {
    let turns = turns(page);
    assert!(turns.len() > 3, "{page}: no commands were found");
    let said = run(page, &turns, variables);
    assert_eq!(said.len(), turns.len());
    if std::env::var_os("AGENTCOORD_UPDATE_DOCS").is_some() {
        return update(page, &turns, &said);
    }

    for (turn, said) in turns.iter().zip(&said) {
        assert!(
            agrees(turn.said.trim_end(), said.trim_end()),
            "$ {}\n--- {page} says\n{}\n--- it said\n{said}",
            turn.command,
            turn.said
        );
    }
}

#[test]
fn console_blocks_say_what_happens_on_files() {
    for page in PAGES {
        check(page, &[("AGENTCOORD_BACKEND", "files")]);
    }
}

#[test]
fn console_blocks_say_what_happens_on_redis() {
    let server = RedisServer::start();
    for page in PAGES.into_iter().chain([HOSTS]) {
        check(page, &[("AGENTCOORD_REDIS_URL", &server.url())]);
    }
}

#[test]
fn readme_works_for_a_new_user() {
    let server = RedisServer::start();
    check(README, &[("TEST_SERVER", &server.url())]);
}

#[test]
fn tutorial_works_for_a_new_user() {
    check(TUTORIAL, &[]);
}

#[test]
fn rust_block_is_the_quick_start_example() {
    let example = text("examples/quick_start.rs");
    let (_, code) = example.split_once("\n\n").unwrap();
    let (code, _its_test) = code.split_once("#[cfg(test)]").unwrap();
    assert_eq!(blocks("README.md", "rust"), [code.trim_end()]);
}

#[test]
fn python_block_is_the_quick_start_example() {
    // The tests of the Python package run it.
    assert_eq!(
        blocks("README.md", "python"),
        [text("examples/quick_start.py").trim_end()]
    );
}

#[test]
fn shell_blocks_are_known() {
    // Running these here would start cargo from a test. The demo has its own tests, `.ci/run` runs the test command,
    // and the `packages` stage installs from source. The tutorial and the guides run the `agentcoord` commands.
    let install = "cargo install --locked --path crates/agentcoord-cli";
    let script = blocks(README, "sh").join("\n");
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
    assert_eq!(blocks(TUTORIAL, "sh"), [install]);

    // `cargo xtask tidy` checks the compose file.
    assert_eq!(blocks(REDIS, "sh"), ["docker compose up -d --wait"]);
    for page in PAGES {
        assert!(
            blocks(page, "sh").is_empty(),
            "{page}: use a console block, which is tested"
        );
    }
}

#[test]
fn toml_block_names_a_crate_that_is_here() {
    let blocks = blocks("README.md", "toml");
    assert_eq!(blocks.len(), 1);
    let manifest: toml::Table = blocks[0].parse().unwrap();
    let path = manifest["dependencies"]["agentcoord"]["path"].as_str().unwrap();
    let inside = path.strip_prefix("../agentcoord/").unwrap();
    assert!(repository().join(inside).join("Cargo.toml").is_file(), "{path}");
}

#[test]
fn redis_user_with_the_permissions_of_the_guide_can_do_everything() {
    let guide = text(REDIS);
    let rules = guide
        .split('`')
        .find(|code| code.starts_with("~ac:"))
        .expect("the permissions");
    let server = RedisServer::start();
    let user: Vec<&str> = ["ACL", "SETUSER", "ann", "on", ">secret"]
        .into_iter()
        .chain(rules.split(' '))
        .collect();
    assert_eq!(server.command(&user).trim(), "+OK");
    let url = server.url().replace("redis://", "redis://ann:secret@");
    for page in PAGES.into_iter().chain([HOSTS]) {
        check(page, &[("AGENTCOORD_REDIS_URL", &url)]);
    }
}

#[test]
fn every_tampering_of_the_audit_guide_has_its_test() {
    let tests = text("crates/agentcoord/tests/it/tampering.rs");
    let guide = text("docs/internals/security-tests.md");
    let (_, table) = guide.split_once("| `audit verify` says | Test |").unwrap();
    let rows: Vec<&str> = table
        .lines()
        .skip(2)
        .map(str::trim)
        .take_while(|line| line.starts_with('|'))
        .collect();
    assert!(rows.len() > 5, "{rows:?}");
    for row in rows {
        let named: Vec<&str> = row.split('`').skip(1).step_by(2).collect();
        assert!(!named.is_empty(), "{row}");
        for name in named {
            assert!(tests.contains(&format!("async fn {name}(")), "{name}");
        }
    }
}
