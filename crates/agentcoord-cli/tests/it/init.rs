//! Installing and removing coding agents' hooks with `init`.

use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::support::init::{CLAUDE_SETTINGS, CODEX_HOOKS, read_file};
use crate::support::terminal::{Repository, Said, Terminal};

const CODING_AGENTS: [&str; 10] = [
    "claude-code",
    "codex",
    "cursor",
    "gemini",
    "opencode",
    "goose",
    "cline",
    "windsurf",
    "kiro",
    "amp",
];

/// Returns the arguments that set up every supported coding agent.
fn init_all_args() -> Vec<&'static str> {
    ["init", "--yes"]
        .into_iter()
        .chain(CODING_AGENTS.iter().flat_map(|host| ["--host", host]))
        .collect()
}

/// Returns the path and contents of each file under `root`. In `.git`, only the pre-commit hook counts.
fn read_tree(root: &Path) -> Vec<(String, String)> {
    let mut files = Vec::new();

    for entry in walkdir::WalkDir::new(root).sort_by_file_name() {
        let entry = entry.unwrap();
        let name = entry.path().strip_prefix(root).unwrap().display().to_string();

        if entry.file_type().is_file() && (!name.starts_with(".git/") || name.contains("pre-commit")) {
            files.push((name, std::fs::read_to_string(entry.path()).unwrap()));
        }
    }
    files
}

/// Returns the `PreToolUse` hook command from a settings file.
fn hook_command(root: &Path, file: &str) -> String {
    let hooks: Value = serde_json::from_str(&read_file(root, file)).unwrap();
    hooks["hooks"]["PreToolUse"][0]["hooks"][0]["command"]
        .as_str()
        .unwrap()
        .to_owned()
}

fn write_with_mode(path: &Path, text: &str, mode: u32) {
    std::fs::write(path, text).unwrap();
    std::fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
}

#[track_caller]
fn assert_output(output: &Said, exit: i32, text: &str) {
    assert_eq!(output.exit, exit, "{}{}", output.stdout, output.stderr);
    assert!(output.stdout.contains(text), "{}", output.stdout);
}

#[test]
fn existing_hooks_and_comments_are_preserved() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    let user_config = "{\n  // mine\n  \"hooks\": {\n    \
        \"Stop\": [{\"hooks\": [{\"type\": \"command\", \"command\": \"beep\"}]}]\n  },\n  \"model\": \"opus\"\n}\n";
    std::fs::create_dir(root.join(".claude")).unwrap();
    write_with_mode(&root.join(CLAUDE_SETTINGS), user_config, 0o666);

    assert_eq!(terminal.run(&["init", "--host", "claude-code", "--yes"]).exit, 0);
    let mode = root.join(CLAUDE_SETTINGS).metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o666, "the umask doesn't apply to an existing file");

    let text = read_file(&root, CLAUDE_SETTINGS);
    assert!(
        text.contains("\n  // mine\n") && text.contains("beep") && text.contains("agentcoord hook"),
        "{text}"
    );

    terminal.data(&["init", "--host", "claude-code", "--yes", "--remove"]);
    assert_eq!(read_file(&root, CLAUDE_SETTINGS), user_config);
}

