//! Ways past a lock, as real programs take them: an agent holds a file, and another one changes it by something else than a
//! plain edit. Each table is one kind of way, and a new case is a new line.

use serde_json::{Value, json};

use crate::support::conversation::{PLACE, refused, told};
use crate::support::scene::{Scene, is_refused};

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
fn exclusions_in_pathspecs_reach_as_far_as_they_do_in_git() {
    let scene = Scene::new();
    let holder = scene.agent("claude-code", "holder", ".");
    let other = scene.agent("claude-code", "other", ".");
    other.run("mkdir docs && touch docs/a.md docs/b.md && git add docs && git commit -qm docs");
    holder.write("src/a.rs", "work\n");
    holder.write("src/new.rs", "work\n");
    other.run("echo '*.log' >> .git/info/exclude");
    holder.write("run.log", "work\n");

    for (command, file) in [
        ("cd docs && git restore ':!a.md'", "src/a.rs"),
        ("cd docs && git checkout HEAD -- ':^a.md'", "src/a.rs"),
        ("cd docs && git stash push -- ':(exclude)a.md'", "src/a.rs"),
        ("cd docs && git stash push -u -- ':!../src/a.rs'", "src/new.rs"),
        ("git stash push -u -- '*/new.rs'", "src/new.rs"),
        ("git stash push --all -- . ':!src'", "run.log"),
        ("git restore . ':!docs'", "src/a.rs"),
        ("git clean -f ':!docs'", "src/new.rs"),
    ] {
        let response = other.shell("PreToolUse", command);
        assert!(refused(&response).contains(file), "{command}: {response}");
    }
    for command in [
        "git restore ':!src'",
        "git restore . ':!src'",
        "cd docs && git restore . ':!a.md'",
        "cd docs && git clean -f ':!a.md'",
        "cd docs && git rm -r ':!a.md'",
    ] {
        let response = other.shell("PreToolUse", command);
        assert!(
            response["hookSpecificOutput"]["permissionDecision"].is_null(),
            "{command}: {response}"
        );
    }
}

#[test]
fn exclusion_does_not_let_a_stash_take_held_files_in_a_large_checkout() {
    let scene = Scene::new();
    for number in 0..2_100 {
        let directory = scene.path(&format!("data/{}", number % 10));
        std::fs::create_dir_all(&directory).unwrap();
        std::fs::write(directory.join(number.to_string()), "").unwrap();
    }
    let holder = scene.agent("claude-code", "holder", ".");
    let other = scene.agent("claude-code", "other", ".");
    holder.write("src/a.rs", "work\n");

    assert!(refused(&other.shell("PreToolUse", "git stash push -u -- . ':!docs'")).contains("src/a.rs"));
}

#[test]
fn pattern_protects_however_many_files_it_matches() {
    let scene = Scene::new();
    for number in 0..700 {
        std::fs::write(scene.path(&format!("src/{number}.x")), "").unwrap();
        std::fs::write(scene.path(&format!("src/deep/{}.y", number % 70)), "").unwrap();
    }
    let holder = scene.agent("claude-code", "holder", ".");
    let other = scene.agent("claude-code", "other", ".");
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
        told(&after).starts_with("Files you were blocked from editing are now free: src/7.x"),
        "{after}"
    );
    let third = scene.agent("claude-code", "third", ".");
    assert_eq!(
        third.edit("src/a.rs"),
        Value::Null,
        "a directory is locked only while the command runs"
    );
}

#[test]
fn commit_in_one_checkout_leaves_the_locks_of_the_others() {
    let scene = Scene::new();
    let here = scene.agent("claude-code", "one", ".");
    let there = scene.agent("claude-code", "one", "../linked");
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
