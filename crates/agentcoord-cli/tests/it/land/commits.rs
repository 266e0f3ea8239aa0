//! `try` and `commit` share the scratch worktree's rules: they test the agent's own changes and lose no commit.

use crate::support::project::Project;

#[test]
fn commit_made_by_a_post_commit_hook_is_kept() {
    let project =
        Project::new("hook post-commit 'test -e version || { touch version; git add version; git commit -qm bump; }'");

    project.sh("repo", "put f new; agentcoord commit -m work f");

    assert_eq!(project.log(), "start, work, bump");
}

#[test]
fn copy_of_a_repository_gets_its_own_scratch_worktree() {
    let project = Project::new(r#"hook pre-commit 'test -z "$REFUSE"'"#);
    project.sh(
        "repo",
        "put f new; REFUSE=1 agentcoord commit -m refused f || cp -Rp . ../copy",
    );

    project.sh("copy", "agentcoord commit -m copied f");

    assert_eq!(project.sh("copy", "git log --format=%s"), "copied\nstart");
    assert_eq!(project.log(), "start");
}

#[test]
fn commit_that_a_hook_changed_is_checked_again_and_undone_if_it_fails() {
    let project = Project::new("hook pre-commit 'cat $TOP/formatted > f; git add f'")
        .with_check("cat f >> $TOP/checked; ! grep broken f");

    project.expect(
        "repo",
        1,
        "put ../formatted broken; put f one; agentcoord commit --try -m one f",
    );
    assert_eq!(project.log(), "start");

    project.sh(
        "repo",
        "put ../formatted tidy; put f two; agentcoord commit --try -m two f",
    );
    assert_eq!(project.show("f"), "tidy");
    assert_eq!(project.sh(".", "cat checked"), "one\nbroken\ntwo\ntidy");
}

#[test]
fn try_does_not_reach_the_edits_of_others_through_a_workspace_link() {
    let project = Project::new(
        "put .gitignore node_modules; change lib/index committed; mkdir node_modules; ln -s ../lib node_modules/lib",
    )
    .with_check("cat f node_modules/lib/index > $TOP/checked");

    project.sh("repo", "put lib/index unfinished; put f mine; agentcoord try f");

    assert_eq!(project.sh(".", "cat checked"), "mine\ncommitted");
}

#[test]
fn try_sees_initialized_submodules_at_their_recorded_commits() {
    let project = Project::new("add_submodule committed; branch ann").with_check("echo $(cat lib/*) >> $TOP/checked");

    project.sh("repo", "put lib/lib.sh unfinished; put f one; agentcoord try f");
    project.sh("ann", "put f two; agentcoord try f");

    assert_eq!(project.sh(".", "sed s/^$/absent/ checked"), "committed\nabsent");
}

#[test]
fn try_runs_setup_but_commit_hooks_use_the_agents_dependencies() {
    let project = Project::new(
        "change .gitignore node_modules; put node_modules/dep agent
        hook pre-commit 'cat node_modules/dep >> $TOP/seen'",
    )
    .with_variable(
        "AGENTCOORD_SETUP",
        "mkdir -p node_modules; echo setup > node_modules/dep",
    )
    .with_check("cat node_modules/dep >> $TOP/seen");

    project.sh("repo", "put f new; agentcoord commit --try -m new f");

    assert_eq!(project.sh(".", "cat seen repo/node_modules/dep"), "setup\nagent\nagent");
}

#[test]
fn check_cannot_move_the_branch() {
    let project = Project::new("change g g").with_check("git reset --quiet --hard HEAD~");

    project.sh("repo", "put f new; agentcoord try f");

    assert_eq!(project.log(), "start, g");
}

#[test]
fn hook_that_adds_everything_does_not_commit_an_ignored_file() {
    let project = Project::new("hook pre-commit 'git add --all'; put .gitignore .env; put .env secret");

    project.sh("repo", "put f new; agentcoord commit -m new f");

    assert_eq!(project.files(), "f");
}

#[test]
fn hook_that_untracks_a_file_does_not_delete_it() {
    let project = Project::new("change local old; hook pre-commit 'git rm --quiet --cached --force local'");

    project.sh(
        "repo",
        "put local precious; put f new; agentcoord commit -m new f local",
    );

    assert_eq!(project.sh("repo", "cat local"), "precious");
}
