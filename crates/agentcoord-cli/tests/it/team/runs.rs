//! Where a run starts from, how it catches up with its base, and when it ends.

use super::fixture::{advice, landed, project, prompt, run, states};

#[test]
fn run_starts_from_the_current_branch_and_its_advice_lands_there() {
    let project = project(&["A"], "cp draft $task");
    let script = "git switch -qc feature; change draft x; put notes x; team";

    let output = run(&project, 0, script);

    output.assert_mentions(&["starting from feature", "uncommitted changes to notes"]);
    let advice = output.stdout.lines().find_map(|line| line.strip_prefix("Land it:"));
    run(&project, 0, &format!("rm notes; {}", advice.unwrap()));
    assert_eq!(project.sh("repo", "git show feature:A feature:PLAN.md"), "x\n- [x] A");
    assert_eq!(project.files(), "PLAN.md f");
}

#[test]
fn detached_head_starts_from_main() {
    let project = project(&["A"], "touch $task");

    run(&project, 0, "git switch -q --detach; change draft x; team").assert_mentions(&["detached", "from main"]);

    assert_eq!(landed(&project), "A");
}

#[test]
fn from_another_branch_the_same_plan_continues_and_a_different_one_is_another_run() {
    let project = project(&["A", "B"], "echo $turn > $task; [ $task$turn != B1 ] || exit 77");
    run(&project, 1, "team");

    run(&project, 0, "git switch -qc other; change extra x; team").assert_mentions(&["from main", "2 done"]);
    assert_eq!(landed(&project), "A B");

    run(&project, 0, "change PLAN.md '- [ ] A' '- [ ] C'; team").assert_mentions(&["landing on team/plan-other"]);
    assert_eq!(
        project.sh("repo", "git show team/plan:A team/plan-other:A | xargs"),
        "1 2"
    );
}

#[test]
fn conflict_with_the_base_goes_to_an_agent_before_any_other_task() {
    for (on_main, note, result) in [
        ("change f main", "don't merge cleanly", "both"),
        ("change new x", "fail the check together", "repaired"),
    ] {
        let agent = r#"case $task in
            A) echo A > f;;
            Merge) if grep -q '<<<' f; then echo both > f; else test -e new; grep A f; echo repaired > f; fi;;
            *) cp f $task;;
        esac"#;
        let project = project(&["A"], agent).with_check("! { test -e new && grep A f; }");
        run(&project, 0, "team");

        let script = format!("{on_main}; change PLAN.md '- [ ] A' '- [ ] B' '- [ ] C'; team -j 2");
        run(&project, 0, &script).assert_mentions(&[note, "3 done"]);

        project.sh("repo", "git merge --ff-only team/plan");
        assert_eq!([project.show("f"), project.show("B"), project.show("C")], [result; 3]);
        assert_eq!(project.show("PLAN.md"), "- [x] A\n- [x] B\n- [x] C");
        assert_eq!(project.count_lines("turns-A"), 1);
    }
}

#[test]
fn task_with_tags_like_a_teams_is_worked_on_and_keeps_them() {
    let project = project(&[], "touch $task");

    let add = "agentcoord tasks add Docs --tag catch-up --tag item:42";
    run(&project, 0, &format!("{add}; agentcoord team --yes -- sh $TOP/agent"));

    project.sh("repo", "git cat-file -e team/queue:Docs");
    run(&project, 0, "agentcoord tasks").assert_mentions(&["catch-up, item:42"]);
}

#[test]
fn nothing_starts_while_the_base_cannot_be_merged() {
    let agent = "case $task in A) echo A > f;; Merge) [ ! -e $TOP/able ] || echo both > f;; *) touch $task;; esac";
    let project = project(&["A"], agent);
    run(&project, 0, "team");

    let script = "put f main; change PLAN.md '- [ ] A' '- [ ] B'; team --json";
    assert_eq!(states(&run(&project, 8, script)), "failed landed unfinished");
    assert!(!project.path("turns-B").exists());

    assert_eq!(
        states(&run(&project, 0, "touch ../able; team --retry --json")),
        "landed landed"
    );
}

