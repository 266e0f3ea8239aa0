//! Git moves main, only forward, and never at the expense of a person who works on it.

use super::fixture::{Gate, Project, expect_exit};

/// Ann has a branch that adds `x`.
const ANN: &str = "branch ann; (cd ../ann; change x x)";

#[test]
fn commit_on_main_during_the_check_is_kept_and_checked_too() {
    for remote in ["", "settings '[land]' 'remote = \"origin\"'"] {
        let project =
            Project::new(&format!("add_origin; {ANN}; {remote}")).with_check("sh $TOP/gate; echo * >> $TOP/checked");
        let gate = Gate::new(&project);

        let landing = project.start("ann", "land");
        gate.wait_for_arrival();
        project.sh("repo", "change mine work");
        gate.open();
        expect_exit(landing, 0);

        assert_eq!(project.log(), "start, mine, x");
        assert_eq!(project.sh(".", "cat checked repo/mine"), "f x\nf mine x\nwork");
    }
}

#[test]
fn open_merge_or_rebase_on_main_comes_first() {
    for operation in ["merge", "rebase"] {
        let project = Project::new(&format!(
            "git switch -qc topic; change f topic; git switch -q main; change f main; {ANN}; ! git {operation} topic"
        ));
        let state = "git rev-parse main HEAD --symbolic-full-name HEAD; git status --porcelain";
        let before = project.sh("repo", state);

        project.land("ann", 5);
        assert_eq!(project.sh("repo", state), before);

        project.sh("repo", &format!("git {operation} --abort"));
        project.land("ann", 0);
        assert_eq!(project.log(), "start, f, x");
    }
}

#[test]
fn rebase_of_main_that_starts_during_the_check_comes_first_too() {
    let project =
        Project::new(&format!("git switch -qc topic; change f topic; git switch -q main; change f main; {ANN}"))
            .with_check(Gate::WAIT);
    let gate = Gate::new(&project);

    let landing = project.start("ann", "land");
    gate.wait_for_arrival();
    project.sh("repo", "! git rebase topic");
    gate.open();

    expect_exit(landing, 5);
    assert_eq!(project.log(), "start, f");
}

#[test]
fn checkout_with_files_in_the_way_is_detached_untouched_and_reported() {
    for file in ["f", "untracked", "ignored"] {
        let project = Project::new(&format!(
            "change .gitignore ignored; git config merge.autoStash true; branch ann; put {file} 'only copy'
            cd ../ann; put {file} ann; git add -f {file}; change x x"
        ));
        let head = project.sh("repo", "git rev-parse HEAD");

        project.land("ann", 0);

        assert_eq!(project.show(file), "ann");
        assert_eq!(project.sh("repo", &format!("cat {file}")), "only copy");
        assert_eq!(project.sh("repo", "git rev-parse HEAD; git branch --show-current; git stash list"), head);
        assert!(!project.path("repo/x").exists());

        let inbox = project.person("repo").data(&["inbox"]).to_string();
        assert!(inbox.contains("git switch") || inbox.contains("git checkout"), "{inbox}");
    }
}

#[test]
fn main_lands_without_being_checked_out() {
    let project = Project::new(&format!("{ANN}; git switch -qc other"));

    project.land("ann", 0);

    assert_eq!(project.log(), "start, x");
    assert_eq!(project.sh("repo", "git branch --show-current; git ls-files; git status --porcelain"), "other\nf");
}

#[test]
fn stale_git_lock_is_named_and_left_for_the_person_to_remove() {
    for lock in ["refs/heads/main.lock", "index.lock"] {
        let project = Project::new(&format!("{ANN}; touch -t 200001010000 .git/{lock}"));

        project.land("ann", 1).assert_mentions(&[&format!("repo/.git/{lock}"), "rm "]);
        assert_eq!(project.log(), "start");
        assert_eq!(project.sh("repo", &format!("rm .git/{lock}; git status --porcelain")), "");

        project.land("ann", 0);
        assert_eq!(project.log(), "start, x");
    }
}

#[test]
fn edit_on_main_survives_recovery_from_a_killed_landing() {
    // Just before the fast-forward, the worker is killed and a person shortens the file that it was about to update.
    let project = Project::new(
        r#"change f one two; branch ann; (cd ../ann; change f one two three)
        program ../bin/git 'case "$*" in *--ff-only*)
            if mkdir $TOP/killed 2> /dev/null; then echo one > $TOP/repo/f; kill -9 $PPID; exit 1; fi
        esac; exec '"$(command -v git)"' "$@"'"#,
    );

    project.sh("ann", "(PATH=$TOP/bin:$PATH; land) || land");

    assert!(project.path("killed").exists());
    assert_eq!(project.show("f"), "one\ntwo\nthree");
    assert_eq!(project.sh("repo", "cat f"), "one");
}

#[test]
fn commit_that_was_force_removed_from_the_server_is_not_pushed_again() {
    let project = Project::new("add_origin; branch ann").with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    project.sh("ann", "change secret x; land");
    project.sh("server", "git update-ref refs/heads/main main~");

    project.expect("ann", 5, "change x x; land");
    project.land("ann", 5);
    assert_eq!(project.sh("server", "git log --format=%s main"), "start");

    project.sh("repo", "git reset -q --hard main~");
    project.sh("ann", "git rebase -q --onto main HEAD~; land");
    assert_eq!(project.sh("server", "git log --format=%s main"), "x\nstart");
}

#[test]
fn pre_push_hook_runs_and_its_output_is_shown() {
    let project = Project::new(&format!("add_origin; {ANN}; hook pre-push 'echo x:1: unused variable; exit 1'"))
        .with_variable("AGENTCOORD_LAND_REMOTE", "origin");

    project.land("ann", 5).assert_mentions(&["x:1: unused variable"]);
    assert_eq!(project.log(), "start");

    project.sh("ann", "hook pre-push true; land");
    assert_eq!(project.sh("server", "git log --format=%s main"), "x\nstart");
}

#[test]
fn target_is_the_default_branch_of_origin_unless_that_is_gone() {
    let project = Project::new(&format!("git branch develop; add_origin; git remote set-head origin develop; {ANN}"));

    project.land("ann", 0);
    assert_eq!(project.sh("repo", "git log --format=%s develop"), "x\nstart");
    assert_eq!(project.log(), "start");

    project.sh("ann", "git update-ref -d refs/remotes/origin/develop; git reset -q --hard main; change y y; land");
    assert_eq!(project.sh("repo", "git log --format=%s develop"), "x\nstart");
    assert_eq!(project.log(), "start, y");
}
