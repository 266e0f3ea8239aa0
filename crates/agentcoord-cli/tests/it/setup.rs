//! `init` writes the hooks of coding agents, and removes them again.

use std::io::Write;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::terminal::{Repository, Terminal, Transcript};

const CLAUDE: &str = ".claude/settings.json";
const CODEX: &str = ".codex/hooks.json";

const HOSTS: [&str; 10] = [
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

/// Returns the command that sets up all programs.
fn everything() -> Vec<&'static str> {
    ["init", "--yes"]
        .into_iter()
        .chain(HOSTS.iter().flat_map(|host| ["--host", host]))
        .collect()
}

/// Returns the files below a directory and their texts, without git's own.
fn texts(root: &Path) -> Vec<(String, String)> {
    let files = walkdir::WalkDir::new(root)
        .sort_by_file_name()
        .into_iter()
        .map(Result::unwrap);
    let files = files.filter(|entry| entry.file_type().is_file());
    let name = |path: &Path| path.strip_prefix(root).unwrap().display().to_string();
    let texts = files.map(|entry| (name(entry.path()), std::fs::read_to_string(entry.path()).unwrap()));
    texts
        .filter(|(name, _)| !name.starts_with(".git/") || name.contains("pre-commit"))
        .collect()
}

/// Returns the command with which a file calls the hook before an edit.
fn command(root: &Path, file: &str) -> String {
    let hooks: Value = serde_json::from_str(&read(root, file)).unwrap();
    hooks["hooks"]["PreToolUse"][0]["hooks"][0]["command"]
        .as_str()
        .unwrap()
        .to_owned()
}

fn read(root: &Path, file: &str) -> String {
    std::fs::read_to_string(root.join(file)).unwrap()
}

#[test]
fn init_writes_the_hooks_of_the_programs_that_it_finds() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.bare().variable("PATH", "/nowhere"));
    let mut transcript = Transcript::new(&repository);
    transcript.run("", &terminal, &["init"]);
    std::fs::create_dir(root.join(".codex")).unwrap();
    std::fs::create_dir(repository.root().with_file_name("home").join(".claude")).unwrap();
    transcript.run("", &terminal, &["init"]);
    transcript.run("", &terminal, &["init", "--dry-run"]);
    assert!(!root.join(CLAUDE).exists() && !root.join(CODEX).exists());
    transcript.run("", &terminal, &["init", "--yes"]);
    let written = [CLAUDE, CODEX].map(|file| read(&root, file));
    transcript.run("", &terminal, &["init", "--yes"]);
    assert_eq!(
        [CLAUDE, CODEX].map(|file| read(&root, file)),
        written,
        "twice changes nothing"
    );
    transcript.run("", &terminal, &["init", "--remove", "--yes"]);
    assert!(
        !root.join(".claude").exists() && !root.join(CODEX).exists(),
        "nothing is left"
    );
    transcript.run("", &terminal, &["init", "--host", "emacs"]);
    transcript.check("init");
    // Codex skips hooks with another text until each user trusts them again.
    insta::with_settings!({prepend_module_to_snapshot => false, omit_expression => true}, {
        insta::assert_snapshot!("hooks_of_codex", written[1]);
    });
}

#[test]
fn hooks_and_comments_of_the_user_stay() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    let own = "{\n  // mine\n  \"hooks\": {\n    \"Stop\": [{\"hooks\": [{\"type\": \"command\", \"command\": \"beep\"}]}]\n  },\n  \
               \"model\": \"opus\"\n}\n";
    std::fs::create_dir(root.join(".claude")).unwrap();
    std::fs::write(root.join(CLAUDE), own).unwrap();
    std::fs::set_permissions(root.join(CLAUDE), PermissionsExt::from_mode(0o666)).unwrap();
    assert_eq!(terminal.run(&["init", "--host", "claude-code", "--yes"]).exit, 0);
    let mode = root.join(CLAUDE).metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o666, "the umask doesn't apply to an existing file");
    let text = read(&root, CLAUDE);
    assert!(
        text.contains("\n  // mine\n") && text.contains("beep") && text.contains("agentcoord hook"),
        "{text}"
    );
    assert_eq!(
        terminal
            .run(&["init", "--host", "claude-code", "--yes", "--remove"])
            .exit,
        0
    );
    assert_eq!(read(&root, CLAUDE), own);
}

