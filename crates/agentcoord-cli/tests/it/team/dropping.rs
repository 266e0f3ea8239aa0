//! `tasks cancel --revert` takes a finished task's work off the run's branch.

use super::fixture::{PERSON, landed, project, prompt, read_plan, run, states};

#[test]
fn dropped_task_loses_all_its_commits_and_its_tick() {
    let agent = r#"case $task in
        T2) touch T2-first; git add -A; git commit -qm first; touch T2;;
        T4) say 'NOTHING NEEDED: it exists'; exit;;
        *) touch $task;;
        esac"#;
    let project = &project(&["T1", "T2", "T3 (depends on T2)", "T4"], agent);
    run(
        project,
        0,
        "team; agentcoord tell T2 More; team; agentcoord tell T2 Even more",
    );
    assert_eq!(landed(project), "Follow T1 T2 T2-first T3");

    let dropped = run(project, 0, "agentcoord tasks cancel T2 --revert --json").data();
    assert_eq!(dropped["dependents"][0]["title"], "T3 (depends on T2)");
    assert_eq!(dropped["follow_ups"].as_array().unwrap().len(), 2);
    run(project, 0, "agentcoord tasks cancel T4 --revert");
    assert_eq!(landed(project), "T1 T3");
    assert_eq!(read_plan(project, "team/plan"), "[x] T1 [ ] T2 [x] T3 [ ] T4");

    // It's cancelled rather than missing, for the report and for the next start.
    let expected = "landed cancelled landed cancelled cancelled";
    assert_eq!(states(&run(project, 0, "agentcoord report team/plan --json")), expected);
    assert_eq!(states(&run(project, 0, "team --json")), expected);
    run(project, 0, "agentcoord status").assert_mentions(&["2 done, 1 cancelled, 3 dropped"]);
    run(project, 0, "agentcoord tasks graph --all").assert_mentions(&["2 of 2 done, 1 cancelled, 3 dropped"]);
    let ticks = run(project, 0, "agentcoord tasks tick --dry-run --json").data();
    assert_eq!(ticks["plans"][0]["ticked"].as_array().unwrap().len(), 2, "{ticks}");
    run(project, 5, "agentcoord tasks cancel T2 --revert");

    run(project, 0, "agentcoord tell T2 Differently; team");
    assert!(prompt(project, "T2").contains("has had that reverted"));
    assert_eq!(landed(project), "T1 T2 T2-first T3");

    run(
        project,
        0,
        "agentcoord tasks cancel T1 --revert; agentcoord land team/plan",
    );
    assert_eq!(read_plan(project, "main"), "[ ] T1 [x] T2 [x] T3 [ ] T4");
    assert_eq!(
        project.sh("repo", "ls T* | xargs; git status --short; git branch --list 'team/*'"),
        "T2 T2-first T3"
    );
    assert_eq!(run(project, 0, "team --json").data()["ended"], true);

    // It can even be retried after that, and then isn't done a third time.
    run(project, 0, "agentcoord tell T1 After all; team; team");
    assert_eq!(project.sh("repo", "wc -l < $TOP/turns-T1 | xargs"), "2");
}

#[test]
fn agent_reverts_what_conflicts_or_fails_the_check() {
    let agent = r#"case $task-$turn in
        T[12]-1) echo $task >> shared;;
        Revert-1) echo T2 > shared;;
        Revert-2) rm T3 T4; touch T4-standalone;;
        *) touch $task;;
        esac"#;
    let items = ["T1", "T2 (depends on T1)", "T3", "T4 (depends on T3)"];
    let project = &project(&items, agent).with_check("test -e T3 || test ! -e T4");
    run(project, 0, "team");

    for (task, obstacle, context) in [
        ("T1", "conflicts with that in shared", "> +T1"),
        ("T3", "fails without it", "b/T3"),
    ] {
        let before = project.sh("repo", "git rev-parse team/plan");
        let dropped = run(project, 0, &format!("agentcoord tasks cancel {task} --revert --json")).data();
        assert!(dropped["obstacle"].as_str().unwrap().contains(obstacle), "{dropped}");
        assert_eq!(project.sh("repo", "git rev-parse team/plan"), before);

        run(project, 5, "agentcoord land team/plan");
        run(project, 0, dropped["run"]["command"].as_str().unwrap());
        assert!(
            prompt(project, "Revert").contains(context),
            "{}",
            prompt(project, "Revert")
        );
    }

    let summary = run(project, 0, "agentcoord report team/plan --json");
    assert_eq!(states(&summary), "cancelled landed cancelled landed landed landed");
    assert_eq!(read_plan(project, "team/plan"), "[ ] T1 [x] T2 [ ] T3 [x] T4");
    run(project, 0, "agentcoord land team/plan");
    assert_eq!(read_plan(project, "main"), "[ ] T1 [x] T2 [ ] T3 [x] T4");
}

