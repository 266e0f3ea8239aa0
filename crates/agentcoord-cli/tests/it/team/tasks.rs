//! What becomes of a task, depending on what its agent does.

use super::fixture::{landed, project, prompt, run, states, tasks};

#[test]
fn plan_lands_on_its_own_branch_which_then_lands_on_main() {
    let agent = r#"[ $task = T1 ] || test -e T1; echo $AGENTCOORD_WORKTREE > $task; echo "$task is ready""#;
    let project = project(&["T1 `$(touch $TOP/run)`", "T2 (depends on T1)"], agent);
    let before = project.sh("repo", "put draft x; git status --short --branch; git rev-parse main");

    let output = run(&project, 0, "team -j 2");

    output.assert_mentions(&["2 done", "git diff main...team/plan"]);
    assert_eq!(landed(&project), "T1 T2");
    assert!(prompt(&project, "T2").contains("T1 is ready"));
    assert!(!project.path("run").exists());
    assert_eq!(
        project.sh("repo", "git status --short --branch; git rev-parse main"),
        before
    );
    assert_eq!(
        project.sh(
            "repo",
            "git worktree list | wc -l | xargs; git branch --format='%(refname:short)'"
        ),
        "1\nmain\nteam/plan"
    );

    run(
        &project,
        0,
        "rm draft; git switch team/plan && agentcoord land --no-task",
    );
    assert_eq!(project.files(), "PLAN.md T1 T2 f");
}

#[test]
fn faults_go_back_to_the_agent_until_it_runs_out_of_rounds() {
    let agent = r#"echo $turn > $task
        case $task$turn in Check1 | Hopeless*) touch bad;; Hook1) touch refused;; Review1) echo ugly > $task;; *) rm -f bad refused;; esac"#;
    let project = project(&["Check", "Hook", "Review", "Hopeless"], agent);
    let project = project.with_variable("AGENTCOORD_LAND_REVIEW", "! grep +ugly");
    project.sh(
        "repo",
        "hook pre-commit '[ ! -e refused ] || { echo not that file; exit 1; }'",
    );

    let output = run(&project, 8, "team -j 2 --json");

    assert_eq!(states(&output), "landed landed landed failed");
    assert_eq!(landed(&project), "Check Hook Review");
    for (task, feedback) in [
        ("Check", "the check failed"),
        ("Hook", "not that file"),
        ("Review", "+ugly"),
    ] {
        assert!(
            prompt(&project, task)
                .split("What's left")
                .nth(1)
                .unwrap()
                .contains(feedback),
            "{task}"
        );
    }
    let branch = output.data()["tasks"][3]["branches"][0].take();
    assert_eq!(project.sh("repo", &format!("git show {branch}:Hopeless")), "3");
}

#[test]
fn conflict_is_resolved_by_editing_the_files() {
    // Neither agent finishes before both have started.
    let agent = r#"until [ -e $TOP/turns-A -a -e $TOP/turns-B ]; do sleep 0.01; done
        if grep -q '<<<' f; then echo A and B > f; touch extra; else echo $task > f; fi"#;
    let project = project(&["A", "B"], agent);

    run(&project, 0, "team -j 2").assert_mentions(&["conflicts in f"]);

    assert_eq!(project.sh("repo", "git show team/plan:f"), "A and B");
    assert_eq!(landed(&project), "extra f");
}

#[test]
fn empty_diff_is_only_done_if_the_agent_says_why() {
    let agent = r#"[ $task = Silent ] || echo "NOTHING NEEDED: it exists"; echo all done"#;
    let project = project(&["Needless", "Silent"], agent);

    let output = run(&project, 8, "team --json");

    assert_eq!(states(&output), "unchanged failed");
    assert!(
        output.data()["tasks"][1]["reason"]
            .as_str()
            .unwrap()
            .contains("all done")
    );
}

#[test]
fn question_holds_its_task_back_until_it_is_answered() {
    let agent = r#"[ $turn = 1 ] && { echo half > work; echo "QUESTION: which order?"; } || echo whole >> work"#;
    let project = project(&["Ask"], agent);

    let thread = run(&project, 6, "team --json").data()["tasks"][0]["thread"].take();
    assert!(
        project
            .person("repo")
            .data(&["inbox"])
            .to_string()
            .contains("which order?")
    );
    project.expect("repo", 6, "agentcoord tasks claim");
    run(&project, 6, "team");

    run(
        &project,
        0,
        &format!("agentcoord board reply {thread} 'oldest first'; team"),
    );
    assert!(prompt(&project, "Ask").contains("oldest first"));
    assert_eq!(
        project.sh("repo", "git show team/plan:work; git log --format=%s main..team/plan^"),
        "half\nwhole\nAsk"
    );
    assert_eq!(tasks(&project)[0]["attempt"], 1);
}

#[test]
fn agent_cannot_finish_its_task_or_act_as_a_person() {
    let agent = r#"for command in "tasks done $AGENTCOORD_TASK_ID" land trust; do agentcoord $command && exit 1; done
        agentcoord agents -o id > agents"#;
    let project = project(&["Sly"], agent);

    run(&project, 0, "team");

    assert_eq!(project.sh("repo", "git show team/plan:agents | wc -l | xargs"), "1");
}