#[test]
fn every_program_is_set_up_and_removed_again() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    std::fs::create_dir(root.join(".gemini")).unwrap();
    let own = "{\n  \"theme\": \"dark\"\n}\n";
    std::fs::write(root.join(".gemini/settings.json"), own).unwrap();
    let words = everything();
    let files = terminal.data(&words)["files"].take();
    assert!(
        files.as_array().unwrap().iter().all(|file| file["change"] != "none"),
        "{files}"
    );
    let gemini: Value = serde_json::from_str(&read(&root, ".gemini/settings.json")).unwrap();
    assert!(gemini["hooks"]["BeforeTool"][0]["matcher"].is_string() && gemini["mcpServers"]["agentcoord"].is_object());
    assert!(
        !gemini["hooks"].to_string().contains("$PATH"),
        "Gemini CLI replaces it, and the value can have spaces"
    );
    let cursor: Value = serde_json::from_str(&read(&root, ".cursor/hooks.json")).unwrap();
    assert!(
        cursor["version"] == 1 && cursor["hooks"]["preToolUse"][0]["command"].is_string(),
        "{cursor}"
    );
    assert!(read(&root, ".opencode/plugins/agentcoord.js").contains("tool.execute.before"));
    let windsurf = read(&root, ".windsurf/hooks.json");
    assert!(
        windsurf.contains("agentcoord hook windsurf || { [ $? -eq 2 ] && exit 2;"),
        "{windsurf}"
    );
    let cline = root
        .join(".clinerules/hooks/PreToolUse")
        .metadata()
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(cline & 0o111, 0o111, "Cline runs it");
    assert!(terminal.data(&words)["written"] == false, "twice changes nothing");
    terminal.data(&["init", "--yes", "--remove"]);
    assert_eq!(read(&root, ".gemini/settings.json"), own);
    let left = std::fs::read_dir(&root)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut left: Vec<String> = left.collect();
    left.sort();
    assert_eq!(left, [".gemini", ".git", "src"]);
}

#[test]
fn plugin_of_claude_code_is_what_init_writes() {
    let plugin = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/claude-code");
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    terminal.data(&["init", "--host", "claude-code", "--yes"]);
    assert_eq!(read(&plugin, "hooks/hooks.json"), read(&root, CLAUDE));
    assert_eq!(read(&plugin, ".mcp.json"), read(&root, ".mcp.json"));
    let skill = read(&plugin, "skills/agentcoord/SKILL.md");
    assert!(
        skill.ends_with(&terminal.run(&["help", "agents"]).stdout),
        "agentcoord help agents"
    );
}

#[test]
fn answer_of_a_person_decides() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let said = terminal.typing("n", &["init", "--host", "codex"]);
    assert!(
        said.exit == 5 && said.stderr.contains("Make these changes? [y/N]"),
        "{}",
        said.stderr
    );
    assert!(!repository.root().join(CODEX).exists());
    assert_eq!(terminal.typing("y", &["init", "--host", "codex"]).exit, 0);
    assert!(repository.root().join(CODEX).exists());
}

#[test]
fn file_that_cannot_be_changed_safely_stops_no_other() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    let init = ["init", "--host", "claude-code", "--host", "codex", "--yes"];
    let missing = |why: &str| {
        let said = terminal.run(&init);
        assert!(
            said.exit == 2 && said.stdout.contains("missing .codex/") && said.stdout.contains(why),
            "{}",
            said.stdout
        );
        assert!(
            root.join(CLAUDE).exists() && !said.stdout.contains("keep    .codex/hooks.json"),
            "{}",
            said.stdout
        );
        assert_eq!(
            terminal
                .run(&["init", "--host", "claude-code", "--remove", "--yes"])
                .exit,
            0
        );
    };
    std::fs::create_dir(root.join(".codex")).unwrap();
    for (text, why) in [
        ("{\"hooks\": ", "on line 1"),
        ("[]", "it does not contain an object"),
        ("{\"hooks\": {\"Stop\": 1}}", "`hooks.Stop` is not a list"),
        ("\u{0}", "on line 1"),
    ] {
        std::fs::write(root.join(CODEX), text).unwrap();
        missing(why);
        assert_eq!(read(&root, CODEX), text);
    }
    std::fs::write(root.join(CODEX), "{}").unwrap();
    std::fs::set_permissions(root.join(CODEX), std::fs::Permissions::from_mode(0o444)).unwrap();
    missing("it is read-only");
    std::fs::remove_file(root.join(CODEX)).unwrap();
    std::fs::write(root.join(".codex/config.toml"), "[[hooks.Stop]]\n").unwrap();
    missing("reads only one of the two files");
    std::fs::remove_dir_all(root.join(".codex")).unwrap();
    symlink(root.parent().unwrap(), root.join(".codex")).unwrap();
    missing("outside the repository");
}