#[test]
fn every_coding_agent_can_be_set_up_and_removed() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    std::fs::create_dir(root.join(".gemini")).unwrap();
    let user_config = "{\n  \"theme\": \"dark\"\n}\n";
    std::fs::write(root.join(".gemini/settings.json"), user_config).unwrap();

    let args = init_all_args();
    let files = terminal.data(&args)["files"].take();
    assert!(
        files.as_array().unwrap().iter().all(|file| file["change"] != "none"),
        "{files}"
    );

    let gemini: Value = serde_json::from_str(&read_file(&root, ".gemini/settings.json")).unwrap();
    assert!(gemini["hooks"]["BeforeTool"][0]["matcher"].is_string() && gemini["mcpServers"]["agentcoord"].is_object());
    assert!(
        !gemini["hooks"].to_string().contains("$PATH"),
        "Gemini CLI replaces it, and the value can have spaces"
    );

    let cursor: Value = serde_json::from_str(&read_file(&root, ".cursor/hooks.json")).unwrap();
    assert!(
        cursor["version"] == 1 && cursor["hooks"]["preToolUse"][0]["command"].is_string(),
        "{cursor}"
    );

    assert!(read_file(&root, ".opencode/plugins/agentcoord.js").contains("tool.execute.before"));

    let windsurf = read_file(&root, ".windsurf/hooks.json");
    assert!(
        windsurf.contains("agentcoord hook windsurf || { [ $? -eq 2 ] && exit 2;"),
        "{windsurf}"
    );

    let cline_hook = root.join(".clinerules/hooks/PreToolUse").metadata().unwrap();
    assert_eq!(cline_hook.permissions().mode() & 0o111, 0o111, "Cline runs it");

    assert!(terminal.data(&args)["written"] == false, "a second run changes nothing");

    terminal.data(&["init", "--yes", "--remove"]);
    assert_eq!(read_file(&root, ".gemini/settings.json"), user_config);
    let names = std::fs::read_dir(&root)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut remaining: Vec<String> = names.collect();
    remaining.sort();
    assert_eq!(remaining, [".gemini", ".git", "src"]);
}

#[test]
fn claude_code_plugin_matches_what_init_writes() {
    let plugin = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/claude-code");
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();

    terminal.data(&["init", "--host", "claude-code", "--yes"]);
    assert_eq!(
        read_file(&plugin, "hooks/hooks.json"),
        read_file(&root, CLAUDE_SETTINGS)
    );
    assert_eq!(read_file(&plugin, ".mcp.json"), read_file(&root, ".mcp.json"));

    let skill = read_file(&plugin, "skills/agentcoord/SKILL.md");
    assert!(
        skill.ends_with(&terminal.run(&["help", "agents"]).stdout),
        "agentcoord help agents"
    );
}

#[test]
fn init_asks_for_confirmation() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let output = terminal.typing("n", &["init", "--host", "codex"]);
    assert!(
        output.exit == 5 && output.stderr.contains("Make these changes?"),
        "{}",
        output.stderr
    );
    assert!(output.stderr.lines().all(|line| line.len() <= 80), "{}", output.stderr);
    assert!(!repository.root().join(CODEX_HOOKS).exists());

    assert_eq!(terminal.typing("y", &["init", "--host", "codex"]).exit, 0);
    assert!(repository.root().join(CODEX_HOOKS).exists());
}

#[test]
fn unsafe_file_is_skipped_without_blocking_the_others() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    let init = ["init", "--host", "claude-code", "--host", "codex", "--yes"];

    let assert_codex_is_skipped = |reason: &str| {
        let output = terminal.run(&init);
        assert_output(&output, 2, "missing .codex/");
        assert_output(&output, 2, reason);
        assert!(
            root.join(CLAUDE_SETTINGS).exists() && !output.stdout.contains("keep    .codex/hooks.json"),
            "{}",
            output.stdout
        );
        terminal.data(&["init", "--host", "claude-code", "--remove", "--yes"]);
    };

    std::fs::create_dir(root.join(".codex")).unwrap();
    for (text, reason) in [
        ("{\"hooks\": ", "on line 1"),
        ("[]", "it does not contain an object"),
        ("{\"hooks\": {\"Stop\": 1}}", "`hooks.Stop` is not a list"),
        ("\u{0}", "on line 1"),
    ] {
        std::fs::write(root.join(CODEX_HOOKS), text).unwrap();
        assert_codex_is_skipped(reason);
        assert_eq!(read_file(&root, CODEX_HOOKS), text);
    }

    write_with_mode(&root.join(CODEX_HOOKS), "{}", 0o444);
    assert_codex_is_skipped("it is read-only");

    std::fs::remove_file(root.join(CODEX_HOOKS)).unwrap();
    std::fs::write(root.join(".codex/config.toml"), "[[hooks.Stop]]\n").unwrap();
    assert_codex_is_skipped("reads only one of the two files");

    std::fs::remove_dir_all(root.join(".codex")).unwrap();
    symlink(root.parent().unwrap(), root.join(".codex")).unwrap();
    assert_codex_is_skipped("outside the repository");
}