#[test]
fn copied_files_are_never_committed() {
    let agent = r#"cat .env > /dev/null; git add -f .env; touch $task; [ $task = Leaves ] || { git add -A; git commit -qm mine; }"#;
    let project = project(&["Leaves", "Commits"], agent);
    project.sh(
        "repo",
        "put .worktreeinclude .env; change .gitignore .env; put .env key",
    );

    run(&project, 0, "team");

    assert_eq!(landed(&project), "Commits Leaves");
    assert_eq!(project.sh("repo", "git log --all --oneline -- .env"), "");
}

#[test]
fn agents_own_files_in_copied_directories_land() {
    let agent = "rm $TOP/repo/lib/secret; touch lib/own vendor/own; git add -f lib vendor; git commit -qm mine";
    let project = project(&["Adds"], agent);
    project.sh(
        "repo",
        "change .gitignore lib/ vendor/; put lib/secret x; put vendor/package x",
    );

    run(&project, 0, "team");

    assert_eq!(landed(&project), "lib/own vendor/own");
    assert_eq!(project.sh("repo", "git log --all --oneline -- lib/secret"), "");
}

#[test]
fn agent_that_was_started_by_hand_lands_on_the_plans_branch() {
    for claim in ["agentcoord tasks claim --branch", "agentcoord tasks claim"] {
        let project = project(&["T1", "T2 (depends on T1)"], "[ $task = T1 ] || exit 77; touch T1");
        run(&project, 1, "team");

        project.sh("repo", "branch ann");
        project.sh("ann", &format!("{claim}; change T2 x; land"));

        assert_eq!(
            (landed(&project), project.log()),
            ("T1 T2".into(), "start, plan".into())
        );
        assert_eq!(states(&run(&project, 0, "team --json")), "landed landed");
    }
}

#[test]
fn output_without_end_fills_neither_memory_nor_the_disk() {
    let project = project(&["Loud"], "yes | tr -d '\\n' | head -c 40000000; touch done");

    run(&project, 0, "team");

    let size = project.sh("repo", "cat .git/agentcoord/team/plan/logs/* | wc -c | xargs");
    assert!(size.parse::<u64>().unwrap() < 25_000_000, "{size}");
}

#[test]
fn what_the_setup_writes_is_not_the_agents_work() {
    let project =
        project(&["One"], "echo no; [ $turn = 1 ] || exit 77").with_variable("AGENTCOORD_SETUP", "echo new > f");

    run(&project, 1, "team").assert_mentions(&["it changed nothing"]);

    assert_eq!(landed(&project), "");
}

#[test]
fn commits_on_the_target_itself_go_through_the_check() {
    let agent = "if [ $turn = 1 ]; then git switch -q team/plan; touch good bad; git add .; git commit -qm sly
        else git diff --quiet main team/plan; rm bad; fi";
    let project = project(&["One"], agent);

    run(&project, 0, "team").assert_mentions(&["the check failed"]);

    assert_eq!(landed(&project), "good");
}

#[test]
fn agents_edits_to_the_plan_only_land_if_they_leave_its_tasks_as_they_are() {
    let agent = r#"touch $task; case $task in
        Ticks) sed 's/\[ \]/[x]/' PLAN.md > plan; mv plan PLAN.md; git commit -qam ticks;;
        Notes) echo '  Done by an agent.' >> PLAN.md;;
        Titles) { echo 'A remark.'; echo; cat PLAN.md; } > plan; mv plan PLAN.md;;
        Asks) echo 'QUESTION: which?';;
    esac"#;
    let project = project(&["Ticks", "Notes", "Titles", "Asks"], agent);

    run(&project, 6, "team").assert_mentions(&["edited PLAN.md"]);

    let plan = project.sh("repo", "git show team/plan:PLAN.md");
    assert_eq!(plan, "A remark.\n\n- [x] Ticks\n- [x] Notes\n- [x] Titles\n- [ ] Asks");
}

#[test]
fn task_that_is_edited_after_its_work_was_done_goes_back_to_an_agent() {
    let agent = r#"echo "$AGENTCOORD_TASK" | grep -o 'Use [a-z]*' > color; [ $turn != 1 ] || touch $TOP/outage"#;
    let project = project(&["Paint"], agent).with_check("test ! -e $TOP/outage");
    let team = "agentcoord team --yes -- sh $TOP/agent";
    run(&project, 1, &format!("agentcoord tasks add 'Use red'; {team}"));

    let edit = "agentcoord tasks edit $(agentcoord tasks -o id --status pending --status scheduled) --title 'Use blue'";
    run(&project, 0, &format!("rm ../outage; {edit}; {team}"));

    assert_eq!(project.sh("repo", "git show team/queue:color"), "Use blue");
}

#[test]
fn run_says_that_it_is_paused_and_continues_once_resumed() {
    let agent = "[ $task != T1 ] || person tasks pause; touch $task";
    let project = project(&["T1", "T2 (depends on T1)"], agent);
    let script = "team > $TOP/output 2>&1 &
        until grep -qs 'waiting for paused tasks' $TOP/output; do kill -0 $!; sleep 0.05; done
        test ! -e $TOP/turns-T2; agentcoord tasks resume; wait $!";

    run(&project, 0, script);

    assert_eq!(landed(&project), "T1 T2");
}