#[test]
fn files_of_earlier_versions_are_replaced_in_their_place() {
    let earlier = || {
        let repository = Repository::new();
        let root = repository.root();
        for (name, text) in texts(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/setup")) {
            let file = root.join(if name == "pre-commit" {
                ".git/hooks/pre-commit"
            } else {
                &name
            });
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(&file, text).unwrap();
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        repository
    };
    let (old, new) = (earlier(), Repository::new());
    for repository in [&old, &new] {
        assert_eq!(repository.terminal().run(&everything()).exit, 0);
    }
    // An event that an earlier version did not use can stand elsewhere in the file.
    let meaning = |text: &str| serde_json::from_str(text).unwrap_or_else(|_| json!(text));
    let (found, expected) = (texts(&old.root()), texts(&new.root()));
    assert_eq!(found.len(), expected.len());
    for ((file, found), (_, expected)) in found.iter().zip(&expected) {
        assert_eq!(meaning(found), meaning(expected), "{file}");
    }
    for repository in [&old, &earlier()] {
        assert_eq!(repository.terminal().run(&["init", "--remove", "--yes"]).exit, 0);
        assert_eq!(texts(&repository.root()), []);
    }
}

#[test]
fn hooks_that_only_sh_understands_are_replaced() {
    let (old, new) = (Repository::new(), Repository::new());
    std::fs::create_dir(old.root().join(".claude")).unwrap();
    std::fs::write(
        old.root().join(CLAUDE),
        include_str!("../../../../compat/setup-for-sh/settings.json"),
    )
    .unwrap();
    for repository in [&old, &old, &new] {
        repository.terminal().data(&["init", "--host", "claude-code", "--yes"]);
    }

    // An upgrade only changes the commands, so an entry keeps its status message.
    let upgraded = read(&old.root(), CLAUDE).replace("waiting for its turn", "waiting for a build slot");
    let parse = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
    assert_eq!(parse(&upgraded), parse(&read(&new.root(), CLAUDE)));
}

#[test]
fn hooks_find_the_command_where_installers_put_it() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    assert_eq!(terminal.run(&["init", "--host", "claude-code", "--yes"]).exit, 0);
    let bin = root.with_file_name("home").join(".cargo/bin");
    std::fs::create_dir_all(&bin).unwrap();
    symlink(env!("CARGO_BIN_EXE_agentcoord"), bin.join("agentcoord")).unwrap();
    // A program that was started from the desktop has this path.
    let desktop = terminal.variable("PATH", "/usr/bin:/bin");
    let edit = |shell: &str, session: &str| {
        let event = json!({"hook_event_name": "PreToolUse", "session_id": session, "cwd": root, "tool_name": "Edit",
            "tool_input": {"file_path": "src/a.rs"}});
        let mut hook = desktop
            .program(shell)
            .args(["-c", &command(&root, CLAUDE)])
            .stdin(Stdio::piped())
            .spawn()
            .unwrap();
        hook.stdin
            .take()
            .unwrap()
            .write_all(event.to_string().as_bytes())
            .unwrap();
        String::from_utf8(hook.wait_with_output().unwrap().stdout).unwrap()
    };
    for shell in ["sh", "bash"] {
        assert_eq!(edit(shell, "one"), "");
        assert!(edit(shell, "two").contains("src/a.rs is locked by claude-"), "{shell}");
    }
}

