//! Git moves main, only forward, and never at the expense of a person who works on it.

use crate::support::project::{Gate, Project, expect_exit};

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

        let mut landing = project.start("ann", "land");
        landing.read_error_up_to(&format!("a {operation} is in progress on main"));
        assert_eq!(project.sh("repo", state), before);

        project.sh("repo", &format!("git {operation} --abort"));
        expect_exit(landing, 0);
        assert_eq!(project.log(), "start, f, x");
    }
}

#[test]
fn rebase_of_main_that_starts_during_the_check_comes_first_too() {
    let project = Project::new(&format!(
        "git switch -qc topic; change f topic; git switch -q main; change f main; {ANN}"
    ))
    .with_check(Gate::WAIT);
    let gate = Gate::new(&project);

    let mut landing = project.start("ann", "land");
    gate.wait_for_arrival();
    project.sh("repo", "! git rebase topic");
    gate.open();

    landing.read_error_up_to("a rebase is in progress on main");
    assert_eq!(project.log(), "start, f");
    project.sh("repo", "git rebase --abort");
    expect_exit(landing, 0);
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
        assert_eq!(
            project.sh("repo", "git rev-parse HEAD; git branch --show-current; git stash list"),
            head
        );
        assert!(!project.path("repo/x").exists());

        let inbox = project.person("repo").data(&["inbox"]).to_string();
        assert!(
            inbox.contains("git switch") || inbox.contains("git checkout"),
            "{inbox}"
        );
    }
}

#[test]
fn main_lands_without_being_checked_out() {
    let project = Project::new(&format!("{ANN}; git switch -qc other"));

    project.land("ann", 0);

    assert_eq!(project.log(), "start, x");
    assert_eq!(
        project.sh(
            "repo",
            "git branch --show-current; git ls-files; git status --porcelain"
        ),
        "other\nf"
    );
}

