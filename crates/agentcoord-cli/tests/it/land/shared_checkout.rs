//! Nothing changes the branch or the files of a checkout under another agent.

use crate::support::conversation::Conversation;
use crate::support::project::{Project, expect_exit};

/// Starts a coding agent in main's checkout, and has it append a line to a file.
fn edit_with_hooks(project: &Project, session: &'static str, file: &str) {
    let coder = Conversation {
        terminal: project.person("repo"),
        root: project.path("repo"),
        program: "claude-code",
        session,
        subagent: None,
    };
    let command = format!("echo {session} >> {file}");
    coder.shell("PreToolUse", &command);
    project.sh("repo", &command);
    coder.shell("PostToolUse", &command);
}

fn run_as(session: &str, script: &str) -> String {
    format!("unset AGENTCOORD_AGENT; export CLAUDECODE=1 CLAUDE_CODE_SESSION_ID={session}; {script}")
}

#[test]
fn switch_is_refused_while_another_agent_is_editing_here() {
    let project = Project::new("git branch other; git switch -qc feature; branch ann; agentcoord tasks add one");
    edit_with_hooks(&project, "two", "f");

    for command in ["tasks claim --branch", "switch other"] {
        let refusal = project.expect("repo", 5, &run_as("one", &format!("agentcoord {command}")));
        refusal.assert_mentions(&["other agents", "git worktree add"]);
    }

    assert_eq!(
        project.sh("repo", "git branch --show-current; cat f"),
        "feature\nold\ntwo"
    );
    project.sh("ann", "agentcoord tasks claim --branch");
    project.sh("repo", &run_as("two", "agentcoord switch other"));
}

#[test]
fn explicit_lock_only_keeps_its_own_checkout_from_switching() {
    let project = Project::new("git branch other; branch ann; branch bob");
    project.sh("ann", "agentcoord locks acquire f");

    project.expect("ann", 5, "agentcoord --as cid switch other");
    project.sh("bob", "agentcoord switch other");
}

#[test]
fn conflict_is_not_started_under_another_agent() {
    let project = Project::new("branch ann; change f theirs; cd ../ann; change f ours");
    project.sh("ann", "agentcoord --as cid locks acquire f");

    project.land("ann", 5).assert_mentions(&["other agents"]);

    assert_eq!(project.sh("ann", "git branch --show-current; cat f"), "ann\nours");
}

#[test]
fn landing_waits_for_an_edit_on_main_and_lets_others_pass() {
    for remote in ["", "settings '[land]' 'remote = \"origin\"'"] {
        let project = Project::new(&format!(
            "seq 20 > a; change b b; add_origin; branch ann; branch bob; {remote}"
        ));
        edit_with_hooks(&project, "one", "a");
        edit_with_hooks(&project, "two", "b");

        let mut landing = project.start("ann", "(echo top; seq 2 20) > a; save top; land");
        landing.read_error_up_to("has uncommitted changes in a");
        project.sh("bob", "change x x; land");
        project.sh("repo", &run_as("two", "agentcoord commit -m second"));
        project.sh("repo", &run_as("one", "agentcoord commit -m first"));
        expect_exit(landing, 0);

        assert_eq!(project.log(), "start, b, x, second, first, top");
        assert_eq!(project.sh("repo", "git status --short --branch"), "## main");
    }
}