#[test]
fn files_from_earlier_versions_are_upgraded_in_place() {
    let old_repository = || {
        let repository = Repository::new();
        let root = repository.root();
        for (name, text) in read_tree(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/setup")) {
            let file = root.join(if name == "pre-commit" {
                ".git/hooks/pre-commit"
            } else {
                &name
            });
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            write_with_mode(&file, &text, 0o755);
        }
        repository
    };

    let old = old_repository();
    let new = Repository::new();

    for repository in [&old, &new] {
        assert_eq!(repository.terminal().run(&init_all_args()).exit, 0);
    }

    // Compare parsed JSON, because an upgrade may add new events in a different position.
    let parse = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| json!(text));
    let actual = read_tree(&old.root());
    let expected = read_tree(&new.root());
    assert_eq!(actual.len(), expected.len());

    for ((file, actual), (_, expected)) in actual.iter().zip(&expected) {
        assert_eq!(parse(actual), parse(expected), "{file}");
    }

    for repository in [&old, &old_repository()] {
        assert_eq!(repository.terminal().run(&["init", "--remove", "--yes"]).exit, 0);
        assert_eq!(read_tree(&repository.root()), []);
    }
}

#[test]
fn hooks_that_only_sh_understands_are_replaced() {
    let old = Repository::new();
    let new = Repository::new();
    std::fs::create_dir(old.root().join(".claude")).unwrap();
    let old_settings = include_str!("../../../../compat/setup-for-sh/settings.json");
    std::fs::write(old.root().join(CLAUDE_SETTINGS), old_settings).unwrap();
    for repository in [&old, &old, &new] {
        repository.terminal().data(&["init", "--host", "claude-code", "--yes"]);
    }

    let upgraded = read_file(&old.root(), CLAUDE_SETTINGS);
    let parse = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
    assert_eq!(parse(&upgraded), parse(&read_file(&new.root(), CLAUDE_SETTINGS)));
}

#[test]
fn hooks_find_the_binary_where_installers_put_it() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();

    assert_eq!(terminal.run(&["init", "--host", "claude-code", "--yes"]).exit, 0);
    let bin = root.with_file_name("home").join(".cargo/bin");
    std::fs::create_dir_all(&bin).unwrap();
    symlink(env!("CARGO_BIN_EXE_agentcoord"), bin.join("agentcoord")).unwrap();

    // This is the `PATH` of an app that was launched from the desktop.
    let desktop = terminal.variable("PATH", "/usr/bin:/bin");
    let edit = |shell: &str, session: &str| {
        let event = json!({"hook_event_name": "PreToolUse", "session_id": session, "cwd": root, "tool_name": "Edit",
            "tool_input": {"file_path": "src/a.rs"}});
        let mut hook = desktop
            .program(shell)
            .args(["-c", &hook_command(&root, CLAUDE_SETTINGS)])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        let input = event.to_string();
        hook.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        String::from_utf8(hook.wait_with_output().unwrap().stdout).unwrap()
    };

    for shell in ["sh", "bash"] {
        assert_eq!(edit(shell, "one"), "");
        assert!(edit(shell, "two").contains("src/a.rs is locked by claude-"), "{shell}");
    }
}

#[test]
fn hook_drains_its_event_when_the_binary_is_missing() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    assert_eq!(terminal.run(&init_all_args()).exit, 0);
    for shell in ["sh", "bash"] {
        // Claude Code hides stderr, and doesn't mind if its event isn't read.
        let claude = Command::new(shell)
            .args(["-c", &hook_command(&root, CLAUDE_SETTINGS)])
            .envs([("PATH", Path::new("/usr/bin:/bin")), ("HOME", &root)])
            .output()
            .unwrap();
        assert!(claude.status.success() && claude.stdout.is_empty(), "{claude:?}");

        for file in [CODEX_HOOKS, ".agents/plugins/agentcoord/hooks/hooks.json"] {
            let mut hook = Command::new(shell);
            hook.args(["-c", &hook_command(&root, file)])
                .env_clear()
                .env("PATH", "/usr/bin:/bin")
                .env("HOME", &root);
            let mut hook = hook
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();

            // Some coding agents write the event late, and never close stdin.
            let mut event = hook.stdin.take().unwrap();
            let output = hook.wait_with_output().unwrap();
            assert!(
                output.status.success() && output.stdout.is_empty() && output.stderr.is_empty(),
                "{output:?}"
            );

            event.write_all(&vec![b'x'; 1 << 20]).unwrap();
        }
    }
}

