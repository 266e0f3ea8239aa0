//! `doctor` reports each reason why a coding agent's hooks might not work.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use agentcoord_testkit::wait;
use rustix::process::Signal;
use serde_json::json;

use crate::support::doctor::{report_line, set_up, with_path};
use crate::support::terminal::hook;

#[test]
fn real_hook_call_during_the_check_is_recorded() {
    let (repository, terminal) = set_up();
    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);
    let bin = repository.neighbour("bin");
    // While `doctor` calls the hook, the coding agent calls it too.
    let script = format!(
        "#!/bin/sh\ncase \"$*\" in *codex*--check*) printf '{{\"hook_event_name\":\"Stop\",\"session_id\":\"s\",\"cwd\":\".\"}}' | \
         {0} hook codex ;; esac\nexec {0} \"$@\"\n",
        env!("CARGO_BIN_EXE_agentcoord")
    );
    std::fs::write(bin.join("agentcoord"), script).unwrap();
    std::fs::set_permissions(bin.join("agentcoord"), std::fs::Permissions::from_mode(0o755)).unwrap();

    let output = with_path(&terminal, &bin).run(&["doctor"]);
    assert!(
        report_line(&output, "Codex").contains("the hooks work"),
        "{}",
        output.stdout
    );
    assert!(
        report_line(&terminal.run(&["doctor"]), "Codex").contains("last call just now"),
        "{}",
        output.stdout
    );
}

#[test]
fn hooks_work_for_every_coding_agent() {
    let (repository, terminal) = set_up();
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

    let output = terminal.run(&["doctor", "--fix"]);
    assert!(
        output.exit == 0 && output.stdout.matches("the hooks work").count() == 9,
        "{}",
        output.stdout
    );
}

#[test]
fn malformed_events_are_reported_but_other_agents_events_are_not() {
    let (_repository, terminal) = set_up();
    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);

    for event in [
        // Cursor and Copilot CLI run Claude Code's hooks too, and send them events in their own formats.
        json!({"hook_event_name": "preToolUse", "session_id": "s", "cursor_version": "3"}),
        json!({"hookName": "PermissionRequest", "sessionId": "s", "toolName": "edit"}),
        json!({"hook_event_name": "Notification", "session_id": "s"}),
    ] {
        let output = hook(&terminal, &["hook", "claude-code"], event.to_string().as_bytes());
        assert_eq!((output.exit, output.stdout.as_str()), (0, ""));
        let output = terminal.run(&["doctor"]);
        assert!(!output.stdout.contains("a hook failed"), "{event}: {}", output.stdout);
    }

    for (event, problem) in [
        (&b"{\"hook_event_name\":"[..], "an event was not valid JSON"),
        (
            br#"{"hook_event_name":"PreToolUse","session_id":""}"#,
            "an event had no session ID",
        ),
    ] {
        let output = hook(&terminal, &["hook", "claude-code", "--new-flag"], event);
        assert_eq!((output.exit, output.stdout.as_str()), (0, ""));

        let output = terminal.run(&["doctor"]);
        assert!(
            output.stdout.contains(problem) && report_line(&output, "Claude Code").starts_with("ok"),
            "{}",
            output.stdout
        );
    }
}

/// A script that disables part of the protection, that part's name, and the explanation that's reported.
const DISABLED_PROTECTIONS: [(&str, &str, &str); 6] = [
    // Hook managers overwrite the git hook.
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
fn disabled_protection_is_reported_to_people_and_agents() {
    for (script, part, reason) in DISABLED_PROTECTIONS {
        let (repository, terminal) = set_up();
        assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);

        let start_session = |session: &str| {
            let event = json!({"hook_event_name": "SessionStart", "session_id": session, "cwd": repository.root()});
            hook(&terminal, &["hook", "claude-code"], event.to_string().as_bytes()).stdout
        };

        assert!(
            !start_session("one").contains("AgentCoord is off"),
            "{}",
            start_session("one")
        );
        assert!(!terminal.run(&["status"]).stdout.contains("guard"));

        let output = terminal.program("sh").args(["-ec", script]).output().unwrap();
        assert!(
            output.status.success(),
            "{script}: {}",
            String::from_utf8_lossy(&output.stderr)
        );

        let brief = start_session("two");
        assert!(
            brief.contains(&format!("AgentCoord is off for {part}: ")) && brief.contains(reason),
            "{script}: {brief}"
        );

        let status = terminal.run(&["status"]).stdout;
        assert!(
            status.contains(&format!("guard   off for {part}; run `agentcoord doctor` to see why")),
            "{script}: {status}"
        );
        assert_eq!(terminal.data(&["status"])["unprotected"][0]["part"], part);

        let output = terminal.run(&["doctor"]);
        let is_reported = |line: &str| line.starts_with("problem") && line.contains(part) && line.contains(reason);
        assert!(
            output.exit == 8 && output.stdout.lines().any(is_reported),
            "{script}: {}",
            output.stdout
        );
    }
}

/// Links a worktree to the repository.
const LINK_WORKTREE: &str = "mkdir -p .git/worktrees/w ../w; cd .git/worktrees/w; echo \"$OLDPWD/../w/.git\" >gitdir; \
     echo ../.. >commondir; echo ref: refs/heads/w >HEAD; echo \"gitdir: $PWD\" >\"$OLDPWD/../w/.git\"";