#[test]
fn stale_git_lock_is_named_and_left_for_the_person_to_remove() {
    for lock in ["refs/heads/main.lock", "index.lock"] {
        let project = Project::new(&format!("{ANN}; touch -t 200001010000 .git/{lock}"));

        let mut landing = project.start("ann", "land");
        landing.read_error_up_to(&format!("repo/.git/{lock}"));
        assert_eq!(project.log(), "start");

        project.sh("repo", &format!("rm .git/{lock}"));
        expect_exit(landing, 0);
        assert_eq!(project.sh("repo", "git status --porcelain"), "");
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
    let project = Project::new(&format!(
        "add_origin; {ANN}; hook pre-push 'echo x:1: unused variable; exit 1'"
    ))
    .with_variable("AGENTCOORD_LAND_REMOTE", "origin");

    project.land("ann", 5).assert_mentions(&["x:1: unused variable"]);
    assert_eq!(project.log(), "start");

    project.sh("ann", "hook pre-push true; land");
    assert_eq!(project.sh("server", "git log --format=%s main"), "x\nstart");
}

#[test]
fn target_is_the_default_branch_of_origin_unless_that_is_gone() {
    let project = Project::new(&format!(
        "git branch develop; add_origin; git remote set-head origin develop; {ANN}"
    ));

    project.land("ann", 0);
    assert_eq!(project.sh("repo", "git log --format=%s develop"), "x\nstart");
    assert_eq!(project.log(), "start");

    project.sh(
        "ann",
        "git update-ref -d refs/remotes/origin/develop; git reset -q --hard main; change y y; land",
    );
    assert_eq!(project.sh("repo", "git log --format=%s develop"), "x\nstart");
    assert_eq!(project.log(), "start, y");
}

#[test]
fn ignored_file_survives_when_the_person_has_staged_the_same_change() {
    let untrack = "git rm --quiet --cached .env; put .gitignore .env; git add .gitignore";
    let project = Project::new(&format!(
        "change .env template; branch ann; {untrack}; put .env precious"
    ));

    project.sh("ann", &format!("{untrack}; git commit --quiet --message untrack; land"));

    assert_eq!(project.sh("repo", "cat .env"), "precious");
}

#[test]
fn work_inside_a_submodule_survives_its_replacement_by_a_link() {
    let project = Project::new("add_submodule true; branch ann; put lib/notes precious");

    project.sh("ann", "git rm --quiet lib; rm -rf lib; ln -s f lib; save link; land");

    assert_eq!(project.sh("repo", "cat lib/notes"), "precious");
}

#[test]
fn checkout_is_restored_when_a_filter_fails_halfway() {
    let project = Project::new(
        r#"program ../smudge 'read text; test "$PWD $text" != "$TOP/repo new" && echo "$text"'
        git config filter.x.smudge "$TOP/smudge"; git config filter.x.clean cat; git config filter.x.required true
        put .gitattributes 'z filter=x'; change z old; branch ann"#,
    );

    project
        .expect("ann", 1, "put a new; put f new; change z new; land")
        .assert_mentions(&["filter"]);

    assert_eq!(
        project.sh("repo", "git status --short --branch; cat f z"),
        "## main\nold\nold"
    );
}

#[test]
fn checkout_of_main_that_git_has_lost_track_of_is_detached() {
    let project = Project::new(
        "branch ann; git switch --quiet --detach; git worktree add --quiet ../old main; mv ../old ../moved",
    );

    project.sh("ann", "change x x; land");

    assert_eq!(
        project.sh("moved", "git status --short"),
        "",
        "its next commit would undo the landing"
    );
    assert!(
        project
            .person("repo")
            .run(&["--json", "inbox"])
            .stdout
            .contains("detached HEAD")
    );
}

#[test]
fn person_hears_of_a_detached_checkout_even_after_a_kill() {
    let project = Project::new(
        r#"branch ann; put f dirty
        program ../bin/git "$(command -v git)"' "$@"; code=$?; case "$*" in *"--no-deref -m land"*) kill -9 $PPID;; esac; exit $code'"#,
    );

    project.expect("ann", 1, "change f new; PATH=$TOP/bin:$PATH land");
    project.land("ann", 0);

    assert!(
        project
            .person("repo")
            .run(&["--json", "inbox"])
            .stdout
            .contains("detached HEAD")
    );
}

#[test]
fn checkout_of_main_that_git_cannot_open_is_detached() {
    let project = Project::new(
        r#"branch ann; git switch --quiet --create person; git worktree add --quiet ../desk main
        echo "gitdir: $TOP/nowhere" > ../desk/.git"#,
    );

    project.sh("ann", "change new x; land");

    assert_eq!(project.sh("repo", "find . -name new"), "");
    project.sh("repo", "git worktree repair");
    assert_eq!(project.sh("desk", "git status --short --branch"), "## HEAD (no branch)");
}

#[test]
fn push_whose_reply_is_lost_is_finished_by_the_next_land() {
    // The server takes the commit, then drops the connection and goes away.
    let project = Project::new(
        r#"add_origin; branch ann
        program ../server/hooks/reference-transaction \
            'test "$1" = committed || exit 0; mv "$TOP/server" "$TOP/away"; kill -9 $PPID'"#,
    );
    let project = project.with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    project.sh("ann", "agentcoord tasks add first; agentcoord tasks claim; change a a");

    project.land("ann", 10).assert_mentions(&["may or may not"]);
    project.sh("repo", "mv ../away ../server");
    project.land("ann", 0).assert_mentions(&["completed"]);

    assert_eq!(project.log(), "start, a");
}

#[test]
fn pull_request_never_publishes_commits_that_the_branch_lacks() {
    let project = Project::new("add_origin; branch ann; branch ben; (cd ../ann; change f ann)").with_check(Gate::WAIT);
    let gate = Gate::new(&project);

    // Cid is already in the queue when main gains a commit, through Ben's local landing.
    project.sh("ben", "put f ben; save private; agentcoord land --no-wait");
    gate.wait_for_arrival();
    project.sh(
        "repo",
        "branch cid; cd ../cid; change x x; agentcoord land --pr --no-wait",
    );
    gate.open();
    project.land("ben", 0);
    project
        .expect("cid", 5, "land --pr")
        .assert_mentions(&["would publish", "private"]);

    // Resolving this branch's conflict would make that commit a part of it.
    project
        .expect("ann", 5, "land --pr")
        .assert_mentions(&["would publish", "private"]);
    assert_eq!(project.sh("server", "git log --all --format=%s"), "start");
}