#[test]
fn opencode_server_is_added_to_the_existing_config_file() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    let user_config = "{\n  // mine\n  \"model\": \"x/y\",\n}\n";
    std::fs::write(root.join("opencode.jsonc"), user_config).unwrap();

    assert_eq!(terminal.run(&["init", "--host", "opencode", "--yes"]).exit, 0);
    assert!(read_file(&root, "opencode.jsonc").contains("agentcoord") && !root.join("opencode.json").exists());

    assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
    assert_eq!(read_file(&root, "opencode.jsonc"), user_config);
}

#[test]
fn unmodifiable_git_hook_is_reported_with_a_fix() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    let hook = root.join(".git/hooks/pre-commit");
    let shared = root.with_file_name("shared");
    for dir in [hook.parent().unwrap(), &shared] {
        std::fs::create_dir_all(dir).unwrap();
    }

    let assert_init = |exit: i32, reason: &str| {
        let output = terminal.run(&["init", "--host", "claude-code", "--yes"]);
        assert_output(&output, exit, reason);
        assert!(root.join(CLAUDE_SETTINGS).exists());
    };
    let write_hook = |text: &str, mode: u32| write_with_mode(&hook, text, mode);

    write_hook("#!/usr/bin/env python3\n", 0o755);
    assert_init(2, "it is a `python3` script; make it run `agentcoord commit --check`");

    write_hook(
        "#!/usr/bin/env python3\nrun(['agentcoord', 'commit', '--check'])\n",
        0o755,
    );
    assert_init(0, "keep    .git/hooks/pre-commit");

    write_hook("#!/bin/sh\n", 0o644);
    assert_init(2, "git ignores the file, because it is not executable; run: chmod +x ");

    write_hook("#!/bin/sh -e\n", 0o755);
    assert_init(0, "change  .git/hooks/pre-commit");

    let git_config = format!("[core]\nhooksPath = {}\n", shared.display());
    std::fs::write(root.join(".git/config"), git_config).unwrap();
    assert_init(
        2,
        "shared/pre-commit: `core.hooksPath` points outside this repository; add this line to the file: agentcoord ",
    );

    let script = "#!/bin/sh\nagentcoord commit --check || [ $? -ne 4 ] || exit 1\n";
    write_with_mode(&shared.join("pre-commit"), script, 0o755);
    assert_init(0, "keep    .claude/settings.json");
}

#[test]
fn git_hook_moved_by_pre_commit_is_found_and_removed() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    let init = ["init", "--host", "claude-code", "--yes"];
    assert_eq!(terminal.run(&init).exit, 0);

    let hook = root.join(".git/hooks/pre-commit");
    std::fs::rename(&hook, hook.with_extension("legacy")).unwrap();
    write_with_mode(&hook, "#!/bin/sh\n", 0o755);

    assert_output(&terminal.run(&init), 0, "keep    .git/hooks/pre-commit.legacy");
    assert_eq!(
        read_file(&root, ".git/hooks/pre-commit"),
        "#!/bin/sh\n",
        "one check is enough"
    );

    assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
    assert!(!hook.with_extension("legacy").exists());
}

/// The config file, relative to the repository root.
const CONFIG_FILE: &str = ".agentcoord/config.toml";

/// Returns a repository with a `make test` target.
fn project_with_tests() -> Repository {
    let repository = Repository::new();
    std::fs::write(repository.root().join("Makefile"), "test:\n\ttrue\n").unwrap();
    repository
}

