//! Ways past a lock, as real programs take them: an agent holds a file, and another one changes it by something else than a
//! plain edit. Each table is one kind of way, and a new case is a new line.

use std::io::Write;
use std::path::PathBuf;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::conversation::{Conversation, refused, told};
use crate::hooks::{PLACE, change};
use crate::terminal::{Repository, Terminal, hook, named_pipe};

/// A repository of git with two worktrees, one of them inside of the first.
pub(crate) struct Scene {
    repository: Repository,
    pub(crate) terminal: Terminal,
}

impl Scene {
    pub(crate) fn new() -> Self {
        let repository = Repository::new();
        std::fs::write(
            repository.root().with_file_name("home").join(".gitconfig"),
            "[user]\nname = t\nemail = t@t\n",
        )
        .unwrap();
        let scene = Self {
            terminal: repository.terminal(),
            repository,
        };
        scene.git(".", &["init", "--quiet", "--initial-branch", "main"]);
        for file in ["a.rs", "b.rs", "src/a.rs", "src/b.rs", "src/deep/c.rs"] {
            let path = scene.path(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "old\n").unwrap();
        }
        scene.git(".", &["add", "."]);
        scene.git(".", &["commit", "--quiet", "--message", "start"]);
        scene.git(".", &["worktree", "add", "--quiet", "../linked"]);
        scene.git(".", &["worktree", "add", "--quiet", ".claude/worktrees/nested"]);
        scene
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.repository.root().join(file)
    }

