//! Our git hook, which stops a plain `git commit` of another agent's files.

use super::fixture::{append, hook, repository};
use crate::support::conversation::Conversation;
use crate::support::terminal::{Repository, Terminal};

/// Commits a change of a file with git alone, and returns its messages, or none when it has committed.
fn refused(repository: &Repository, terminal: &Terminal, file: &str) -> Option<String> {
    append(&repository.root().join(file), "changed");
    let commit = terminal.run_program("git", &["commit", "--all", "--message", "by git"]);
    (commit.exit != 0).then_some(commit.stderr)
}

#[test]
fn git_refuses_to_commit_files_that_another_agent_holds() {
    let (repository, terminal) = repository();
    let init = ["init", "--host", "claude-code", "--yes"];
    assert_eq!(terminal.run(&init).exit, 0);
    terminal.agent("amber").data(&["locks", "acquire", "a.rs"]);
    let said = refused(&repository, &terminal, "a.rs").expect("refused");
    assert!(said.contains("a.rs (amber)") && said.contains("--no-verify"), "{said}");
    let said = refused(&repository, &terminal.agent("heron"), "a.rs").expect("refused");
    assert!(said.contains("a.rs (amber)") && !said.contains("--no-verify"), "{said}");
    assert_eq!(refused(&repository, &terminal.agent("amber"), "a.rs"), None);
    terminal.agent("amber").data(&["locks", "acquire", "b.rs", "--shared"]);
    assert_eq!(refused(&repository, &terminal, "b.rs"), None, "it is only read");
    // A commit is never refused by accident.
    let away = terminal.clone().variable("AGENTCOORD_BACKEND", "nonsense");
    assert_eq!(refused(&repository, &away, "a.rs"), None);
    let missing = terminal.clone().variable("PATH", "/usr/bin:/bin");
    assert_eq!(refused(&repository, &missing, "a.rs"), None);
}

#[test]
fn git_refuses_a_commit_on_a_head_that_a_landing_has_detached() {
    let (repository, person) = repository();
    let person = person.variable("AGENTCOORD_CHECK", "true");
    let sh = |script: &str| person.run_program("sh", &["-ec", script]).expect_success();
    sh("agentcoord init --host claude-code --yes; seq 40 > a.rs; git add -A; git commit -qm Count");
    sh("git config core.logAllRefUpdates false; rm -r .git/logs; git worktree add -q ../work; echo mine >> a.rs");
    sh("cd ../work; (echo theirs; seq 40) > a.rs; git commit -qam Theirs; agentcoord --as amber land");

    sh("git stash -q; git stash pop -q");
    let said = refused(&repository, &person, "a.rs").expect("refused");
    sh(said[said.find("git stash &&").expect(&said)..].lines().next().unwrap());
    assert_eq!(refused(&repository, &person, "a.rs"), None);
    assert_eq!(
        sh("git show main:a.rs | grep '[a-z]'"),
        "theirs\nmine\nchanged\nchanged\n"
    );

    sh("git switch -q --detach HEAD~2");
    assert_eq!(
        refused(&repository, &person, "a.rs"),
        None,
        "they've detached it themselves"
    );
}

#[test]
fn person_can_commit_the_work_of_an_agent_that_has_finished_its_turn() {
    let (repository, person) = repository();
    let agent = set_up_agent(&repository, &person);
    let subagent = agent.subagent("helper");
    let assert_refused = |committer: &Terminal, when: &str| {
        let said = refused(&repository, committer, "a.rs").expect(when);
        assert!(said.contains("a.rs (claude-"), "{when}: {said}");
    };

    agent.fire("UserPromptSubmit");
    agent.write("a.rs", "one\n");
    assert_refused(&person, "in the middle of a turn");
    agent.shell("PermissionRequest", "make");
    assert_refused(&person, "at a permission prompt");
    subagent.fire("SubagentStart");
    agent.fire("Stop");
    assert_refused(&person, "while a subagent is running");
    subagent.fire("SubagentStop");
    assert_refused(&person.agent("heron"), "for another agent");
    assert_eq!(refused(&repository, &person, "a.rs"), None);

    agent.edit("a.rs");
    assert_refused(&person, "in a turn that began without a prompt");
    let itself = person.agent(&agent.name());
    itself.data(&["locks", "acquire", "a.rs"]);
    // The first one is answered with a reminder.
    agent.fire("Stop");
    agent.fire("Stop");
    assert_refused(&person, "under an explicit lock");

    person.data(&["locks", "revoke", "a.rs", "-m", "to commit it"]);
    agent.edit("a.rs");
    agent.fire("Stop");
    person.data(&["commit", "-m", "by name", "a.rs"]);
}