#[test]
fn confirming_init_also_trusts_its_check() {
    let repository = project_with_tests();
    let root = repository.root();
    let terminal = repository.terminal();

    let output = terminal.typing("y", &["init", "--host", "codex"]);
    assert!(output.stderr.contains("checks run make test"), "{}", output.stderr);
    assert!(!output.stdout.contains("agentcoord trust"), "{}", output.stdout);

    let read_check = |terminal: &Terminal| {
        let settings = terminal.data(&["config", "show"])["items"].take();
        let mut items = settings.as_array().unwrap().iter();
        let check = items.find(|item| item["key"] == "check").unwrap();
        (check["value"].clone(), check["counts"].clone())
    };
    assert_eq!(read_check(&terminal), (json!("make test"), json!(true)));

    let changed = read_file(&root, CONFIG_FILE).replace("make test", "make evil");
    std::fs::write(root.join(CONFIG_FILE), &changed).unwrap();
    assert_eq!(read_check(&terminal), (json!("make evil"), json!(false)));
    terminal.data(&["tasks"]);

    assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
    assert_eq!(read_file(&root, CONFIG_FILE), changed, "an edited line is kept");
}

#[test]
fn only_people_approve_the_check_and_it_trusts_no_other_setting() {
    let repository = project_with_tests();
    let root = repository.root();
    let terminal = repository.terminal();
    let init = ["init", "--host", "codex", "--yes"];

    let output = terminal.clone().variable("AI_AGENT", "1").run(&init);
    assert_output(&output, 0, "needs to approve the check once: agentcoord trust");

    let user_config = "# ours\nnamespace = 'shop'\n\n[hooks]\nmode = 'warn'\n";
    std::fs::write(root.join(CONFIG_FILE), user_config).unwrap();
    assert_output(&terminal.run(&init), 0, "agentcoord trust");
    assert_eq!(terminal.run(&["tasks"]).exit, 5, "nobody has seen the namespace");
    assert!(
        read_file(&root, CONFIG_FILE).ends_with(user_config),
        "comments and keys stay"
    );
    assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
    assert_eq!(read_file(&root, CONFIG_FILE), user_config);

    // Once the namespace is trusted, a new check only blocks the commands that run it.
    assert_eq!(terminal.typing("y", &["trust"]).exit, 0);

    std::fs::write(root.join(CONFIG_FILE), format!("check = 'make all'\n{user_config}")).unwrap();
    terminal.data(&["tasks"]);
    assert_eq!(terminal.run(&init).exit, 0);
    assert!(
        read_file(&root, CONFIG_FILE).starts_with("check = 'make all'\n"),
        "an existing check is kept"
    );
    assert_eq!(
        terminal.clone().variable("AGENTCOORD_CHECK", "x").data(&init)["written"],
        false
    );
}

#[test]
fn edited_hooks_survive_init_doctor_and_removal_and_are_reported() {
    let repository = Repository::new();
    let root = repository.root();
    let terminal = repository.terminal();
    std::fs::write(root.join("Cargo.toml"), "").unwrap();
    terminal.data(&["init", "--host", "claude-code", "--host", "amp", "--yes"]);

    let plugin = ".amp/plugins/agentcoord.ts";
    let edits = [
        (CLAUDE_SETTINGS, "agentcoord hook", "make lint; agentcoord hook"),
        (".mcp.json", "\"mcp\"", "\"mcp\", \"-v\""),
        (plugin, "return {}", "return { mine: true }"),
        (".git/hooks/pre-commit", "exit 1", "exit 2"),
        (".agentcoord/config.toml", "cargo test", "cargo test --all"),
    ];
    for (file, old, new) in edits {
        std::fs::write(root.join(file), read_file(&root, file).replace(old, new)).unwrap();
    }
    let read_all = || edits.map(|(file, ..)| read_file(&root, file));
    let edited = read_all();

    for command in [&["init", "--yes"][..], &["doctor", "--fix"]] {
        let stdout = terminal.run(command).stdout;
        assert!(stdout.contains("regenerate"), "{stdout}");
        assert_eq!(read_all(), edited);
    }

    let stdout = terminal.run(&["init", "--remove", "--yes"]).stdout;
    assert_eq!(read_all(), edited);
    for (file, ..) in edits {
        assert!(stdout.contains(&format!("in {file}, because")), "{stdout}");
    }
}