#[test]
fn squash_merge_with_changes_from_a_review_ends_the_run_and_loses_nothing() {
    let project = project(&["A"], "echo $turn > $task");
    run(&project, 0, "team");

    let merge = "git merge -q --squash team/plan; put A reviewed; save squash; echo '- [ ] B' >> PLAN.md; save more";
    run(&project, 0, &format!("{merge}; team")).assert_mentions(&["1 done", "team/plan-earlier"]);

    assert_eq!(
        project.sh("repo", "git show team/plan:A team/plan-earlier:A | xargs"),
        "reviewed 1"
    );
}

#[test]
fn ticks_alone_do_not_end_a_run() {
    let untrack = "git rm -q --cached PLAN.md; git commit -qm untrack";
    for (before, between) in [("true", "save ticks"), (untrack, "true")] {
        let project = project(&["A"], "touch $task; [ $task = B ] || { seq 9; echo A; } > f; rm -f A");
        run(&project, 0, &format!("seq 9 > f; save f; {before}; team"));

        let edit = "seq 0 9 > f; echo '- [ ] B' >> PLAN.md; save more";
        run(&project, 0, &format!("agentcoord tasks tick; {between}; {edit}; team"));

        assert_eq!(
            project.sh("repo", "git show team/plan:f | xargs"),
            "0 1 2 3 4 5 6 7 8 9 A"
        );
    }
}

#[test]
fn run_continues_while_its_branch_is_checked_out() {
    let project = project(&["A"], "touch $task");
    run(&project, 0, "team");

    let refusal = run(&project, 5, "git worktree add -q ../review team/plan; team");
    run(&project, 0, &format!("{}\ngit switch -q team/plan", advice(&refusal)));
    run(
        &project,
        0,
        "echo '- [ ] B' >> PLAN.md; save more; team --onto team/plan",
    );
    run(&project, 0, "git switch -q main; team");

    assert_eq!(project.count_lines("turns-A"), 1);
}

#[test]
fn unfinished_work_continues_after_the_rest_is_squash_merged() {
    let agent = r#"case $task$turn in
        A*) echo one > f; git commit -qam one; echo two > f;;
        B1) echo half > B; exit 77;;
        *) grep three f; echo whole >> B;;
    esac"#;
    let project = project(&["A", "B"], agent);
    run(&project, 1, "team");
    // The parked work is on top of what has landed.
    project.sh(
        "repo",
        "b=$(git branch --list 'team/plan-*' | xargs); git rebase -q team/plan $b; git switch -q main",
    );

    let merge = "git merge -q --squash team/plan; save squash; git branch -qD team/plan; change f three";
    project.sh("repo", merge);
    assert_eq!(states(&run(&project, 0, "team --json")), "landed");

    assert_eq!(
        project.sh("repo", "git show team/plan:f team/plan:B | xargs"),
        "three half whole"
    );
}

#[test]
fn work_that_has_gone_from_the_target_is_only_done_again_if_the_person_says_so() {
    for loss in ["git branch -D team/plan", "git branch --force team/plan main"] {
        let project = project(&["A"], "echo $turn > $task");
        run(&project, 0, "team");

        let refusal = run(&project, 5, &format!("{loss}; team"));
        run(&project, 0, &format!("{}\nteam", advice(&refusal)));
        assert_eq!(project.count_lines("turns-A"), 1);

        project.sh("repo", loss);
        let agent = project.path("agent");
        let command = ["team", "PLAN.md", "--", "sh", agent.to_str().unwrap()];
        project.person("repo").typing("y\ny", &command).expect_success();
        assert_eq!(project.sh("repo", "git show team/plan:A"), "2");
    }
}

