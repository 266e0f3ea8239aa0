//! The hooks only give advice that the agent can follow, in a team or in a sandbox.

use agentcoord_caller::mark_team_worktree;
use serde_json::Value;

use crate::hooks::change;
use crate::support::conversation::{refused, told};
use crate::support::scene::Scene;

const NESTED: &str = ".claude/worktrees/nested";

#[test]
fn agent_in_a_teams_worktree_is_guarded_but_gets_no_other_instructions() {
    let scene = Scene::new();
    mark_team_worktree(&scene.path("../linked")).unwrap();
    let agent = scene.agent("claude-code", "one", "../linked");
    let subagent = agent.subagent("helper");

    assert_eq!(agent.fire("SessionStart"), Value::Null);
    assert_eq!(subagent.fire("SubagentStart"), Value::Null);

    scene.terminal.agent("amber").data(&["locks", "acquire", "a.rs"]);
    subagent.write("b.rs", "new\n");
    for (response, expected) in [
        (agent.edit("a.rs"), "end with `QUESTION:`."),
        (
            subagent.subagent("other").shell("PreToolUse", "git reset --hard"),
            "Name individual files.",
        ),
    ] {
        let reason = refused(&response);
        assert!(
            reason.ends_with(expected) && !reason.contains("agentcoord "),
            "{reason}"
        );
    }

    agent.shell("PreToolUse", "python3 gen.py");
    change(&agent.root.join("a.rs"));
    let response = agent.shell("PostToolUse", "python3 gen.py");
    assert!(
        told(&response).ends_with("mention that in your last message."),
        "{response}"
    );

    let name = agent.name();
    scene.terminal.agent(&name).data(&["locks", "acquire", "src/a.rs"]);
    assert_eq!(agent.fire("Stop"), Value::Null, "it isn't reminded of its lock");
}

#[test]
fn nobody_is_blamed_for_edits_on_the_other_side_of_a_teams_worktree() {
    let scene = Scene::new();
    for worktree in ["../linked", NESTED] {
        mark_team_worktree(&scene.path(worktree)).unwrap();
    }
    let one = scene.agent("claude-code", "one", "../linked");
    let two = scene.agent("claude-code", "two", NESTED);
    let outsider = scene.agent("claude-code", "outsider", ".");

    for (runner, editor) in [(&one, &two), (&one, &outsider), (&outsider, &one)] {
        runner.shell("PreToolUse", "python3 gen.py");
        editor.shell("PreToolUse", "sed -i s/old/new/ a.rs");
        change(&editor.root.join("a.rs"));

        assert_eq!(runner.shell("PostToolUse", "python3 gen.py"), Value::Null);
        assert_eq!(editor.shell("PostToolUse", "sed -i s/old/new/ a.rs"), Value::Null);
        editor.fire("SessionEnd");
    }
}

#[test]
fn codex_is_referred_to_mcp_tools_instead_of_commands() {
    let scene = Scene::new();
    let codex = scene.agent("codex", "one", ".");
    let amber = scene.terminal.agent("amber");
    amber.data(&["locks", "acquire", "a.rs"]);

    let brief = codex.fire("SessionStart");
    let name = told(&brief).split(' ').nth(2).unwrap().to_owned();
    amber.data(&["board", "post", "Hello", "Welcome", "--to", &format!("@{name}")]);
    scene.terminal.agent(&name).data(&["locks", "acquire", "b.rs"]);

    for (response, tool) in [
        (brief, "`task_claim`"),
        (codex.fire("SessionStart"), "`board_read`"),
        (codex.fire("UserPromptSubmit"), "`board_read`"),
        (codex.shell("PreToolUse", "rm a.rs"), "`lock_acquire` with `wait_s`"),
        (codex.subagent("helper").fire("SubagentStart"), "locked automatically"),
        (codex.fire("Stop"), "`lock_release`"),
    ] {
        let for_user = "your user can bring it back with `agentcoord restore`";
        let text = response.to_string().replace(for_user, "");
        assert!(text.contains(tool) && !text.contains("agentcoord"), "{text}");
    }
}
