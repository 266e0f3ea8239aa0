//! What isn't saved, and what snapshots cost.

use serde_json::Value;

use super::super::program::Program;
use crate::support::conversation::{refused, told};
use crate::support::scene::{Scene, shown};

impl Scene {
    /// Runs a script before each git process.
    fn wrap_git(&mut self, script: &str) {
        let wrapper = format!("#!/bin/sh\n{script}\nPATH=${{PATH#*:}} exec git \"$@\"\n");
        self.repository.write("../bin/git", &wrapper);
        self.sh("chmod +x ../bin/git");

        let path = format!("{}:{}", self.path("../bin").display(), std::env::var("PATH").unwrap());
        self.terminal = self.terminal.clone().variable("PATH", &path);
    }

    pub(super) fn has_copy_of(&self, text: &str) -> bool {
        let args = ["-rq", text, ".git/agentcoord/snapshots"];
        self.terminal.run_program("grep", &args).exit == 0
    }
}

#[test]
fn git_only_starts_for_a_new_file_or_a_command_that_could_write() {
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

    assert_eq!(count_calls(&|| agent.write("a.rs", "old\nnew\n")), 2);
    assert_eq!(count_calls(&|| agent.write("a.rs", "old\nnew\nnewer\n")), 0);
    assert_eq!(
        count_calls(&|| agent.write("notes.md", "Use UTC nearly everywhere\n")),
        2
    );
    assert_eq!(
        count_calls(&|| drop(agent.run("cat a.rs | grep -c new 2> /dev/null"))),
        0
    );
    assert_eq!(count_calls(&|| drop(agent.run("uniq a.rs"))), 2);
    assert!(scene.has_copy_of("UTC everywhere") && scene.has_copy_of("UTC nearly everywhere"));
}

#[test]
fn editing_an_ignored_file_copies_nothing_and_git_is_left_alone() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("echo .env > .gitignore; echo first-secret > .env");
    let describe_git = || scene.sh("git count-objects; git for-each-ref; cksum .git/index");
    let before = describe_git();

    agent.write(".env", "second-secret\n");
    agent.run("echo A=1 >> .env && echo B=2 | tee -a .env && sed -i s/A/C/ .env && cp -n a.rs .env");
    assert!(!scene.has_copy_of("secret") && scene.has_copy_of("^.env"));
    assert_eq!(describe_git(), before);
}

#[test]
fn git_decides_what_is_ignored_and_is_asked_again_when_that_may_have_changed() {
    for (ignore, include) in [
        ("echo key > src/.gitignore", "git add -f src/key"),
        ("echo key > .git/info/exclude", "echo '!key' > .gitignore"),
        (
            "mkdir -p ../config/git; echo key > ../config/git/ignore",
            ": > ../config/git/ignore",
        ),
        (
            "echo key > ../rules; git config core.excludesFile $PWD/../rules",
            ": > ../rules",
        ),
    ] {
        let mut scene = Scene::new();
        let config = scene.path("../config");
        scene.terminal = scene.terminal.variable("XDG_CONFIG_HOME", config.to_str().unwrap());
        let agent = scene.claude("one");
        agent.write("src/key", "public\n");

        scene.sh(ignore);
        agent.write("src/key", "secret\n");
        assert!(!scene.has_copy_of("secret"), "{ignore}");

        scene.sh(&format!("{include}; echo 'Use UTC everywhere' > src/key"));
        agent.overwrite("src/key", "other\n");
        assert!(scene.has_copy_of("UTC"), "{include}");
    }
}

