//! Who hears about a loss, and who's blamed for it.

use serde_json::{Value, json};

use super::super::program::Program;
use crate::support::conversation::told;
use crate::support::scene::{Scene, last_word, shown};

const NOTES: &str = "echo 'Use UTC everywhere' > notes.md";

#[test]
fn owner_is_told_and_nobody_is_blamed_for_what_a_script_does() {
    let scene = Scene::new();
    let [owner, careless, bystander] = ["one", "two", "three"].map(|session| scene.claude(session));
    scene.sh("echo 'rm new.rs' > .git/tidy.sh");
    owner.write("new.rs", "fn parse() {}\n");

    // The bystander's hook is the first to see it.
    careless.shell("PreToolUse", "sh .git/tidy.sh");
    bystander.shell("PreToolUse", "make");
    scene.sh("sh .git/tidy.sh");
    let responses = [
        bystander.shell("PostToolUse", "make"),
        careless.shell("PostToolUse", "sh .git/tidy.sh"),
    ];
    for response in &responses {
        assert!(told(response).contains("has vanished while your command was running: new.rs (claude-"));
        assert_eq!(told(response).matches("new.rs").count(), 1, "{response}");
    }
    assert!(shown(&responses[0]).contains("vanished during `sh .git/tidy.sh`, `make`"));
    assert_eq!(shown(&responses[1]), "");

    let losses = scene.list_losses();
    assert_eq!((losses.len(), &losses[0]["culprit"]), (1, &Value::Null));
    assert_eq!(losses[0]["owners"], json!([owner.name()]));
    let news = owner.run("true");
    let advice = format!("agentcoord restore {}", scene.find_loss());
    assert_eq!(told(&news).matches(&advice).count(), 1, "{news}");
    assert_eq!(told(&news).matches("new.rs").count(), 1, "{news}");
}

#[test]
fn holder_is_still_warned_if_the_call_that_erased_its_work_never_reports_back() {
    let scene = Scene::new();
    let [holder, interrupted] = ["one", "two"].map(|session| scene.claude(session));
    holder.write("new.rs", "fn parse() {}\n");
    interrupted.shell("PreToolUse", "make");
    scene.sh("rm new.rs");

    assert_eq!(scene.list_losses().len(), 1);
    assert!(told(&holder.edited("b.rs")).contains("new.rs, which you hold, was removed"));
}

#[test]
fn what_appears_during_a_command_has_no_owner_and_its_removal_is_mentioned_once() {
    for command in ["git checkout -- . && git clean -f", "rm notes.md"] {
        let scene = Scene::new();
        let agent = scene.claude("one");
        agent.shell("PreToolUse", "make");
        scene.sh(&format!("{NOTES}; echo 'fn parse() {{}}' >> a.rs"));
        agent.shell("PostToolUse", "make");

        let response = agent.run(command);
        assert!(
            told(&response).contains("may not be yours") && told(&response).contains("notes.md"),
            "{response}"
        );
        assert_eq!(shown(&response), "");
        assert_eq!(agent.run("sh -c 'exit 0'"), Value::Null);
        assert!(!scene.terminal.run(&["status"]).stdout.contains("erased"));

        assert_eq!(scene.list_losses()[0]["owners"], json!([null]));
        scene.restore_latest();
        assert_eq!(
            scene.sh("cat a.rs notes.md"),
            "old\nfn parse() {}\nUse UTC everywhere\n"
        );
    }
}

#[test]
fn build_that_replaces_or_removes_its_own_output_is_no_loss() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    for script in ["echo first > report.txt", "echo second > report.txt", "rm report.txt"] {
        scene.repository.write(".git/build.sh", script);
        assert_eq!(agent.run("sh .git/build.sh"), Value::Null, "{script}");
    }
    assert_eq!(scene.list_losses(), [] as [Value; 0]);
}