#[test]
fn hook_takes_its_event_where_the_command_is_missing() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    assert_eq!(terminal.run(&everything()).exit, 0);
    for shell in ["sh", "bash"] {
        // Claude Code hides stderr, and doesn't mind if its event isn't read.
        let claude = Command::new(shell)
            .args(["-c", &command(&root, CLAUDE)])
            .envs([("PATH", Path::new("/usr/bin:/bin")), ("HOME", &root)])
            .output()
            .unwrap();
        assert!(claude.status.success() && claude.stdout.is_empty(), "{claude:?}");

        for file in [CODEX, ".agents/plugins/agentcoord/hooks/hooks.json"] {
            let mut hook = Command::new(shell);
            hook.args(["-c", &command(&root, file)])
                .env_clear()
                .env("PATH", "/usr/bin:/bin")
                .env("HOME", &root);
            let mut hook = hook
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            // Some programs write late, and never end the event.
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
fn one_file_of_opencode_has_the_server() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    let own = "{\n  // mine\n  \"model\": \"x/y\",\n}\n";
    std::fs::write(root.join("opencode.jsonc"), own).unwrap();
    assert_eq!(terminal.run(&["init", "--host", "opencode", "--yes"]).exit, 0);
    assert!(read(&root, "opencode.jsonc").contains("agentcoord") && !root.join("opencode.json").exists());
    assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
    assert_eq!(read(&root, "opencode.jsonc"), own);
}

#[test]
fn git_hook_that_cannot_be_changed_is_named_with_what_to_do() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    let hook = root.join(".git/hooks/pre-commit");
    let shared = root.with_file_name("shared");
    for dir in [hook.parent().unwrap(), &shared] {
        std::fs::create_dir_all(dir).unwrap();
    }
    let init = |exit: i32, why: &str| {
        let said = terminal.run(&["init", "--host", "claude-code", "--yes"]);
        assert!(
            said.exit == exit && said.stdout.contains(why),
            "{} {}",
            said.exit,
            said.stdout
        );
        assert!(root.join(CLAUDE).exists());
    };
    let write = |text: &str, mode: u32| {
        std::fs::write(&hook, text).unwrap();
        std::fs::set_permissions(&hook, std::fs::Permissions::from_mode(mode)).unwrap();
    };
    write("#!/usr/bin/env python3\n", 0o755);
    init(2, "it is a `python3` script; make it run `agentcoord commit --check`");
    write(
        "#!/usr/bin/env python3\nrun(['agentcoord', 'commit', '--check'])\n",
        0o755,
    );
    init(0, "keep    .git/hooks/pre-commit");
    write("#!/bin/sh\n", 0o644);
    init(2, "git ignores the file, because it is not executable; run: chmod +x ");
    write("#!/bin/sh -e\n", 0o755);
    init(0, "change  .git/hooks/pre-commit");
    std::fs::write(
        root.join(".git/config"),
        format!("[core]\nhooksPath = {}\n", shared.display()),
    )
    .unwrap();
    init(
        2,
        "shared/pre-commit: `core.hooksPath` points outside this repository; add this line to the file: agentcoord ",
    );
    std::fs::write(
        shared.join("pre-commit"),
        "#!/bin/sh\nagentcoord commit --check || [ $? -ne 4 ] || exit 1\n",
    )
    .unwrap();
    std::fs::set_permissions(shared.join("pre-commit"), std::fs::Permissions::from_mode(0o755)).unwrap();
    init(0, "keep    .claude/settings.json");
}

#[test]
fn git_hook_that_pre_commit_has_moved_is_found_and_removed() {
    let repository = Repository::new();
    let (root, terminal) = (repository.root(), repository.terminal());
    let init = ["init", "--host", "claude-code", "--yes"];
    assert_eq!(terminal.run(&init).exit, 0);
    let hook = root.join(".git/hooks/pre-commit");
    std::fs::rename(&hook, hook.with_extension("legacy")).unwrap();
    std::fs::write(&hook, "#!/bin/sh\n").unwrap();
    std::fs::set_permissions(&hook, std::fs::Permissions::from_mode(0o755)).unwrap();
    let said = terminal.run(&init);
    assert!(
        said.exit == 0 && said.stdout.contains("keep    .git/hooks/pre-commit.legacy"),
        "{}",
        said.stdout
    );
    assert_eq!(
        read(&root, ".git/hooks/pre-commit"),
        "#!/bin/sh\n",
        "one check is enough"
    );
    assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
    assert!(!hook.with_extension("legacy").exists());
}

