//! What isn't saved, and what snapshots cost.

use serde_json::Value;

use super::super::fixture::Scene;
use super::super::program::Program;
use super::shown;
use crate::conversation::{refused, told};

impl Scene {
    /// Runs a script before each git process.
    fn wrap_git(&mut self, script: &str) {
        let wrapper = format!("#!/bin/sh\n{script}\nPATH=${{PATH#*:}} exec git \"$@\"\n");
        self.repository.write("../bin/git", &wrapper);
        self.sh("chmod +x ../bin/git");

        let path = format!("{}:{}", self.path("../bin").display(), std::env::var("PATH").unwrap());
        self.terminal = self.terminal.clone().variable("PATH", &path);
    }

    fn has_copy_of(&self, text: &str) -> bool {
        let args = ["-rq", text, ".git/agentcoord/snapshots"];
        self.terminal.run_program("grep", &args).exit == 0
    }
}

#[test]
fn only_commands_that_could_write_start_git() {
    let mut scene = Scene::new();
    scene.wrap_git("echo >> \"$0.calls\"");
    let agent = scene.claude("one");
    agent.fire("SessionStart");
    scene.sh("echo 'Use UTC everywhere' > notes.md");
    let count_calls = |act: &dyn Fn()| {
        scene.repository.write("../bin/git.calls", "");
        act();
        scene.read("../bin/git.calls").len()
    };

    assert_eq!(count_calls(&|| agent.write("a.rs", "old\nnew\n")), 0);
    assert_eq!(
        count_calls(&|| agent.write("notes.md", "Use UTC nearly everywhere\n")),
        0
    );
    assert_eq!(
        count_calls(&|| drop(agent.run("cat a.rs | grep -c new 2> /dev/null"))),
        0
    );
    assert_eq!(count_calls(&|| drop(agent.run("uniq a.rs"))), 2);
    assert!(scene.has_copy_of("UTC everywhere") && scene.has_copy_of("UTC nearly everywhere"));
}

#[test]
fn ignored_files_are_never_copied_and_git_is_left_alone() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("echo .env > .gitignore; echo first-secret > .env");
    let describe_git = || scene.sh("git count-objects; git for-each-ref; cksum .git/index");
    let before = describe_git();

    agent.write(".env", "second-secret\n");
    agent.run("rm .env .gitignore");
    assert!(!scene.has_copy_of("secret") && scene.has_copy_of("^.env"));
    assert_eq!(describe_git(), before);
}

#[test]
fn nested_repository_is_reported_as_left_out() {
    let scene = Scene::new();
    scene.sh("git init -q prototype; echo idea > prototype/notes.md");

    let doctor = scene.terminal.run(&["doctor"]).text();
    assert!(
        doctor.contains("deleting a nested repository can't be undone"),
        "{doctor}"
    );
}

#[test]
fn what_is_left_out_is_said_once_and_by_doctor() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("head -c 9000000 /dev/zero > dump.bin; mkdir a; cd a; seq -f %g.json 2100 | xargs touch");
    scene.sh("echo 'Use UTC everywhere' > z.md");

    let response = agent.shell("PreToolUse", "make");
    let doctor = scene.terminal.run(&["doctor"]).stdout;
    for text in [told(&response), shown(&response), &doctor] {
        assert!(
            text.contains("aren't saved: dump.bin") && text.contains("leaves out a/"),
            "{text}"
        );
    }
    assert!(!shown(&scene.claude("two").shell("PreToolUse", "make")).contains("dump.bin"));
    assert!(scene.has_copy_of("UTC"));
}

#[test]
fn discard_is_refused_if_an_agents_work_cannot_be_saved() {
    let scene = Scene::new();
    let mut author = Program::claude(&scene, "one");
    author.append("a.rs", "new").unwrap();
    author.exit();
    scene.sh("rm -r .git/agentcoord/snapshots; touch .git/agentcoord/snapshots");

    let agent = scene.claude("two");
    assert!(told(&agent.shell("PreToolUse", "make")).contains("may not be able to restore"));
    assert_eq!(agent.shell("PreToolUse", "make"), Value::Null);
    assert!(refused(&agent.shell("PreToolUse", "git restore a.rs")).contains("couldn't be saved"));
    assert!(scene.terminal.run(&["doctor"]).stdout.contains("snapshots don't work"));
}

