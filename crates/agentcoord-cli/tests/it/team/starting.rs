//! What a run verifies before it starts an agent, and which tasks it takes.

use super::fixture::{landed, project, run, states};
use crate::support::project::Project;

#[test]
fn bad_input_is_refused_before_any_agent_starts() {
    let cycle = r#"[{"id":1,"title":"a","dependsOn":[2]},{"id":2,"title":"b","dependsOn":[1]}]"#;

    for (script, exit, expected) in [
        ("agentcoord team PLAN.md -- sh ../agent", 5, "--yes"),
        ("agentcoord team PLAN.md --yes -- ../nobody", 3, "there's no program at"),
        ("agentcoord team PLAN.md --with cursor", 2, "claude-code, codex"),
        ("agentcoord team PLAN.md --with codex:0", 2, "from 1 to 64"),
        ("unset AGENTCOORD_CHECK; team", 3, "no `check`"),
        ("change bad x; team", 8, "before any agent"),
        ("put PLAN.md '- [x] Old'; team", 3, "no open tasks"),
        (&format!("put PLAN.md '{cycle}'; team"), 2, "each other"),
        (
            "git switch --quiet --orphan new; put PLAN.md '- [ ] A'; team",
            5,
            "no commits",
        ),
        ("git switch --quiet --create team/plan; team", 5, "is checked out"),
        (
            "git switch --quiet --detach; git branch -m main work; team",
            5,
            "HEAD is detached",
        ),
        (
            "add_origin; git switch -qc new; export AGENTCOORD_LAND_REMOTE=origin; team",
            5,
            "git push origin new",
        ),
        ("team --onto 'a b'", 2, "valid name"),
    ] {
        let project = project(&["A"], "");

        run(&project, exit, script).assert_mentions(&[expected]);

        assert!(!project.path("turns-A").exists(), "{script}");
    }
}

#[test]
fn dry_run_changes_nothing() {
    let project = project(&["T1 First", "T2 Second (depends on T1)"], "");

    run(&project, 0, "team --dry-run").assert_mentions(&["from main", "(after T1 First)", "From PLAN.md"]);

    assert_eq!(
        project.sh(
            "repo",
            "git for-each-ref refs/heads/team refs/agentcoord; agentcoord tasks -o id"
        ),
        ""
    );
}

#[test]
fn plan_has_one_runner_in_a_clone() {
    let agent =
        r#"cd $TOP/repo; agentcoord team PLAN.md --yes -- true 2>&1 | grep 'is working on this plan'; cd -; touch A"#;

    run(&project(&["A"], agent), 0, "team");
}

#[test]
fn run_takes_its_plans_tasks_or_else_those_in_the_queue() {
    let project = project(&["Planned"], "touch $task");

    run(&project, 0, "agentcoord tasks add Loose; team");
    assert_eq!(landed(&project), "Planned");

    run(&project, 0, "agentcoord team --yes --onto main -- sh $TOP/agent");
    assert_eq!(project.files(), "Loose PLAN.md f");
    assert!(project.path("repo/Loose").exists());
}

#[test]
fn setup_runs_in_each_worktree() {
    let project = project(&["A", "B"], "cp installed $task")
        .with_variable("AGENTCOORD_SETUP", "echo $AGENTCOORD_WORKTREE > installed");

    run(&project, 0, "change .gitignore installed; team");

    assert_eq!(project.sh("repo", "git show team/plan:A"), "1");
}

#[test]
fn task_that_another_agent_has_claimed_is_left_alone() {
    let project = project(&[], "touch $task");
    project.sh(
        "repo",
        "agentcoord tasks add Hotfix; agentcoord tasks add Chore; branch ann",
    );
    project.sh("ann", "agentcoord tasks claim; change fix x");

    let output = run(&project, 0, "agentcoord team --yes --json -- sh $TOP/agent");
    project.land("ann", 0);

    assert_eq!(states(&output), "landed");
    assert_eq!(project.files(), "PLAN.md f fix");
}

#[test]
fn work_lands_with_the_check_that_was_announced() {
    // The package's settings apply, whether or not the root has any.
    for root_settings in ["change .agentcoord/config.toml 'check = \"true\"'", "true"] {
        let project = Project::without_check(root_settings);
        if root_settings != "true" {
            project.trust("repo");
        }
        let package = "put web/PLAN.md '- [ ] A'; change web/.agentcoord/config.toml 'check = \"test ! -e bad\"'";
        project.sh("repo", package);
        project.trust("repo/web");

        let agent = "touch good; if [ -e bad ]; then rm bad; else touch bad; fi";
        let output = run(
            &project,
            0,
            &format!("cd web; agentcoord team PLAN.md --yes -- sh -c '{agent}'"),
        );

        output.assert_mentions(&["Check: test ! -e bad", "the check failed"]);
        let changed = project.sh("repo", "git diff --name-only main team/web-plan | xargs");
        assert_eq!(changed, "good web/PLAN.md");
    }
}

#[test]
fn target_is_only_created_once_the_base_passes_the_check() {
    let project = project(&["A"], "touch $task");

    run(&project, 8, "change bad x; team").assert_mentions(&["fails on main"]);
    assert_eq!(
        project.sh("repo", "git for-each-ref refs/heads/team refs/agentcoord/runs"),
        ""
    );

    run(&project, 0, "git rm -q bad; save repair; team");
}

#[test]
fn open_item_that_cannot_start_is_not_success() {
    for items in [
        ["T1 Choose (deferred)", "T2 Bill (depends on T1)", "T3"],
        ["T1 (depends on T2)", "T2 Bill (depends on T1)", "T3"],
    ] {
        let project = project(&items, "touch $task");

        run(&project, 6, "team").assert_mentions(&["Left for you: T2 Bill", "1 done"]);
        run(&project, 0, "change PLAN.md '- [ ] T3'; team");
    }
}
