//! What a run remembers about its tasks, whatever happens to the queue and to the plan.

use super::fixture::{landed, project, prompt, run, states, tasks};

const PRUNE: &str = "agentcoord store prune --older-than 0s > /dev/null";

#[test]
fn every_outcome_outlasts_a_prune() {
    let agent = r#"case $task$turn in
        Needless*) echo 'NOTHING NEEDED: it exists';;
        Fails[123]) touch bad;;
        Cancelled* | Manual* | Asks1) echo 'QUESTION: which?';;
        Asks2) exit 77;;
        *) rm -f bad; touch $task;;
    esac"#;
    let project = project(&["Lands", "Needless", "Fails", "Cancelled", "Manual", "Asks"], agent);
    let first = run(&project, 8, "team --json").data();

    let [cancelled, manual, thread] =
        [(3, "id"), (4, "id"), (5, "thread")].map(|(at, field)| &first["tasks"][at][field]);
    let by_hand = format!("agentcoord tasks cancel {cancelled}; agentcoord tasks done {manual}");
    run(
        &project,
        1,
        &format!("{by_hand}; agentcoord board reply {thread} oldest; team"),
    );

    let output = run(&project, 8, &format!("{PRUNE}; team --json"));
    assert_eq!(states(&output), "landed unchanged failed cancelled unchanged landed");
    assert!(prompt(&project, "Asks").contains("oldest"));
    assert_eq!(project.sh("repo", "agentcoord board --tag team-question -o id"), "");

    run(&project, 0, &format!("{PRUNE}; team --retry"));
    assert_eq!(project.sh("repo", "cat ../turns-[LNCM]* | wc -l | xargs"), "4");
    let ticked = project.sh("repo", "git show team/plan:PLAN.md | grep -v x");
    assert_eq!(ticked, "- [ ] Cancelled");
}

#[test]
fn record_is_in_git() {
    let project = project(
        &["A", "B"],
        "[ $task = A ] && touch A || echo 'NOTHING NEEDED: it exists'",
    );
    run(&project, 0, "team");

    assert_eq!(
        states(&run(&project, 0, "rm -r .git/agentcoord; team --json")),
        "landed unchanged"
    );

    assert_eq!(
        project.sh("repo", "cat ../turns-* | wc -l | xargs; git status --short"),
        "2"
    );
}

#[test]
fn damaged_record_is_named_and_hides_no_other_run() {
    let project = &project(&["A", "B"], "touch $task; [ $task = A ] || exit 77");
    let name = "refs/agentcoord/runs/other";
    run(project, 1, &format!("git update-ref {name} main; team"));

    run(project, 0, "agentcoord status").assert_mentions(&[name, "team/plan has stopped"]);
    run(project, 5, "agentcoord report team/other").assert_mentions(&[name]);
    run(project, 0, "agentcoord tasks tick --dry-run").assert_mentions(&[name]);
    run(project, 0, "agentcoord land team/plan");

    // The queue alone can't tell whether a finished task's work is still there.
    run(
        project,
        0,
        "git update-ref refs/agentcoord/runs/plan main; agentcoord tasks",
    )
    .assert_mentions(&["could not check whether team/plan still has"]);
}

#[test]
fn failed_task_is_offered_for_a_retry_on_a_terminal() {
    let project = project(&["A"], "touch A bad; [ $turn -lt 4 ] || rm bad");
    run(&project, 8, "team").assert_mentions(&["--retry"]);
    let agent = project.path("agent");
    let command = ["team", "PLAN.md", "--", "sh", agent.to_str().unwrap()];

    let said = project.person("repo").typing("y\ny", &command);

    assert!(
        said.exit == 0 && said.stderr.contains("Try them again?"),
        "{}",
        said.stderr
    );
    assert_eq!(landed(&project), "A");
}

#[test]
fn reworded_item_inherits_nothing_and_the_old_work_is_named() {
    for stop in ["exit 77", "echo 'QUESTION: which?'", "kill -9 $PPID"] {
        let agent = format!("if grep -q blue $prompt; then touch blue; else touch red; {stop}; fi");
        let project = project(&["Paint it red"], &agent);
        run(&project, 0, "team || true");

        let summary = run(&project, 0, "put PLAN.md '- [ ] Paint it blue'; team --json").data();

        assert_eq!(landed(&project), "blue", "{stop}");
        project.sh(
            "repo",
            &format!("git show {}:red", summary["abandoned"][0]["branches"][0]),
        );
        assert_eq!(
            project.sh(
                "repo",
                "! agentcoord board | grep which; agentcoord tasks -o id --status pending --status scheduled"
            ),
            ""
        );
    }
}

