//! What a run verifies before it starts an agent, and which tasks it takes.

use agentcoord_testkit::redis_server::RedisServer;

use super::fixture::{TEAM, landed, project, run, states};
use crate::land::fixture::expect_exit;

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

    run(&project, 0, "team --dry-run").assert_mentions(&["(after T1 First)", "# Your task"]);

    assert_eq!(
        project.sh("repo", "git branch --list 'team/*'; agentcoord tasks -o id"),
        ""
    );
}

#[test]
fn plan_has_one_runner_in_a_clone() {
    let agent = r#"cd $TOP/repo; agentcoord team PLAN.md --yes -- true 2>&1 | grep 'already working'; cd -; touch A"#;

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
fn two_clones_share_a_plan_through_redis_and_a_remote() {
    // Neither of the first two finishes before both have started, so each clone gets one.
    let agent = r#"until [ -e $TOP/turns-T1 -a -e $TOP/turns-T2 ]; do sleep 0.01; done
        [ $task != T3 ] || cat T1 T2; touch $task"#;
    let redis = RedisServer::start();
    let project = project(&["T1", "T2", "T3 (depends on T1, T2)"], agent)
        .with_variable("AGENTCOORD_REDIS_URL", &redis.url())
        .with_variable("AGENTCOORD_BACKEND", "redis")
        .with_variable("AGENTCOORD_NAMESPACE", "shared");
    project.sh("repo", "add_origin; git clone --quiet ../server ../other");
    run(&project, 5, "team").assert_mentions(&["git remote"]);

    let script = format!("{TEAM} export AGENTCOORD_LAND_REMOTE=origin; team --json");
    for runner in ["repo", "other"].map(|clone| project.start(clone, &script)) {
        assert_eq!(states(&expect_exit(runner, 0)), "landed landed landed");
    }

    assert_eq!(
        project.sh("server", "git diff --name-only main team/plan | xargs"),
        "T1 T2 T3"
    );
}
