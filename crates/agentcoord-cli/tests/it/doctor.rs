//! `doctor` names each reason why the hooks of coding agents do nothing.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::json;

use crate::terminal::{Repository, Said, Terminal, hook};

/// Returns a repository in which Claude Code and Codex are in use, and a terminal that finds `agentcoord` on its path.
fn repository() -> (Repository, Terminal) {
    let repository = Repository::new();
    for folder in [".claude", ".codex"] {
        std::fs::create_dir(repository.root().join(folder)).unwrap();
    }
    let terminal = on_path(
        &repository.bare(),
        Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap(),
    );
    (repository, terminal)
}

fn on_path(terminal: &Terminal, dir: &Path) -> Terminal {
    // Other programs of this machine must not count as used here.
    terminal
        .clone()
        .variable("PATH", &format!("{}:/usr/bin:/bin", dir.display()))
}

/// Returns the line about one thing.
fn line<'a>(said: &'a Said, about: &str) -> &'a str {
    let is_about = |line: &&str| {
        line.split_once("  ")
            .is_some_and(|(_, rest)| rest.trim_start().starts_with(about))
    };
    said.stdout
        .lines()
        .find(is_about)
        .unwrap_or_else(|| panic!("{about}: {}", said.stdout))
}

#[test]
fn missing_configuration_is_named_and_written() {
    let (repository, terminal) = repository();
    let said = terminal.run(&["doctor"]);
    assert_eq!(said.exit, 8);
    assert!(
        line(&said, "Claude Code").contains("not set up in .claude/settings.json, .mcp.json"),
        "{}",
        said.stdout
    );
    let said = terminal.run(&["doctor", "--fix"]);
    assert_eq!(said.exit, 0, "{}", said.stdout);
    assert!(line(&said, "Claude Code").starts_with("ok"), "{}", said.stdout);
    // Codex says nothing about hooks that it skips.
    assert!(
        line(&said, "Codex").contains("not called yet") && said.stdout.contains("type /hooks"),
        "{}",
        said.stdout
    );
    hook(
        &terminal,
        &["hook", "codex"],
        br#"{"hook_event_name":"Stop","session_id":"one","cwd":"."}"#,
    );
    let said = terminal.run(&["doctor"]);
    assert!(line(&said, "Codex").contains("last call just now"), "{}", said.stdout);
    assert_eq!(
        terminal.data(&["agents"])["items"].as_array().unwrap().len(),
        1,
        "doctor registers no agent"
    );
    std::fs::write(repository.root().join(".mcp.json"), "{").unwrap();
    assert!(
        line(&terminal.run(&["doctor", "--fix"]), "Claude Code").contains(".mcp.json: "),
        "{}",
        said.stdout
    );
}

#[test]
fn call_of_a_program_during_the_check_counts() {
    let (repository, terminal) = repository();
    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);
    let bin = repository.neighbour("bin");
    // While `doctor` calls the hook, the program calls it too.
    let script = format!(
        "#!/bin/sh\ncase \"$*\" in *codex*--check*) printf '{{\"hook_event_name\":\"Stop\",\"session_id\":\"s\",\"cwd\":\".\"}}' | \
         {0} hook codex ;; esac\nexec {0} \"$@\"\n",
        env!("CARGO_BIN_EXE_agentcoord")
    );
    std::fs::write(bin.join("agentcoord"), script).unwrap();
    std::fs::set_permissions(bin.join("agentcoord"), std::fs::Permissions::from_mode(0o755)).unwrap();
    let said = on_path(&terminal, &bin).run(&["doctor"]);
    assert!(line(&said, "Codex").contains("the hooks work"), "{}", said.stdout);
    assert!(
        line(&terminal.run(&["doctor"]), "Codex").contains("last call just now"),
        "{}",
        said.stdout
    );
}

#[test]
fn hooks_of_every_program_answer_in_its_form() {
    let (repository, terminal) = repository();
    for folder in [
        ".cursor",
        ".gemini",
        ".opencode",
        ".clinerules",
        ".windsurf",
        ".kiro",
        ".amp",
    ] {
        std::fs::create_dir(repository.root().join(folder)).unwrap();
    }
    let said = terminal.run(&["doctor", "--fix"]);
    assert!(
        said.exit == 0 && said.stdout.matches("the hooks work").count() == 9,
        "{}",
        said.stdout
    );
}