#[test]
fn task_keeps_its_work_and_its_answer_when_what_it_waits_for_changes() {
    let agent = r#"case $task$turn in
        B1) echo half > B; echo 'QUESTION: which?';;
        B*) test -e A; echo whole >> B;;
        *) touch $task;;
    esac"#;
    let project = project(&[], agent);
    let first = run(&project, 6, "change PLAN.md '## Phase 2' '- [ ] B'; team --json").data();

    let reply = format!("agentcoord board reply {} oldest", first["tasks"][0]["thread"]);
    run(
        &project,
        0,
        &format!("change PLAN.md '## Phase 1' '- [ ] A' '## Phase 2' '- [ ] B'; {reply}; team -j 2"),
    );

    assert_eq!(project.sh("repo", "git show team/plan:B | xargs"), "half whole");
    assert!(prompt(&project, "B").contains("oldest"));
    assert_eq!(project.count_lines("turns-B"), 2);
}

#[test]
fn item_that_is_ticked_by_hand_releases_those_that_wait_for_it() {
    let project = project(&["T1", "T2 (depends on T1)"], "[ $task = T2 ] || exit 77; touch $task");
    run(&project, 1, "team");

    let output = run(
        &project,
        0,
        "change PLAN.md '- [x] T1' '- [ ] T2 (depends on T1)'; team --json",
    );

    assert_eq!(states(&output), "unchanged landed");
}

#[test]
fn spacing_markers_and_encoding_are_not_part_of_a_task() {
    let project = project(&["Add a cart\n  that keeps its items", "Add search"], "touch work$turn");
    run(&project, 0, "team");

    let rewritten = r"\357\273\2771. [ ] Add  search\r\n\r\n2. [ ] Add a cart that\r\n   keeps its items \r\n";
    run(&project, 0, &format!("printf '{rewritten}' > PLAN.md; save tidy; team"));

    assert_eq!(project.count_lines("turns-Add"), 2);
    assert_eq!(project.sh("repo", r"git show team/plan:PLAN.md | grep -c '\[x\]'"), "2");

    // Nor does rewording one item out of two make it a new plan, for `tasks tick` any more than for `land`.
    let reword = "put PLAN.md '- [ ] Add search' '- [ ] Add a basket'";
    run(&project, 0, &format!("{reword}; agentcoord tasks tick")).assert_mentions(&["ticked 1 item"]);
}

#[test]
fn run_and_import_share_their_tasks() {
    let project = project(
        &["T1", "T2 (depends on T1)"],
        "touch $task; [ $task$turn != T31 ] || exit 77",
    );
    run(
        &project,
        1,
        "agentcoord tasks import PLAN.md; echo '- [ ] T3' >> PLAN.md; team",
    );
    run(&project, 0, "agentcoord tasks import PLAN.md").assert_mentions(&["3 open items"]);

    run(&project, 0, "team").assert_mentions(&["agentcoord tasks tick"]);
    assert_eq!(tasks(&project).len(), 3);

    run(&project, 0, &format!("{PRUNE}; agentcoord tasks tick")).assert_mentions(&["ticked 3 items"]);
    assert_eq!(project.sh("repo", "grep -c x PLAN.md"), "3");
}

#[test]
fn issues_and_json_lines_are_done_once() {
    let issues =
        r#"[{"number": 1, "title": "A", "state": "OPEN"}, {"number": 2, "title": "B", "body": "Depends on #1"}]"#;
    let lines = "{\"key\": \"a\", \"title\": \"A\"}\n{\"title\": \"B\", \"depends_on\": [\"a\"]}";

    for plan in [issues, lines] {
        let project = project(
            &[],
            "[ $task = A ] || test -e A; touch $task; [ $task$turn != B1 ] || exit 77",
        );
        std::fs::write(project.path("repo/PLAN.md"), plan).unwrap();
        run(&project, 1, "team");

        assert_eq!(
            states(&run(&project, 0, &format!("{PRUNE}; team --json"))),
            "landed landed"
        );
        assert_eq!((landed(&project), project.count_lines("turns-A")), ("A B".into(), 1));

        run(&project, 5, "team --fresh").assert_mentions(&["store prune"]);
        run(&project, 0, &format!("{PRUNE}; team || test $? = 3"));
        assert_eq!(project.count_lines("turns-A"), 1);

        if plan == issues {
            run(&project, 0, &format!("{PRUNE}; team --fresh"));
            assert_eq!(project.count_lines("turns-A"), 2);
        }
    }
}