#[test]
fn work_keeps_its_owner_through_clear() {
    let scene = Scene::new();
    let mut author = Program::claude(&scene, "one");
    author.append("plan.md", "Fix the parser").unwrap();
    author.append("notes.md", "Use UTC everywhere").unwrap();
    author.clear("two");
    author.clear("three");

    author.run("rm plan.md").unwrap();
    assert!(!scene.terminal.run(&["status"]).stdout.contains("erased"));

    scene.repository.write(".git/tidy.sh", "rm notes.md");
    assert!(shown(&scene.claude("other").run("sh .git/tidy.sh")).contains("notes.md"));
    assert!(told(&author.fire("UserPromptSubmit")).contains("Your uncommitted work in"));
}

#[test]
fn every_agent_is_told_that_restore_exists_unless_snapshots_are_off() {
    let mut scene = Scene::new();
    for (setting, is_told) in [("on", true), ("off", false)] {
        scene.terminal = scene.terminal.variable("AGENTCOORD_HOOKS_SNAPSHOTS", setting);
        for response in [
            scene.claude("one").fire("SessionStart"),
            scene.claude("one").subagent("helper").fire("SubagentStart"),
            scene.agent("codex", "two", ".").fire("SessionStart"),
        ] {
            assert_eq!(told(&response).contains("`agentcoord restore`"), is_told, "{response}");
        }
    }
}

#[test]
fn filtered_file_is_only_lost_if_it_had_uncommitted_changes() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.add_filtered_file();

    assert_eq!(agent.overwrite("data.csv", "new\n"), Some(Value::Null));
    assert_eq!(agent.run("git checkout data.csv"), Value::Null);
    scene.sh("echo 'Use UTC everywhere' >> data.csv");
    for command in [
        "git stash",
        "git stash pop",
        "git switch -qc topic && git commit -qam Work && git switch -q -",
    ] {
        assert_eq!(shown(&agent.run(command)), "", "{command}");
    }

    scene.sh("echo 'Ask Ann' >> data.csv");
    assert!(shown(&agent.run("git checkout data.csv")).contains("data.csv"));
    scene.restore_latest();
    assert!(scene.read("data.csv").ends_with("row50\nAsk Ann\n"));
}

#[test]
fn command_that_names_the_file_clears_the_others() {
    let scene = Scene::new();
    let [culprit, bystander] = ["one", "two"].map(|session| scene.claude(session));
    scene.sh(NOTES);

    bystander.shell("PreToolUse", "make");
    culprit.run("echo done > notes.md");
    assert_eq!(shown(&bystander.shell("PostToolUse", "make")), "");
    assert_eq!(scene.list_losses()[0]["culprit"], culprit.name());
}

#[test]
fn agents_own_edit_is_listed_without_an_alarm() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    agent.write("a.rs", "old\nfn parse() {}\n");

    assert_eq!(agent.run("git checkout a.rs"), Value::Null);
    assert!(!scene.terminal.run(&["status"]).stdout.contains("erased"));
    assert_eq!(scene.list_losses()[0]["owners"], json!([agent.name()]));

    let id = scene.find_loss();
    scene.terminal.data(&["restore", &id, "--dismiss"]);
    assert!(scene.list_losses().is_empty());
    scene.terminal.data(&["restore", &id]);
    assert_eq!(scene.read("a.rs"), "old\nfn parse() {}\n");
}

#[test]
fn work_keeps_its_owner_when_an_agent_moves_or_stashes_it() {
    for detour in [
        ["git stash -u", "git stash pop"],
        ["mv notes.md src", "mv src/notes.md ."],
    ] {
        let scene = Scene::new();
        let agent = scene.claude("one");
        scene.sh(NOTES);

        for command in detour {
            assert_eq!(shown(&agent.run(command)), "", "{command}");
        }
        assert!(shown(&agent.run("rm notes.md")).contains("was erased"), "{detour:?}");
    }
}

#[test]
fn dropped_stash_can_be_restored_even_once_git_has_forgotten_it() {
    for command in ["git stash clear && git gc -q --prune=now", "sh .git/drop.sh"] {
        let scene = Scene::new();
        scene.sh("echo 'git stash drop' > .git/drop.sh; echo 'fn parse() {}' >> a.rs");
        scene.sh(&format!("{NOTES}; git stash -u"));

        assert!(
            shown(&scene.claude("one").run(command)).contains("a.rs, notes.md"),
            "{command}"
        );
        scene.restore_latest();
        assert_eq!(
            scene.sh("cat a.rs notes.md"),
            "old\nfn parse() {}\nUse UTC everywhere\n"
        );
    }
}