#[test]
fn reverted_work_is_not_done() {
    let project = project(&["A"], "touch $task");
    run(&project, 0, "team --onto main");

    let refusal = run(&project, 5, "git revert --no-edit HEAD; team --onto main");
    run(
        &project,
        0,
        &format!("{}\nteam --onto main; test -e A", advice(&refusal)),
    );
}

#[test]
fn rebase_does_not_change_which_work_counts_as_reverted() {
    let project = project(&["A"], "touch $task");
    let rebase = "change other $(git rev-parse main); git rebase -q main team/plan; git switch -q main";
    let revert = "git switch -q team/plan; git revert --no-edit $(git log -1 --format=%H -- A); git switch -q main";

    let refusal = run(&project, 5, &format!("team; {revert}; {rebase}; team"));
    run(&project, 0, &format!("{}\n{rebase}; team", advice(&refusal)));

    // This reverts another commit, which only has the same subject as the task's.
    let namesake = "git switch -q team/plan; put extra x; save A; git revert --no-edit HEAD; git switch -q main";
    run(&project, 0, &format!("{namesake}; team"));
    assert_eq!(landed(&project), "A");
}

#[test]
fn work_that_goes_missing_during_a_run_is_not_ticked() {
    let project = project(
        &["T1", "T2 (depends on T1)"],
        "[ $task = T1 ] || { git branch -f team/plan main; git reset -q --hard main; }; touch $task",
    );

    assert_eq!(states(&run(&project, 8, "team --json")), "missing landed");

    assert_eq!(project.sh("repo", "git show team/plan:PLAN.md | head -n 1"), "- [ ] T1");
}

#[test]
fn base_with_another_history_is_refused_and_an_edit_during_the_run_is_noted() {
    let project = project(&["A"], "touch $task; echo '- [ ] B' >> $TOP/repo/PLAN.md");
    run(&project, 6, "team").assert_mentions(&["has changed during the run"]);

    run(
        &project,
        5,
        "git checkout -q --orphan new; save new; git branch -M main; team",
    )
    .assert_mentions(&["--fresh"]);
}

#[test]
fn fresh_start_keeps_the_unmerged_work_on_another_branch() {
    let project = project(&["A"], "echo $turn >> $task");
    run(&project, 0, "team");

    run(&project, 0, "team --fresh").assert_mentions(&["team/plan-earlier"]);

    assert_eq!(
        project.sh("repo", "git show team/plan:A team/plan-earlier:A | xargs"),
        "2 1"
    );
}

#[test]
fn new_plan_builds_on_unmerged_work_and_names_the_commit_of_a_repeated_item() {
    let project = project(&["One", "Two", "Changelog"], "echo $turn >> $task");
    let commit = run(&project, 0, "team --json").data()["tasks"][2]["commit"].take();

    let script = "change PLAN.md '- [ ] Three' '- [ ] Four' '- [ ] Changelog'; team";
    run(&project, 0, script).assert_mentions(&["isn't merged into main", "3 done"]);

    assert_eq!(landed(&project), "Changelog Four One Three Two");
    assert!(prompt(&project, "Changelog").contains(&commit.as_str().unwrap()[..8]));
}

#[test]
fn run_onto_an_existing_branch_ticks_nothing_and_ends_with_its_tasks() {
    let project = project(&["A", "B"], "echo $turn >> $task");
    run(&project, 0, "team --onto main");
    run(&project, 0, "team --onto main").assert_mentions(&["nothing new"]);

    let added = run(&project, 0, "echo '- [ ] C' >> PLAN.md; save more; team --onto main");
    added.assert_mentions(&["1 done", "Done earlier: A, B"]);

    run(&project, 0, "change PLAN.md '- [ ] A' '- [ ] D'; team --onto main").assert_mentions(&["will be done again"]);
    assert_eq!([project.show("A"), project.show("B")], ["1\n2", "1"]);
    assert_eq!(project.show("PLAN.md"), "- [ ] A\n- [ ] D");
}