#[test]
fn events_that_no_hook_can_read_are_named_and_those_of_other_programs_are_not() {
    let (_repository, terminal) = repository();
    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);
    for event in [
        // Cursor and Copilot CLI run the hooks of Claude Code's file, and also send it events in their own form.
        json!({"hook_event_name": "preToolUse", "session_id": "s", "cursor_version": "3"}),
        json!({"hookName": "PermissionRequest", "sessionId": "s", "toolName": "edit"}),
        json!({"hook_event_name": "Notification", "session_id": "s"}),
    ] {
        let said = hook(&terminal, &["hook", "claude-code"], event.to_string().as_bytes());
        assert_eq!((said.exit, said.stdout.as_str()), (0, ""));
        let said = terminal.run(&["doctor"]);
        assert!(!said.stdout.contains("a hook failed"), "{event}: {}", said.stdout);
    }
    for (event, problem) in [
        (&b"{\"hook_event_name\":"[..], "an event was not valid JSON"),
        (
            br#"{"hook_event_name":"PreToolUse","session_id":""}"#,
            "an event had no session ID",
        ),
    ] {
        let said = hook(&terminal, &["hook", "claude-code", "--new-flag"], event);
        assert_eq!((said.exit, said.stdout.as_str()), (0, ""));
        let said = terminal.run(&["doctor"]);
        assert!(
            said.stdout.contains(problem) && line(&said, "Claude Code").starts_with("ok"),
            "{}",
            said.stdout
        );
    }
}

/// What switches a part of the protection off, the part, and what people and agents read about it.
const CAUSES: [(&str, &str, &str); 6] = [
    // Hook managers write git's hook anew.
    (
        "printf '#!/bin/sh\\n' > .git/hooks/pre-commit",
        "commits",
        ".git/hooks/pre-commit: the check is missing",
    ),
    (
        "git config core.hooksPath /usr",
        "commits",
        "/usr/pre-commit: `core.hooksPath` points outside this repository",
    ),
    (
        "chmod -x .git/hooks/pre-commit",
        "commits",
        "git ignores the file, because it is not executable",
    ),
    (
        "echo '{ /* mine */ \"disableAllHooks\": true }' > .claude/settings.local.json",
        "Claude Code",
        "`disableAllHooks` is true in .claude/settings.local.json",
    ),
    (
        "mkdir ../home/.codex; printf '[features]\\nhooks = false\\n' > ../home/.codex/config.toml",
        "Codex",
        "`features.hooks` is false in ~/.codex/config.toml",
    ),
    (
        "mkdir -p .git/worktrees/w ../w; echo \"$PWD/../w/.git\" > .git/worktrees/w/gitdir",
        "worktrees",
        "commit the files that `agentcoord init` wrote, then merge that commit into each worktree",
    ),
];

#[test]
fn part_of_the_guard_that_is_off_is_told_to_people_and_agents() {
    for (script, part, why) in CAUSES {
        let (repository, terminal) = repository();
        assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);
        let start = |session: &str| {
            let event = json!({"hook_event_name": "SessionStart", "session_id": session, "cwd": repository.root()});
            hook(&terminal, &["hook", "claude-code"], event.to_string().as_bytes()).stdout
        };
        assert!(!start("one").contains("AgentCoord is off"), "{}", start("one"));
        assert!(!terminal.run(&["status"]).stdout.contains("guard"));
        let done = terminal.program("sh").args(["-ec", script]).output().unwrap();
        assert!(
            done.status.success(),
            "{script}: {}",
            String::from_utf8_lossy(&done.stderr)
        );
        let said = start("two");
        assert!(
            said.contains(&format!("AgentCoord is off for {part}: ")) && said.contains(why),
            "{script}: {said}"
        );
        let said = terminal.run(&["status"]).stdout;
        assert!(
            said.contains(&format!("guard   off for {part}; run `agentcoord doctor` to see why")),
            "{script}: {said}"
        );
        assert_eq!(terminal.data(&["status"])["unprotected"][0]["part"], part);
        let said = terminal.run(&["doctor"]);
        let is_told = |line: &str| line.starts_with("problem") && line.contains(part) && line.contains(why);
        assert!(
            said.exit == 8 && said.stdout.lines().any(is_told),
            "{script}: {}",
            said.stdout
        );
    }
}