#[test]
fn files_of_a_removed_worktree_come_back_to_this_one() {
    let scene = Scene::new();
    scene
        .agent("claude-code", "one", "../linked")
        .write("new.rs", "fn parse() {}\n");
    let agent = scene.claude("two");

    scene.sh("git worktree move ../linked ../moved; echo 'git worktree remove -f ../moved' > .git/tidy.sh");
    assert_eq!(shown(&agent.run("sh -c true")), "");
    assert!(shown(&agent.run("sh .git/tidy.sh")).contains("new.rs"));

    scene.restore_latest();
    assert_eq!(scene.read("new.rs"), "fn parse() {}\n");
}

#[test]
fn program_that_runs_in_another_worktree_has_that_saved() {
    let scene = Scene::new();
    scene.sh(&format!("cd ../linked; {NOTES}; echo 'rm notes.md' > ../tidy.sh"));

    scene.claude("one").run("cd ../linked && sh ../tidy.sh");
    scene.restore_latest();
    assert_eq!(scene.read("../linked/notes.md"), "Use UTC everywhere\n");
}

#[test]
fn program_that_runs_in_another_repository_has_that_saved_if_agents_have_worked_there() {
    let scene = Scene::new();
    scene.sh("echo 'git checkout .' > ../tidy.sh; git clone -q . ../used; git clone -q . ../unused");
    scene.agent("claude-code", "two", "../used").fire("SessionStart");
    scene.sh("echo mine >> ../used/a.rs");
    let agent = scene.claude("one");

    let response = agent.run("cd ../used && sh ../tidy.sh");
    assert!(shown(&response).contains("used/a.rs vanished"), "{response}");
    let terminal = scene.terminal.clone().directory("../used");
    terminal.data(&["restore", last_word(shown(&response))]);
    assert_eq!(scene.read("../used/a.rs"), "old\nmine\n");

    agent.run("cd ../unused && sh ../tidy.sh");
    assert!(!scene.path("../unused/.git/agentcoord").exists());
}

#[test]
fn line_endings_and_renames_are_no_loss() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("git config core.autocrlf true; rm a.rs b.rs; git checkout .; printf 'fn parse() {}\\r\\n' >> b.rs");

    agent.overwrite("a.rs", "fn print() {}\r\n");
    agent.run("git switch -qc topic && git commit -qam Work && git switch -q main");
    scene.sh("echo 'Use UTC everywhere' >> src/a.rs");
    agent.run("git mv src/a.rs src/z.rs && git commit -qam Rename");
    assert_eq!(scene.list_losses(), [] as [Value; 0]);
}

#[test]
fn files_are_saved_and_restored_without_the_backend() {
    let mut scene = Scene::new();
    scene.sh(NOTES);
    let nowhere = format!("unix://{}", scene.path(".git/no-redis.sock").display());
    scene.terminal = scene
        .terminal
        .variable("AGENTCOORD_BACKEND", "redis")
        .variable("AGENTCOORD_REDIS_URL", &nowhere);

    assert!(shown(&scene.claude("one").run("rm notes.md")).contains("was erased by an agent"));
    scene.restore_latest();
    assert_eq!(scene.read("notes.md"), "Use UTC everywhere\n");
}

#[test]
fn advice_works_for_a_loss_in_another_repository() {
    let scene = Scene::new();
    scene.sh("git clone -q . nested; echo mine >> nested/a.rs");

    let response = scene.claude("one").run("cd nested && git reset --hard");
    let (_, arguments) = shown(&response).split_once("To bring it back: agentcoord ").unwrap();
    assert!(told(&response).contains(arguments), "{response}");

    let run = |arguments: &str| scene.terminal.run(&Vec::from_iter(arguments.split_whitespace()));
    let restored = run(arguments).expect_success();
    assert_eq!(scene.read("nested/a.rs"), "old\nmine\n");

    run(restored.split_once("undo: agentcoord ").unwrap().1).expect_success();
    assert_eq!(scene.read("nested/a.rs"), "old\n");
}