#[test]
fn main_worktree_counts_unless_the_repository_is_bare() {
    let (repository, terminal) = set_up();
    assert!(
        terminal
            .program("sh")
            .args(["-ec", LINK_WORKTREE])
            .status()
            .unwrap()
            .success()
    );

    let linked = terminal.clone().directory("../w");
    assert_eq!(linked.run(&["init", "--host", "claude-code", "--yes"]).exit, 0);
    assert_eq!(linked.data(&["status"])["unprotected"], json!([]));

    std::fs::write(repository.root().join(".git/index"), "").unwrap();
    assert_eq!(linked.data(&["status"])["unprotected"][0]["part"], "worktrees");
}

#[test]
fn hook_for_an_unknown_coding_agent_is_reported() {
    let (_repository, terminal) = set_up();
    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);

    let output = hook(&terminal, &["hook", "../claud-code"], b"{}");
    assert_eq!((output.exit, output.stdout.as_str()), (0, ""));

    let output = terminal.run(&["doctor"]);
    assert!(
        report_line(&output, "hooks").contains("unknown coding agent `../claud-code`; use one of "),
        "{}",
        output.stdout
    );
}

#[test]
fn unavailable_backend_is_reported_for_the_hooks_too() {
    let (_repository, terminal) = set_up();
    assert_eq!(terminal.run(&["init", "--yes"]).exit, 0);

    let unavailable = terminal
        .variable("AGENTCOORD_BACKEND", "redis")
        .variable("REDIS_URL", "redis://127.0.0.1:1");
    let output = unavailable.run(&["doctor"]);
    assert_eq!(output.exit, 8);
    assert!(
        report_line(&output, "backend").starts_with("problem"),
        "{}",
        output.stdout
    );
    assert!(
        report_line(&output, "Claude Code").contains("the hooks don't work: "),
        "{}",
        output.stdout
    );
}

#[test]
fn missing_or_older_command_is_a_problem() {
    let (repository, terminal) = set_up();
    let bin = repository.root().with_file_name("bin");
    std::fs::create_dir(&bin).unwrap();
    let other = with_path(&terminal, &bin);
    assert!(report_line(&other.run(&["doctor"]), "command").contains("is not on your PATH"));

    std::fs::write(bin.join("agentcoord"), "#!/bin/sh\necho 0.0.1\n").unwrap();
    std::fs::set_permissions(bin.join("agentcoord"), std::fs::Permissions::from_mode(0o755)).unwrap();
    assert!(report_line(&other.run(&["doctor"]), "command").contains("your PATH has agentcoord 0.0.1"));
}

#[test]
fn command_that_desktop_apps_cannot_find_gets_a_hint() {
    let (repository, terminal) = set_up();
    let hint = format!("ln -s {} ~/.local/bin/", env!("CARGO_BIN_EXE_agentcoord"));
    assert!(terminal.run(&["doctor"]).stdout.contains(&hint));

    let bin = repository.root().with_file_name("home").join(".local/bin");
    std::fs::create_dir_all(&bin).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_agentcoord"), bin.join("agentcoord")).unwrap();
    assert!(!terminal.run(&["doctor"]).stdout.contains("ln -s"));
}

#[test]
fn command_that_only_npx_finds_is_not_on_the_path() {
    let (repository, terminal) = set_up();
    let bin = repository.root().with_file_name("node_modules/.bin");
    std::fs::create_dir_all(&bin).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_agentcoord"), bin.join("agentcoord")).unwrap();

    let npx = with_path(&terminal, &bin);
    assert!(report_line(&npx.run(&["doctor"]), "command").contains("is not on your PATH"));

    let output = npx.run(&["init", "--host", "claude-code", "--yes"]);
    assert!(output.stdout.contains("is not on your PATH"), "{}", output.stdout);
    assert!(
        npx.run(&["status"])
            .stdout
            .contains("guard   off for all hooks; run `agentcoord doctor` to see why")
    );
}

#[test]
fn suspended_writer_is_named_until_it_is_resumed() {
    let (repository, terminal) = set_up();
    terminal.run(&["tasks", "add", "Create the database"]).expect_success();
    let check_backend = || {
        let checks = terminal.run(&["doctor"]).stdout;
        checks.lines().find(|line| line.contains("backend")).unwrap().to_owned()
    };

    // A signal takes effect a little later, by which time the writer may have let go of the lock.
    wait::until_ok("`doctor` to name a writer that was suspended in time", || {
        // While SQLite's own lock is taken, a writer waits for it with ours in hand.
        let database = crate::audit::open_database(&repository);
        database.execute_batch("BEGIN IMMEDIATE").unwrap();
        let mut writer = terminal.start(&["tasks", "add", "Gets suspended"]);
        let pid = writer.0.id().to_string();
        let lock_file = Path::new(database.path().unwrap()).with_file_name("writer.lock");
        wait::until("the write lock", || {
            std::fs::read_to_string(&lock_file).unwrap().trim() == pid
        });
        writer.signal(Signal::STOP);
        drop(database);
        // Make it look as if that was long ago.
        let file = std::fs::File::options().write(true).open(&lock_file).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();

        let line = check_backend();
        writer.signal(Signal::CONT);
        writer.wait();

        let is_named = line.contains(&format!("resume it with `fg` or `kill -CONT {pid}`"));
        is_named.then_some(()).ok_or(line)
    });
    assert!(check_backend().starts_with("ok"));
}
