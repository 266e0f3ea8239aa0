//! The user's git settings, umask and file names can't change a result.

use crate::support::project::Project;

/// Main and ann both change the only line of `f`.
const CONFLICT: &str = "branch ann; change f main; cd ../ann; put f ann; save ann";

#[test]
fn group_writable_umask_works() {
    let project = Project::new(&format!("umask 002; {CONFLICT}"));

    project.sh("ann", "umask 002; put x x; agentcoord try x; rm x");
    project.expect("ann", 12, "umask 002; land");
    project.sh("ann", "umask 002; put f both; land");

    assert_eq!(project.show("f"), "both");
}

#[test]
fn configuration_from_git_variables_is_used() {
    let project = Project::new(&format!(
        "{CONFLICT}; git config user.useConfigOnly true; mv ~/.gitconfig ../config"
    ));

    project.expect("ann", 12, "export GIT_CONFIG_GLOBAL=$TOP/config; land");
    project.sh(
        "ann",
        "export GIT_CONFIG_GLOBAL=$TOP/config GIT_COMMITTER_NAME=ci; put f both; land",
    );

    assert_eq!(project.sh("repo", "git log -1 --format='%s %cn'"), "ann ci");
}

#[test]
fn untracked_files_are_noticed_even_if_status_hides_them() {
    let project = Project::new("git config status.showUntrackedFiles no; branch ann");

    project
        .expect("ann", 5, "change x x; put forgotten x; land")
        .assert_mentions(&["forgotten"]);

    project.sh(
        "ann",
        "hook pre-commit true; agentcoord commit --try -m forgotten forgotten; land",
    );
    assert_eq!(project.files(), "f forgotten x");
}

#[test]
fn shown_signatures_stay_out_of_messages() {
    let project = Project::new(
        r#"sign_commits; put ../signers "t@example.invalid $(cat ../key.pub)"
        git config gpg.ssh.allowedSignersFile $TOP/signers; git config log.showSignature true; branch ann"#,
    );

    project.sh(
        "ann",
        "hook pre-commit true; put x x; agentcoord commit -m work x; change y y; land --squash",
    );

    assert_eq!(project.log(), "start, work");
    assert!(
        !project
            .sh("repo", "git log --no-show-signature --format=%B")
            .contains("signature")
    );
}

#[test]
fn submodule_recurse_does_not_break_the_scratch_worktree() {
    let project = Project::new(
        "add_submodule true; branch ann; git -C ../ann submodule -q update --init; git config submodule.recurse true",
    )
    .with_check("sh lib/lib.sh");

    project.sh(
        "ann",
        "hook pre-commit true; put x x; agentcoord commit --try -m x x; land",
    );

    assert_eq!(project.log(), "start, lib, x");
}

#[test]
fn merge_settings_change_neither_the_conflict_nor_the_fast_forward() {
    for setting in ["merge.ff only", "merge.ff false", "branch.main.mergeOptions --squash"] {
        let project = Project::new(&format!(
            "branch ann; change m m; (cd ../ann; change f ann; git merge -q --no-edit main); change f main
            git config {setting}"
        ));

        assert_eq!(project.expect("ann", 12, "land --json").conflicts(), ["f"]);
        project.sh("ann", "git rev-parse --verify MERGE_HEAD; put f both; land");

        assert_eq!(project.show("f"), "both");
        assert_eq!(
            project.sh("repo", "git rev-parse main; git status --porcelain"),
            project.sh("ann", "git rev-parse @")
        );
    }
}

#[test]
fn rebase_settings_do_not_rewrite_other_commits_or_branches() {
    let project = Project::new(&format!(
        "{CONFLICT}; git branch backup; put x x; save 'fixup! ann'
        git config rebase.autoSquash true; git config rebase.updateRefs true; git config rebase.backend apply
        git config core.editor false; git config color.ui always; git config merge.conflictStyle diff3"
    ));
    let backup = project.sh("repo", "git rev-parse backup");

    project.land("ann", 12);
    project.sh("ann", "put f both; land");

    assert_eq!(project.log(), "start, f, ann, fixup! ann");
    assert_eq!(project.sh("repo", "git rev-parse backup"), backup);
}

#[cfg(target_os = "linux")]
#[test]
fn file_names_that_are_not_utf8_are_merged_resolved_and_committed() {
    let names = r"list=$(printf 'caf\351.md'); code=$(printf 'caf\351.sh'); new=$(printf 'dir/caf\351')";
    let project = Project::new(&format!(
        "{names}; put $list '- a'; put $code old; save base; branch ann
        put $list '- a' '- main'; put $code main; save main; cd ../ann; put $list '- a' '- the branch'; save list"
    ));

    project.sh(
        "ann",
        &format!("{names}; hook pre-commit true; put $new x; put dir/x x; agentcoord commit -m new dir/"),
    );
    project.expect("ann", 12, &format!("{names}; put $code ann; save code; land"));
    project.land("ann", 12);
    project.sh("ann", &format!("{names}; put $code both; land"));

    assert_eq!(project.files(), r#""caf\351.md" "caf\351.sh" "dir/caf\351" dir/x f"#);
    assert_eq!(project.sh("repo", "cat caf*"), "- a\n- main\n- the branch\nboth");
}

#[test]
fn global_merge_attribute_does_not_resolve_a_conflict() {
    let project = Project::new("put ~/.config/git/attributes '* merge=union'; branch ann; change f main");

    project.expect("ann", 12, "change f ann; land");
}

#[test]
fn push_reaches_the_remote_even_if_git_is_set_to_push_only_submodules() {
    let project = Project::new("add_origin; branch ann; git config push.recurseSubmodules only");

    project.sh("ann", "change a a; AGENTCOORD_LAND_REMOTE=origin land");

    assert_eq!(
        project.sh("server", "git rev-parse main"),
        project.sh("ann", "git rev-parse HEAD")
    );
}

#[test]
fn settings_of_the_agents_worktree_apply_to_signing_and_fetching() {
    let project = Project::new(
        r#"add_origin; branch ann; change g g; git push --quiet origin main
        git config extensions.worktreeConfig true; git remote set-url origin "$TOP/nowhere"; cd ../ann
        git config --worktree "url.$TOP/server.insteadOf" "$TOP/nowhere"
        ssh-keygen -q -t ed25519 -N '' -f "$TOP/key"
        git config --worktree gpg.format ssh
        git config --worktree user.signingKey "$TOP/key"
        git config --worktree commit.gpgSign true"#,
    );
    let project = project.with_variable("AGENTCOORD_LAND_REMOTE", "origin");

    project.sh("ann", "change a a; land");

    assert!(project.sh("server", "git cat-file commit main").contains("gpgsig"));
}