/// Links a worktree to the repository.
const LINK: &str = "mkdir -p .git/worktrees/w ../w; cd .git/worktrees/w; echo \"$OLDPWD/../w/.git\" >gitdir; \
     echo ../.. >commondir; echo ref: refs/heads/w >HEAD; echo \"gitdir: $PWD\" >\"$OLDPWD/../w/.git\"";

#[test]
fn main_worktree_counts_unless_the_repository_is_bare() {
    let (repository, terminal) = repository();
    assert!(terminal.program("sh").args(["-ec", LINK]).status().unwrap().success());
    let linked = terminal.clone().directory("../w");
    assert_eq!(linked.run(&["init", "--host", "claude-code", "--yes"]).exit, 0);
    assert_eq!(linked.data(&["status"])["unprotected"], json!([]));
    std::fs::write(repository.root().join(".git/index"), "").unwrap();
    assert_eq!(linked.data(&["status"])["unprotected"][0]["part"], "worktrees");
}

#[test]
fn hook_of_an_unknown_program_is_named() {
    let (_repository, terminal) = repository();
    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);
    let said = hook(&terminal, &["hook", "../claud-code"], b"{}");
    assert_eq!((said.exit, said.stdout.as_str()), (0, ""));
    let said = terminal.run(&["doctor"]);
    assert!(
        line(&said, "hooks").contains("unknown coding agent `../claud-code`; use one of "),
        "{}",
        said.stdout
    );
}

#[test]
fn store_that_is_away_is_a_problem_of_the_hooks_too() {
    let (_repository, terminal) = repository();
    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);
    let away = terminal
        .variable("AGENTCOORD_BACKEND", "redis")
        .variable("REDIS_URL", "redis://127.0.0.1:1");
    let said = away.run(&["doctor"]);
    assert_eq!(said.exit, 8);
    assert!(line(&said, "backend").starts_with("problem"), "{}", said.stdout);
    assert!(
        line(&said, "Claude Code").contains("the hooks don't work: "),
        "{}",
        said.stdout
    );
}

#[test]
fn missing_or_older_command_is_a_problem() {
    let (repository, terminal) = repository();
    let bin = repository.root().with_file_name("bin");
    std::fs::create_dir(&bin).unwrap();
    let other = on_path(&terminal, &bin);
    assert!(line(&other.run(&["doctor"]), "command").contains("is not on your PATH"));
    std::fs::write(bin.join("agentcoord"), "#!/bin/sh\necho 0.0.1\n").unwrap();
    std::fs::set_permissions(bin.join("agentcoord"), std::fs::Permissions::from_mode(0o755)).unwrap();
    assert!(line(&other.run(&["doctor"]), "command").contains("your PATH has agentcoord 0.0.1"));
}

#[test]
fn command_that_programs_of_the_desktop_do_not_find_is_named() {
    let (repository, terminal) = repository();
    let hint = format!("ln -s {} ~/.local/bin/", env!("CARGO_BIN_EXE_agentcoord"));
    assert!(terminal.run(&["doctor"]).stdout.contains(&hint));
    let bin = repository.root().with_file_name("home").join(".local/bin");
    std::fs::create_dir_all(&bin).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_agentcoord"), bin.join("agentcoord")).unwrap();
    assert!(!terminal.run(&["doctor"]).stdout.contains("ln -s"));
}

#[test]
fn command_that_only_npx_finds_is_not_on_the_path() {
    let (repository, terminal) = repository();
    let bin = repository.root().with_file_name("node_modules/.bin");
    std::fs::create_dir_all(&bin).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_agentcoord"), bin.join("agentcoord")).unwrap();
    let npx = on_path(&terminal, &bin);
    assert!(line(&npx.run(&["doctor"]), "command").contains("is not on your PATH"));
    let said = npx.run(&["init", "--host", "claude-code", "--yes"]);
    assert!(said.stdout.contains("is not on your PATH"), "{}", said.stdout);
    assert!(
        npx.run(&["status"])
            .stdout
            .contains("guard   off for all hooks; run `agentcoord doctor` to see why")
    );
}