/// Runs `init`, and returns a coding agent's conversation.
fn set_up_agent(repository: &Repository, terminal: &Terminal) -> Conversation {
    terminal.data(&["init", "--host", "claude-code", "--yes"]);
    Conversation {
        terminal: terminal.clone(),
        root: repository.root(),
        program: "claude-code",
        session: "one",
        subagent: None,
    }
}

#[test]
fn check_that_a_hook_manager_has_removed_is_back_before_an_agent_commits() {
    let (repository, terminal) = repository();
    let agent = set_up_agent(&repository, &terminal);
    let hooks = repository.root().join(".git/hooks");
    let is_allowed = || agent.shell("PreToolUse", "git commit -am mine").is_null();
    let has_check = || std::fs::read_to_string(hooks.join("pre-commit")).is_ok_and(|text| text.contains("agentcoord"));
    for name in ["pre-commit", "commit-msg"] {
        hook(&hooks, name, "echo ran >> .git/ran");
    }
    assert!(is_allowed() && !has_check(), "nobody else is working here");

    terminal.agent("amber").data(&["locks", "acquire", "a.rs"]);
    assert!(is_allowed());
    let itself = terminal.agent(&agent.name());
    assert_eq!(refused(&repository, &itself, "b.rs"), None);
    let ran = std::fs::read_to_string(repository.root().join(".git/ran")).unwrap();
    assert_eq!(ran, "ran\nran\n");
    let said = refused(&repository, &itself, "a.rs").expect("refused");
    assert!(said.contains("a.rs (amber)"), "{said}");

    terminal.data(&["init", "--remove", "--yes"]);
    assert!(is_allowed() && !has_check(), "it has been removed on purpose");
}

#[test]
fn agent_cannot_commit_with_git_if_the_check_cannot_be_put_back() {
    let (repository, terminal) = repository();
    let agent = set_up_agent(&repository, &terminal);
    let tracked = repository.root().join("tools/hooks");
    hook(&tracked, "pre-commit", "true");
    terminal.git(&["config", "core.hooksPath", "tools/hooks"]);
    assert!(agent.shell("PreToolUse", "git commit -am mine").is_null());

    terminal.agent("amber").data(&["locks", "acquire", "a.rs"]);
    let response = agent.shell("PreToolUse", "git commit -am mine");

    let reason = crate::support::conversation::refused(&response);
    assert!(
        reason.contains("amber") && reason.contains("agentcoord commit"),
        "{reason}"
    );
    let script = std::fs::read_to_string(tracked.join("pre-commit")).unwrap();
    assert_eq!(script, "#!/bin/sh\ntrue\n");
    assert!(agent.shell("PreToolUse", "agentcoord commit -m mine").is_null());
}

#[test]
fn hooks_of_the_user_and_of_hook_managers_go_on_working() {
    let (repository, terminal) = repository();
    let root = repository.root();
    let init = ["init", "--host", "claude-code", "--yes"];
    for dir in [".git/hooks", "tools/hooks", ".husky"] {
        hook(&root.join(dir), "pre-commit", "echo ran >> .git/ran");
        let read_hook = || std::fs::read_to_string(root.join(dir).join("pre-commit")).unwrap();
        let original = read_hook();
        if dir == ".husky" {
            // Husky calls the user's script from a directory of its own.
            hook(&root.join(".husky/_"), "pre-commit", "sh .husky/pre-commit");
            terminal.git(&["config", "core.hooksPath", ".husky/_"]);
        } else {
            terminal.git(&["config", "core.hooksPath", dir]);
        }
        assert_eq!(terminal.run(&init).exit, 0);
        terminal.agent("amber").data(&["locks", "acquire", "a.rs"]);
        assert!(
            refused(&repository, &terminal, "a.rs").is_some_and(|said| said.contains("a.rs (amber)")),
            "{dir}"
        );
        terminal.agent("amber").data(&["locks", "release", "a.rs"]);
        assert_eq!(refused(&repository, &terminal, "a.rs"), None);
        assert_eq!(
            std::fs::read_to_string(root.join(".git/ran")).unwrap(),
            "ran\n",
            "{dir}"
        );
        std::fs::remove_file(root.join(".git/ran")).unwrap();
        assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
        assert_eq!(read_hook(), original, "{dir}");
    }
}