#[test]
fn task_can_be_dropped_during_a_run_and_after_a_rebase() {
    let agent = "[ $task != T2 ] || person tasks cancel T1 --revert; touch $task";
    let project = &project(&["T1", "T2 (depends on T1)", "T3 (depends on T2)"], agent);
    assert_eq!(states(&run(project, 0, "team --json")), "cancelled landed landed");
    assert_eq!(landed(project), "T2 T3");

    // What the base has gained lies between the task and the commit that it had landed on.
    let other = &super::fixture::project(&["T1", "T2 (depends on T1)"], "touch $task");
    run(
        other,
        0,
        "team; change mine x; git rebase -q main team/plan; git switch -q main",
    );
    run(other, 0, "agentcoord tasks cancel T1 --revert");
    assert_eq!(landed(other), "T2");
}

#[test]
fn drop_that_is_killed_is_either_complete_or_pointed_out() {
    let project = &project(&["T1", "T2"], "touch $task");
    run(project, 0, "team");
    let hook = "[ $1 = committed ] && grep -q ' refs/heads/team/plan$' && kill -9 $(cat $TOP/dropping); exit 0";
    let script = format!(
        "{PERSON} program .git/hooks/reference-transaction '{}'
        sh -c 'echo $$ > $TOP/dropping; exec agentcoord tasks cancel T1 --revert' || killed=$?
        rm .git/hooks/reference-transaction; test $killed = 137",
        hook.replace('\'', "\"").replace("plan$", "plan\\$")
    );
    run(project, 0, &script);

    assert_eq!(states(&run(project, 0, "team --json")), "cancelled landed");
    assert_eq!(read_plan(project, "team/plan"), "[ ] T1 [x] T2");
    assert_eq!(landed(project), "T2");

    // One that's killed any earlier doesn't, but `land` points that out.
    let script = "AGENTCOORD_CHECK='kill -9 $(cat $TOP/dropping)' \\
        sh -c 'echo $$ > $TOP/dropping; exec agentcoord tasks cancel T2 --revert' || agentcoord land team/plan";
    run(project, 5, script).assert_mentions(&["was interrupted"]);
    run(project, 0, "agentcoord tasks cancel T2 --revert");
    assert_eq!(landed(project), "");
}

#[test]
fn work_that_has_left_the_plan_is_named_and_can_be_dropped() {
    let project = &project(&["T1", "T2", "T3"], "touch $task-$turn");
    run(
        project,
        0,
        "team; sed -i.old 's/T2/T2 Reworded/' PLAN.md; rm PLAN.md.old; team; agentcoord tasks tick",
    );

    let dropped = run(project, 0, "agentcoord tasks cancel T2 --revert --json").data();
    assert_eq!(dropped["still_ticked_in"], "PLAN.md");
    assert_eq!(landed(project), "T1-1 T2-1 T3-1");
    let earlier = dropped["other_versions"][0]["id"].as_str().unwrap();
    run(project, 0, &format!("agentcoord tasks cancel {earlier} --revert"));
    assert_eq!(landed(project), "T1-1 T3-1");
}

#[test]
fn task_can_be_dropped_from_the_branch_that_it_has_landed_on_directly() {
    let project = &project(&["T1", "T2"], "touch $task");
    run(project, 0, "team --onto main; agentcoord tasks cancel T1 --revert");
    assert_eq!(states(&run(project, 0, "team --onto main --json")), "cancelled landed");
    assert_eq!(project.sh("repo", "ls T*; git status --short"), "T2");
}

#[test]
fn run_that_has_been_merged_on_the_remote_is_left_alone() {
    let project = &project(&["T1", "T2"], "touch $task").with_variable("AGENTCOORD_LAND_REMOTE", "shared");
    let script = "git init -q --bare $TOP/shared; git remote add shared $TOP/shared; git push -q shared main; team
        git -C $TOP/shared branch -f main team/plan";
    run(project, 0, script);

    run(project, 5, "agentcoord tasks cancel T1 --revert").assert_mentions(&["has been merged"]);
}