    pub(crate) fn git(&self, directory: &str, words: &[&str]) -> String {
        let output = self
            .terminal
            .clone()
            .directory(directory)
            .program("git")
            .args(words)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "git {words:?}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns a conversation in a directory of the repository.
    pub(crate) fn agent(&self, program: &'static str, session: &'static str, directory: &str) -> Conversation {
        let root = self.path(directory).canonicalize().unwrap();
        Conversation {
            terminal: self.terminal.clone(),
            root,
            program,
            session,
            subagent: None,
        }
    }
}

/// Returns whether a program's answer refuses the tool.
fn is_refused(answer: &Value) -> bool {
    answer["hookSpecificOutput"]["permissionDecision"] == "deny"
        || answer["decision"] == "deny"
        || answer["permission"] == "deny"
        || answer["cancel"] == true
}

const PATCH: &str = "*** Begin Patch\n*** Update File: src/a.rs\n@@\n-old\n+new\n*** End Patch";

/// A program, its event before a tool, the tool, and arguments by which it changes `src/a.rs`.
#[test]
fn tools_of_all_programs_are_refused_a_held_file() {
    let scene = Scene::new();
    scene.agent("claude-code", "holder", ".").edit("src/a.rs");
    let absolute = format!("{PLACE}/src/a.rs");
    for (program, event, tool, input) in [
        // Copilot CLI runs the hooks of Claude Code. With a GPT model, the arguments are a patch.
        ("claude-code", "PreToolUse", "Edit", json!(PATCH)),
        (
            "claude-code",
            "PreToolUse",
            "multi_replace_string_in_file",
            json!({"replacements": [{"filePath": absolute}]}),
        ),
        (
            "claude-code",
            "PreToolUse",
            "apply_patch",
            json!({"input": PATCH, "explanation": "x"}),
        ),
        (
            "claude-code",
            "PreToolUse",
            "insert_edit_into_file",
            json!({"filePath": absolute, "code": "x"}),
        ),
        (
            "claude-code",
            "PreToolUse",
            "edit_notebook_file",
            json!({"filePath": absolute}),
        ),
        (
            "claude-code",
            "PreToolUse",
            "PowerShell",
            json!({"command": "echo x > src/a.rs"}),
        ),
        (
            "claude-code",
            "PreToolUse",
            "Monitor",
            json!({"command": "echo x | tee src/a.rs"}),
        ),
        ("codex", "PreToolUse", "apply_patch", json!({"command": PATCH})),
        (
            "codex",
            "PreToolUse",
            "Bash",
            json!({"command": ["bash", "-lc", "rm src/a.rs"]}),
        ),
        (
            "gemini",
            "BeforeTool",
            "run_shell_command",
            json!({"command": "echo x > a.rs", "dir_path": "src"}),
        ),
        (
            "opencode",
            "PreToolUse",
            "bash",
            json!({"command": "echo x > a.rs", "workdir": "src"}),
        ),
        ("opencode", "PreToolUse", "apply_patch", json!({"patchText": PATCH})),
        (
            "cursor",
            "preToolUse",
            "Shell",
            json!({"command": "rm a.rs", "cwd": absolute.trim_end_matches("/a.rs")}),
        ),
        ("kiro", "PreToolUse", "fs_append", json!({"path": "src/a.rs"})),
        (
            "kiro",
            "PreToolUse",
            "delete_file",
            json!({"path": "./src/../src/a.rs"}),
        ),
    ] {
        let other = scene.agent(program, "other", ".");
        let event = json!({"hook_event_name": event, "session_id": "other", "cwd": PLACE, "tool_name": tool,
            "tool_input": input});
        let said = other.send(event);
        let is_refused = said.exit == 2 || is_refused(&serde_json::from_str(&said.stdout).unwrap_or_default());
        assert!(is_refused, "{program} {tool} {input}: {}{}", said.stdout, said.stderr);
    }
    for (tool, input) in [
        ("apply_patch", json!({"input": PATCH})),
        ("run_commands", json!({"commands": ["rm src/a.rs"]})),
    ] {
        let event = json!({"hookName": "tool_call", "taskId": "t", "agent_id": "t", "parent_agent_id": null,
            "workspaceRoots": [PLACE], "tool_call": {"name": tool, "input": input}});
        let said = scene.agent("cline", "t", ".").send(event);
        assert!(is_refused(&serde_json::from_str(&said.stdout).unwrap()), "{tool}");
    }
    let elsewhere = scene.agent("gemini", "other", ".");
    let input = json!({"command": "echo x > a.rs", "dir_path": "src/deep"});
    assert_eq!(
        elsewhere.tool("BeforeTool", "run_shell_command", input),
        Value::Null,
        "another file of this name is free"
    );
}

/// Where the holder and the other agent stand, the file that is held, and a command that changes it.
#[test]
fn files_of_other_checkouts_are_held_there() {
    let scene = Scene::new();
    let nested = ".claude/worktrees/nested";
    for (number, (holder, file, other, command)) in [
        ("../linked", "src/a.rs", ".", "echo x > ../linked/src/a.rs"),
        ("../linked", "src/a.rs", ".", "sed -i s/a/b/ ../linked/src/a.rs"),
        ("../linked", "src/a.rs", ".", "cd ../linked && rm src/a.rs"),
        ("../linked", "src/a.rs", ".", "rm -rf ../linked/src"),
        ("../linked", "src/a.rs", ".", "rm -rf ../linked"),
        ("../linked", "src/a.rs", ".", "git worktree remove --force ../linked"),
        ("../linked", "src/a.rs", ".", "git -C ../linked reset --hard"),
        (
            "../linked",
            "src/a.rs",
            ".",
            "cd ../linked && git update-index --skip-worktree src/a.rs",
        ),
        (
            "../linked",
            "src/a.rs",
            ".",
            "git -C ../linked restore ':(glob)**/a.rs'",
        ),
        ("../linked", "src/a.rs", ".", "git -C ../linked rm -f 'src/*.rs'"),
        ("../linked", "src/a.rs", nested, "rm ../../../../linked/src/a.rs"),
        (nested, "src/b.rs", ".", "rm .claude/worktrees/nested/src/b.rs"),
        (
            nested,
            "src/b.rs",
            ".",
            "cd .claude/worktrees/nested && echo x > src/b.rs",
        ),
        (".", "b.rs", "../linked", "echo x > ../repo/b.rs"),
        (".", "b.rs", nested, "echo x > ../../../b.rs"),
    ]
    .into_iter()
    .enumerate()
    {
        let session = |name: &str| -> &'static str { format!("{name}-{number}").leak() };
        let holder = scene.agent("claude-code", session("holder"), holder);
        assert_eq!(holder.edit(file), Value::Null);
        let other = scene.agent("claude-code", session("other"), other);
        let answer = other.shell("PreToolUse", command);
        assert!(refused(&answer).contains(file), "{command}: {answer}");
        holder.fire("SessionEnd");
        other.fire("SessionEnd");
    }
    let one = scene.agent("claude-code", "one", "../linked");
    assert_eq!(one.edit("src/a.rs"), Value::Null);
    let other = scene.agent("claude-code", "other", ".");
    assert_eq!(
        other.shell("PreToolUse", "cat ../linked/src/a.rs > /dev/null; rm b.rs"),
        Value::Null
    );
}

#[test]
fn pattern_protects_however_many_files_it_matches() {
    let scene = Scene::new();
    for number in 0..700 {
        std::fs::write(scene.path(&format!("src/{number}.x")), "").unwrap();
        std::fs::write(scene.path(&format!("src/deep/{}.y", number % 70)), "").unwrap();
    }
    let (holder, other) = (
        scene.agent("claude-code", "holder", "."),
        scene.agent("claude-code", "other", "."),
    );
    holder.edit("src/7.x");
    holder.edit("src/deep/7.y");
    assert!(refused(&other.shell("PreToolUse", "rm -f src/deep/*.y")).contains("src/deep/7.y is locked by"));
    assert!(refused(&other.shell("PreToolUse", "rm -f src/*.x")).contains("src/7.x"));
    assert_eq!(
        holder.terminal.data(&["locks"])["items"].as_array().unwrap().len(),
        2,
        "a refused change holds nothing"
    );
    holder.fire("SessionEnd");
    let sweep = "rm -f src/*.x";
    assert_eq!(other.shell("PreToolUse", sweep), Value::Null);
    let after = other.shell("PostToolUse", sweep);
    assert!(
        told(&after).starts_with("Free now, after your edit was refused: src/7.x"),
        "{after}"
    );
    let third = scene.agent("claude-code", "third", ".");
    assert_eq!(
        third.edit("src/a.rs"),
        Value::Null,
        "a directory is locked only while the command runs"
    );
}

/// What happens to a held file while another agent's command runs.
#[test]
fn every_change_of_a_held_file_is_told() {
    let scene = Scene::new();
    let (holder, other) = (
        scene.agent("claude-code", "holder", "."),
        scene.agent("claude-code", "other", "."),
    );
    let bash = |event: &str, id: &str, command: &str| {
        other.answer(
            json!({"hook_event_name": event, "cwd": PLACE, "tool_name": "Bash", "tool_use_id": id,
            "tool_input": {"command": command}}),
        )
    };
    let file = scene.path("src/a.rs");
    let tell = |what: &str, answer: &Value| {
        assert!(told(answer).contains("src/a.rs, which claude-"), "{what}: {answer}");
        let heard = holder.shell("PostToolUse", "true");
        assert!(
            told(&heard).contains("src/a.rs, which you hold, has"),
            "{what}: {heard}"
        );
    };
    let hold = || {
        holder.edit("src/a.rs");
        std::fs::write(&file, "held\n").unwrap();
        holder.edited("src/a.rs");
    };
    hold();
    bash("PreToolUse", "1", "python3 gen.py");
    change(&file);
    tell(
        "a command that fails",
        &bash("PostToolUseFailure", "1", "python3 gen.py"),
    );

    hold();
    bash("PreToolUse", "1", "python3 gen.py");
    bash("PreToolUse", "2", "python3 gen.py");
    change(&file);
    tell(
        "two at the same time, the second ends first",
        &bash("PostToolUse", "2", "python3 gen.py"),
    );
    assert_eq!(bash("PostToolUse", "3", "never began"), Value::Null);

    hold();
    bash("PreToolUse", "1", "python3 gen.py");
    let older = scene.path("older");
    std::fs::write(&older, "older\n").unwrap();
    std::fs::File::options()
        .write(true)
        .open(&older)
        .unwrap()
        .set_modified(std::time::UNIX_EPOCH)
        .unwrap();
    change(&file);
    std::fs::rename(older, &file).unwrap();
    tell(
        "an older file in its place",
        &bash("PostToolUse", "1", "python3 gen.py"),
    );

    hold();
    bash("PreToolUse", "1", "python3 gen.py");
    change(&file);
    std::fs::remove_file(&file).unwrap();
    change(&scene.path("src/another"));
    tell("its end", &bash("PostToolUse", "1", "python3 gen.py"));

    std::fs::write(&file, "").unwrap();
    hold();
    bash("PreToolUse", "1", "python3 gen.py &");
    assert_eq!(bash("PostToolUse", "1", "python3 gen.py &"), Value::Null);
    change(&file);
    tell("a command in the background", &other.edited("src/b.rs"));
}

/// A command changes a file in another checkout than its own, by a name that its text does not show.
#[test]
fn changes_in_other_checkouts_are_told_too() {
    let scene = Scene::new();
    let (holder, other) = (
        scene.agent("claude-code", "holder", "../linked"),
        scene.agent("claude-code", "other", "."),
    );
    holder.edit("src/a.rs");
    holder.edited("src/a.rs");
    assert_eq!(other.shell("PreToolUse", "python3 gen.py"), Value::Null);
    change(&scene.path("../linked/src/a.rs"));
    let answer = other.shell("PostToolUse", "python3 gen.py");
    let linked = scene.path("../linked").canonicalize().unwrap().join("src/a.rs");
    assert!(
        told(&answer).starts_with(&format!("{}, which claude-", linked.display())),
        "{answer}"
    );
    assert!(told(&holder.shell("PostToolUse", "true")).contains("src/a.rs, which you hold, has changed"));
    assert_eq!(holder.shell("PostToolUse", "true"), Value::Null, "once");
}

#[test]
fn commit_in_one_checkout_leaves_the_locks_of_the_others() {
    let scene = Scene::new();
    let (here, there) = (
        scene.agent("claude-code", "one", "."),
        scene.agent("claude-code", "one", "../linked"),
    );
    for conversation in [&here, &there] {
        conversation.edit("a.rs");
        std::fs::write(conversation.root.join("a.rs"), "work\n").unwrap();
        conversation.edited("a.rs");
    }
    let shell = scene
        .terminal
        .clone()
        .variable("CLAUDE_CODE_SESSION_ID", "one")
        .directory("../linked");
    assert_eq!(
        shell.data(&["commit", "-m", "x"])["released"],
        serde_json::json!(["a.rs"])
    );
    assert!(refused(&scene.agent("claude-code", "other", ".").edit("a.rs")).contains("a.rs is locked by"));
}

#[test]
fn commits_of_other_agents_are_not_replaced() {
    let scene = Scene::new();
    let (one, two) = (
        scene.agent("claude-code", "one", "."),
        scene.agent("claude-code", "two", "."),
    );
    one.shell("PreToolUse", "git commit -m one");
    scene.git(".", &["commit", "--quiet", "--allow-empty", "--message", "one"]);
    one.shell("PostToolUse", "git commit -m one");
    for command in [
        "git commit --amend -m two",
        "git reset --soft HEAD~1",
        "git reset HEAD^",
        "git reset --hard HEAD^",
    ] {
        let answer = two.shell("PreToolUse", command);
        assert!(
            refused(&answer).contains(&format!("which {} has made", one.name())),
            "{command}: {answer}"
        );
        assert_eq!(one.shell("PreToolUse", command), Value::Null, "its own commit");
    }
    assert_eq!(two.shell("PreToolUse", "git reset a.rs"), Value::Null);
}

#[test]
fn holder_is_told_before_it_edits_a_file_that_something_has_changed() {
    let scene = Scene::new();
    let holder = scene.agent("claude-code", "holder", ".");
    holder.edit("src/a.rs");
    holder.edited("src/a.rs");
    assert_eq!(holder.edit("src/a.rs"), Value::Null);
    holder.edited("src/a.rs");
    change(&scene.path("src/a.rs"));
    let answer = holder.edit("src/a.rs");
    assert!(
        told(&answer).contains("src/a.rs, which you hold, has changed since your last edit"),
        "{answer}"
    );
    holder.edited("src/a.rs");
    holder.shell("PreToolUse", "make format");
    change(&scene.path("src/a.rs"));
    holder.shell("PostToolUse", "make format");
    assert_eq!(holder.edit("src/a.rs"), Value::Null, "its own command did it");
}

#[test]
fn holder_is_told_of_a_change_however_long_ago_its_own_edit_was() {
    let scene = Scene::new();
    let holder = scene.agent("claude-code", "holder", ".");
    holder.edit("src/a.rs");
    holder.edited("src/a.rs");
    // As if the edit was hours ago, and other work has renewed the lock since.
    for note in std::fs::read_dir(scene.path(".git/agentcoord/hooks")).unwrap() {
        let path = note.unwrap().path();
        let mut known: Value = serde_json::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
        known["files"]
            .as_object_mut()
            .unwrap()
            .values_mut()
            .for_each(|touch| touch["at"] = json!(1));
        std::fs::write(&path, known.to_string()).unwrap();
    }
    assert_eq!(holder.shell("PostToolUse", "true"), Value::Null);
    holder.edit("src/b.rs");
    holder.edited("src/b.rs");
    change(&scene.path("src/a.rs"));
    let answer = holder.shell("PostToolUse", "true");
    assert!(
        told(&answer).contains("src/a.rs, which you hold, has changed since your last edit"),
        "{answer}"
    );
}

#[test]
fn entries_of_the_stash_belong_to_the_agent_that_made_them() {
    let scene = Scene::new();
    let (one, two) = (
        scene.agent("claude-code", "one", "../linked"),
        scene.agent("claude-code", "two", ".claude/worktrees/nested"),
    );
    one.edit("src/a.rs");
    std::fs::write(scene.path("../linked/src/a.rs"), "work\n").unwrap();
    one.shell("PreToolUse", "git stash");
    scene.git("../linked", &["stash", "--quiet"]);
    one.shell("PostToolUse", "git stash");
    for command in [
        "git stash pop",
        "git stash drop",
        "git stash clear",
        "git stash apply stash@{0}",
    ] {
        let answer = two.shell("PreToolUse", command);
        assert!(
            refused(&answer).contains(&format!("` takes changes that {} has stashed", one.name())),
            "{answer}"
        );
    }
    std::fs::write(scene.path(".claude/worktrees/nested/b.rs"), "work\n").unwrap();
    two.shell("PreToolUse", "git stash");
    scene.git(".claude/worktrees/nested", &["stash", "--quiet"]);
    two.shell("PostToolUse", "git stash");
    assert_eq!(two.shell("PreToolUse", "git stash pop"), Value::Null);
    assert!(refused(&one.shell("PreToolUse", "git stash pop")).contains("Yours is stash@{1}"));
    assert_eq!(one.shell("PreToolUse", "git stash pop stash@{1}"), Value::Null);
}

#[test]
fn rebase_of_another_agent_takes_no_commits() {
    let scene = Scene::new();
    scene.git(".", &["switch", "--quiet", "--create", "topic"]);
    std::fs::write(scene.path("a.rs"), "topic\n").unwrap();
    scene.git(".", &["commit", "--quiet", "--all", "--message", "topic"]);
    scene.git(".", &["switch", "--quiet", "main"]);
    std::fs::write(scene.path("a.rs"), "main\n").unwrap();
    scene.git(".", &["commit", "--quiet", "--all", "--message", "main"]);
    let (one, two) = (
        scene.agent("claude-code", "one", "."),
        scene.agent("claude-code", "two", "."),
    );
    one.shell("PreToolUse", "git rebase topic");
    let rebase = scene
        .terminal
        .program("git")
        .args(["rebase", "topic"])
        .output()
        .unwrap();
    assert!(!rebase.status.success(), "it stops at a conflict");
    one.shell("PostToolUse", "git rebase topic");
    let answer = two.shell("PreToolUse", "git add b.rs && git commit -m x");
    assert!(
        refused(&answer).contains(&format!("the rebase that {} has under way", one.name())),
        "{answer}"
    );
    assert_eq!(one.shell("PreToolUse", "git rebase --continue"), Value::Null);
    scene.git(".", &["rebase", "--abort"]);
    assert_eq!(two.shell("PreToolUse", "git commit -m x"), Value::Null);
}

/// Events of a subagent that has a session of its own.
#[test]
fn subagent_with_its_own_session_is_below_its_agent() {
    let scene = Scene::new();
    let edit = |program: &'static str, event: &str, tool: &str, fields: Value| {
        let mut event = json!({"hook_event_name": event, "cwd": PLACE, "tool_name": tool,
            "tool_input": {"file_path": format!("{PLACE}/src/a.rs")}});
        event
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        let said = scene.agent(program, "", ".").send(event);
        is_refused(&serde_json::from_str(&said.stdout).unwrap_or_default())
    };
    let copilot = |fields| edit("claude-code", "PreToolUse", "Edit", fields);
    let time = "2026-12-23T19:05:15Z";
    assert!(!copilot(json!({"session_id": "P", "timestamp": time})));
    assert!(!copilot(
        json!({"session_id": "C", "timestamp": time, "agent_id": "C", "parent_agent_id": "P"})
    ));
    assert!(copilot(
        json!({"session_id": "D", "timestamp": time, "agent_id": "D", "parent_agent_id": "P"})
    ));
    assert!(copilot(json!({"session_id": "Q", "timestamp": time})));
    scene
        .agent("claude-code", "P", ".")
        .answer(json!({"hook_event_name": "SessionEnd", "cwd": PLACE, "timestamp": time}));