#[test]
fn slow_or_broken_submodule_does_not_cost_its_parent_a_snapshot() {
    for fault in ["exit 128", r#"while [ -e "$0" ]; do sleep 1; done; exit 1"#] {
        let mut scene = Scene::new();
        scene.add_submodule();
        scene.wrap_git(&format!(r#"case "$*" in *vendor/lib*status*) {fault}; esac"#));
        scene.sh("echo 'Use UTC everywhere' > notes.md");

        let response = scene.claude("one").shell("PreToolUse", "make");
        assert!(shown(&response).contains("may not be able to restore"), "{response}");
        assert!(scene.has_copy_of("UTC"), "{fault}");
    }
}

#[test]
fn repository_cannot_pass_off_another_one_as_its_submodule() {
    let scene = Scene::new();
    scene.sh("git init -q ../private; echo secret > ../private/notes.md; ln -s ../private link");
    scene.sh("git config -f .gitmodules submodule.a.path ../private; git config -f .gitmodules submodule.b.path link");

    scene.claude("one").shell("PreToolUse", "make");
    assert!(scene.has_copy_of("submodule") && !scene.has_copy_of("secret"));
}

#[test]
fn person_can_delete_the_copies_of_one_path_or_all_of_them() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("echo stashed-secret > key; git stash -qu; echo first-secret > key; echo 'Use UTC' > notes.md");
    agent.shell("PreToolUse", "git stash drop");
    agent.run("rm key notes.md");
    agent.write("key", "second-secret\n");

    let shell = scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", "one");
    assert_ne!(shell.run(&["restore", "--delete-all"]).exit, 0);
    assert!(
        ["stashed-secret", "first-secret", "second-secret"]
            .iter()
            .all(|text| scene.has_copy_of(text))
    );

    scene.terminal.data(&["restore", "--delete", "key"]);
    assert!(!scene.has_copy_of("secret"));
    scene.restore_latest();
    assert_eq!(scene.sh("cat key notes.md"), "second-secret\nUse UTC\n");

    scene.terminal.data(&["restore", "--delete-all"]);
    assert_eq!(scene.sh("ls .git/agentcoord/snapshots/objects"), "");
}

#[test]
fn copies_expire_while_snapshots_are_off() {
    let mut scene = Scene::new();
    scene.sh("echo first-secret > key; echo second-secret > other");
    scene.claude("one").run("rm key");
    scene.terminal = scene.terminal.variable("AGENTCOORD_HOOKS_SNAPSHOTS", "off");

    scene.sh("rm .git/agentcoord/snapshots/growth");
    scene.claude("two").fire("SessionStart");
    assert!(scene.has_copy_of("first-secret") && scene.has_copy_of("second-secret"));

    scene.sh("cd .git/agentcoord/snapshots; rm growth; find . -type f -exec touch -t 202001010000 {} +");
    scene.claude("three").fire("SessionStart");
    assert!(!scene.has_copy_of("secret"));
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
        assert!(text.contains("leaves out a/"), "{text}");
    }
    assert!(doctor.contains("aren't saved: dump.bin"), "{doctor}");
    assert_eq!(shown(&scene.claude("two").shell("PreToolUse", "make")), "");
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
fn change_that_there_is_no_time_to_check_is_reported_as_a_possible_loss() {
    let mut scene = Scene::new();
    scene.wrap_git(r#"case "$*" in *--reflog* | *--batch-check*) sleep 1; esac"#);
    scene.sh("echo 'Use UTC everywhere' > notes.md; echo 'echo generated > notes.md' > build.sh");

    let response = scene.claude("one").run("sh build.sh");
    assert!(shown(&response).contains("notes.md may have vanished"), "{response}");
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

#[test]
fn failure_of_git_is_reported_once_and_the_calls_can_still_be_reverted() {
    let mut scene = Scene::new();
    scene.wrap_git(r#"case "$*" in *--reflog*) exit 128; esac"#);
    scene.sh("echo 'Use UTC' > notes.md; echo 'fn parse() {}' >> a.rs");
    scene.sh("echo 'echo newer > a.rs; git commit -qam newer' > .git/update.sh");
    let agent = scene.claude("one");

    assert!(shown(&agent.run("rm notes.md")).contains("git has failed, so losses may go unreported"));
    scene.terminal.data(&["restore", &scene.find_other_call()]);
    assert_eq!(scene.read("notes.md"), "Use UTC\n");

    assert_eq!(shown(&agent.run("sh .git/update.sh")), "");
    assert_eq!(scene.list_losses(), [] as [Value; 0]);
    assert!(
        scene
            .terminal
            .run(&["doctor"])
            .stdout
            .contains("losses may go unreported")
    );

    assert_eq!(scene.terminal.run(&["restore", &scene.find_other_call()]).exit, 12);
    assert_eq!(scene.sh("cat a.rs a.rs.restored"), "newer\nold\nfn parse() {}\n");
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