/// The settings of a repository, below its root.
const SETTINGS: &str = ".agentcoord/config.toml";

/// Returns a repository of a project with tests, and its files.
fn project() -> Repository {
    let repository = Repository::new();
    std::fs::write(repository.root().join("Makefile"), "test:\n\ttrue\n").unwrap();
    repository
}

#[test]
fn check_that_a_person_lets_init_write_needs_no_second_answer() {
    let repository = project();
    let (root, terminal) = (repository.root(), repository.terminal());
    let said = terminal.typing("y", &["init", "--host", "codex"]);
    assert!(
        said.stderr
            .contains("create  .agentcoord/config.toml   agentcoord try: make test"),
        "{}",
        said.stderr
    );
    assert!(!said.stdout.contains("agentcoord trust"), "{}", said.stdout);
    let check = |terminal: &Terminal| {
        let settings = terminal.data(&["config", "show"])["items"].take();
        let check = settings
            .as_array()
            .unwrap()
            .iter()
            .find(|item| item["key"] == "check")
            .unwrap()
            .clone();
        (check["value"].clone(), check["counts"].clone())
    };
    assert_eq!(check(&terminal), (json!("make test"), json!(true)));
    let changed = read(&root, SETTINGS).replace("make test", "make evil");
    std::fs::write(root.join(SETTINGS), &changed).unwrap();
    assert_eq!(check(&terminal), (json!("make evil"), json!(false)));
    terminal.data(&["tasks"]);
    assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
    assert_eq!(
        read(&root, SETTINGS),
        changed,
        "a line that a person has changed is theirs"
    );
}

#[test]
fn check_is_approved_by_people_and_covers_no_other_setting() {
    let repository = project();
    let (root, terminal) = (repository.root(), repository.terminal());
    let init = ["init", "--host", "codex", "--yes"];
    let said = terminal.clone().variable("AI_AGENT", "1").run(&init);
    assert!(
        said.exit == 0
            && said
                .stdout
                .contains("needs to approve the check once: agentcoord trust"),
        "{}",
        said.stdout
    );
    let own = "# ours\nnamespace = 'shop'\n\n[hooks]\nmode = 'warn'\n";
    std::fs::write(root.join(SETTINGS), own).unwrap();
    let said = terminal.run(&init);
    assert!(
        said.exit == 0 && said.stdout.contains("agentcoord trust"),
        "{}",
        said.stdout
    );
    assert_eq!(terminal.run(&["tasks"]).exit, 5, "nobody has seen the namespace");
    assert!(read(&root, SETTINGS).ends_with(own), "comments and keys stay");
    assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
    assert_eq!(read(&root, SETTINGS), own);
    // After a yes to the store, a new check stops only what runs it.
    assert_eq!(terminal.typing("y", &["trust"]).exit, 0);
    std::fs::write(root.join(SETTINGS), format!("check = 'make all'\n{own}")).unwrap();
    terminal.data(&["tasks"]);
    assert_eq!(terminal.run(&init).exit, 0);
    assert!(
        read(&root, SETTINGS).starts_with("check = 'make all'\n"),
        "a check that is there stays"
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
        (CLAUDE, "agentcoord hook", "make lint; agentcoord hook"),
        (".mcp.json", "\"mcp\"", "\"mcp\", \"-v\""),
        (plugin, "return {}", "return { mine: true }"),
        (".git/hooks/pre-commit", "exit 1", "exit 2"),
        (".agentcoord/config.toml", "cargo test", "cargo test --all"),
    ];
    for (file, old, new) in edits {
        std::fs::write(root.join(file), read(&root, file).replace(old, new)).unwrap();
    }
    let read_all = || edits.map(|(file, ..)| read(&root, file));
    let edited = read_all();

    for command in [&["init", "--yes"][..], &["doctor", "--fix"]] {
        let said = terminal.run(command).stdout;
        assert!(said.contains("regenerate"), "{said}");
        assert_eq!(read_all(), edited);
    }

    let said = terminal.run(&["init", "--remove", "--yes"]).stdout;
    assert_eq!(read_all(), edited);
    for (file, ..) in edits {
        assert!(said.contains(&format!("in {file}, because")), "{said}");
    }
}