    let cursor = |fields| edit("cursor", "preToolUse", "Write", fields);
    assert!(!cursor(json!({"session_id": "chat"})));
    let begin = json!({"hook_event_name": "subagentStart", "cwd": PLACE, "session_id": "chat", "subagent_id": "worker",
        "subagent_type": "explore", "parent_conversation_id": "chat"});
    scene.agent("cursor", "chat", ".").send(begin);
    assert!(!cursor(json!({"session_id": "worker"})));
    assert!(cursor(json!({"session_id": "stranger"})));
}

/// Calls hooks from a process that has the name of a coding agent.
fn in_program(scene: &Scene, name: &str, script: &str) -> String {
    let program = scene.path(".git").join(name);
    std::fs::create_dir_all(program.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
    let event = r#"event() { printf '{"session_id":"%s","cwd":"%s","hook_event_name":"%s","tool_name":"Edit","tool_input":{"file_path":"%s/src/a.rs"}}' "$1" "$PWD" "$2" "$PWD" | $AC hook claude-code; }"#;
    let terminal = scene.terminal.clone().variable("AC", env!("CARGO_BIN_EXE_agentcoord"));
    let output = terminal
        .program(program)
        .args(["-c", &format!("{event}\n{script}\ntrue")])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn conversation_is_over_when_its_process_begins_another_one() {
    let scene = Scene::new();
    let script = "event old SessionStart >/dev/null; event old PreToolUse; event new SessionStart >/dev/null; event new PreToolUse";
    assert_eq!(in_program(&scene, "claude", script), "");
}

#[test]
fn conversation_in_two_processes_is_two_agents() {
    let scene = Scene::new();
    let fifo = scene.path(".git/go");
    named_pipe(&fifo);
    let first = std::thread::scope(|scope| {
        let holder = scope.spawn(|| {
            in_program(
                &scene,
                "claude",
                "event one SessionStart >/dev/null; event one PreToolUse; echo > .git/go; read x < .git/go",
            )
        });
        std::fs::read_to_string(&fifo).unwrap();
        let said = in_program(&scene, "second/claude", "event one SessionStart; event one PreToolUse");
        std::fs::write(&fifo, "end\n").unwrap();
        assert_eq!(holder.join().unwrap(), "");
        said
    });
    assert!(first.contains("This conversation also runs in process"), "{first}");
    assert!(first.contains("src/a.rs is locked by claude-"), "{first}");
}

/// An event ends with its last brace, and the program may keep its pipe open.
#[test]
fn event_is_complete_with_its_last_brace() {
    let scene = Scene::new();
    let mut child = scene
        .terminal
        .command(&["hook", "claude-code"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let event = json!({"hook_event_name": "SessionStart", "session_id": "s", "cwd": scene.path(".")});
    let mut pipe = child.stdin.take().unwrap();
    pipe.write_all(event.to_string().as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    drop(pipe);
    assert!(String::from_utf8(output.stdout).unwrap().contains("You are claude-"));
}

/// Events that have nothing for a hook leave no problem for `doctor`, and unreadable ones do.
#[test]
fn only_events_that_mean_nothing_are_problems() {
    let scene = Scene::new();
    let calls = scene.path(".git/agentcoord/hook-calls/claude-code");
    let send = |event: &Value| {
        let text = event
            .to_string()
            .replace(PLACE, scene.repository.root().to_str().unwrap());
        let said = hook(&scene.terminal, &["hook", "claude-code"], text.as_bytes());
        assert_eq!(said.exit, 0);
        (
            said.stdout,
            std::fs::read_to_string(&calls).unwrap_or_default().contains("what"),
        )
    };
    for event in [
        json!({"hookName": "PermissionRequest", "sessionId": "s", "toolName": "edit", "cwd": PLACE}),
        json!({"hook_event_name": "preToolUse", "cursor_version": "3.1", "session_id": "s", "cwd": PLACE}),
        json!({"hook_event_name": "Newer", "session_id": "s", "cwd": PLACE}),
    ] {
        assert_eq!(send(&event), (String::new(), false), "{event}");
    }
    assert_eq!(send(&json!({"event": 7})), (String::new(), true));
    let unreadable = json!({"hook_event_name": "PreToolUse", "session_id": "s", "cwd": PLACE, "tool_name": "Edit",
        "tool_input": {"unheard_of": "src/a.rs"}});
    assert!(
        send(&unreadable)
            .0
            .contains("named its files in a form that this version does not know")
    );
}

#[test]
fn first_calls_of_an_mcp_client_are_one_agent() {
    let scene = Scene::new();
    let mut lines = vec![
        json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"protocolVersion": "2025-06-18",
            "capabilities": {}, "clientInfo": {"name": "t", "version": "1"}}}),
        json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
    ];
    lines.extend((0..8).map(|number| {
        json!({"jsonrpc": "2.0", "id": number + 2, "method": "tools/call",
            "params": {"name": "lock_acquire", "arguments": {"paths": [format!("{number}.rs")], "intent": "x"}}})
    }));
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    hook(&scene.terminal, &["--as", "amber", "mcp"], text.as_bytes());
    // Options after the command reach the tools too, so this agent stays in its namespace.
    hook(
        &scene.terminal,
        &["--as", "heron", "mcp", "--namespace", "other"],
        text.as_bytes(),
    );
    let agents = scene.terminal.data(&["agents", "list", "--all"]);
    let names: Vec<&str> = agents["items"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|agent| agent["name"].as_str())
        .collect();
    assert_eq!(names, ["amber"]);
}

#[test]
fn session_learns_which_files_everybody_changes() {
    let scene = Scene::new();
    for number in 0..4 {
        std::fs::write(scene.path("a.rs"), format!("{number}\n")).unwrap();
        std::fs::write(scene.path(&format!("src/{number}.rs")), "").unwrap();
        scene.git(".", &["add", "."]);
        scene.git(".", &["commit", "--quiet", "--message", "change"]);
    }
    let begin = scene.agent("claude-code", "one", ".").fire("SessionStart");
    assert!(
        told(&begin).contains("All agents change these files, so edit them last: a.rs\n"),
        "{begin}"
    );
}