#[test]
fn slow_repository_has_the_files_saved_that_a_command_names_or_discards() {
    let mut scene = Scene::new();
    // The status of the whole checkout doesn't finish until the test is over.
    scene.wrap_git(r#"case "$*" in *--ignore-submodules=all*--) while [ -e "$0" ]; do sleep 1; done; exit 1; esac"#);
    let agent = scene.claude("one");
    scene.sh("mkdir notes; echo 'Use UTC' > notes/design.md; echo 'fn parse() {}' >> a.rs; echo unnamed > other");

    assert!(shown(&agent.shell("PreToolUse", "make")).contains("`git status` is too slow here"));
    agent.run("rm -r notes && git reset --hard");
    assert!(scene.has_copy_of("UTC") && scene.has_copy_of("parse") && !scene.has_copy_of("unnamed"));

    let before = scene.list_losses();
    assert!(
        before.iter().any(|loss| loss["files"][0] == "notes/design.md"),
        "{before:?}"
    );
    assert!(before.iter().any(|loss| loss["files"][0] == "a.rs"), "{before:?}");
}

#[test]
fn change_that_cannot_be_checked_is_reported_as_a_possible_loss() {
    // The search among the commits fails, or uses up the hook's time.
    for fault in ["exit 128", "sleep 1"] {
        let mut scene = Scene::new();
        scene.wrap_git(&format!(r#"case "$*" in *--reflog* | *--batch-check*) {fault}; esac"#));
        scene.sh("echo 'Use UTC everywhere' > notes.md; echo 'echo generated > notes.md' > build.sh");

        let response = scene.claude("one").run("sh build.sh");
        assert!(
            shown(&response).contains("notes.md may have vanished"),
            "{fault}: {response}"
        );
        assert!(told(&response).contains("Check whether your command"), "{response}");
        assert!(
            scene
                .terminal
                .run(&["status"])
                .stdout
                .contains("notes.md (unconfirmed)")
        );

        scene.restore_latest();
        assert_eq!(scene.read("notes.md"), "Use UTC everywhere\n");
    }
}

#[test]
fn restoring_a_possible_loss_does_not_revert_a_newer_commit() {
    let mut scene = Scene::new();
    scene.wrap_git(r#"case "$*" in *--reflog*) exit 128; esac"#);
    scene.sh("echo 'fn parse() {}' >> a.rs; echo 'echo newer > a.rs; git commit -qam newer' > update.sh");
    scene.claude("one").run("sh update.sh");

    assert_eq!(scene.terminal.run(&["restore", &scene.find_loss()]).exit, 12);
    assert_eq!(scene.read("a.rs"), "newer\n");
    assert_eq!(scene.read("a.rs.restored"), "old\nfn parse() {}\n");
}

#[test]
fn setting_turns_snapshots_off() {
    let mut scene = Scene::new();
    scene.terminal = scene.terminal.variable("AGENTCOORD_HOOKS_SNAPSHOTS", "off");
    let agent = scene.claude("one");

    agent.write("a.rs", "new\n");
    agent.run("git reset --hard");
    assert!(
        scene
            .terminal
            .run(&["doctor"])
            .stdout
            .contains("snapshots are turned off")
    );
    assert!(!scene.path(".git/agentcoord/snapshots").exists());
}

#[test]
fn copies_of_an_earlier_release_are_pointed_out() {
    let scene = Scene::new();
    scene.sh("git update-ref refs/agentcoord/discarded/1 HEAD");
    assert!(
        scene
            .terminal
            .run(&["restore"])
            .stdout
            .contains("refs/agentcoord/discarded")
    );
}
