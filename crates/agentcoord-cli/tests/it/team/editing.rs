//! The person edits the plan after some of it has been done. `weeks` combines such edits at random.

use super::fixture::{SPLITTER, project, prompt, restore_state, run, save_state};
use crate::support::project::Project;

/// Gives the answer in `$TOP/answer` when it's asked to split the plan, and otherwise notes the name of its task.
const AGENT: &str = r#"[ -n "$task" ] || exec cat $TOP/answer
name=$(printf %s "$AGENTCOORD_TASK" | grep -o '"title":"[^"]*' | sed 's/.*[ "]//')
[ ! -e $TOP/stop-$name ] || { touch half-$name; exit 77; }
echo $name >> $TOP/ran; echo $turn >> $name"#;

const TABLE: &str =
    "put PLAN.md '# Shop' 'Only the first two for now.' '| cart | open |' '| search | open |' '| login | open |'";
const FIRST_TWO: &str = r#"{"tasks": [{"id": 1, "title": "Add cart", "lines": [[3]]}, {"id": 2, "title": "Add search", "lines": [[4]]}],
    "skipped": [{"lines": [[5]], "kind": "deferred", "why": "not yet"}]}"#;

fn answer(project: &Project, json: &str) {
    std::fs::write(project.path("answer"), json).unwrap();
}

/// Lists the tasks that have been worked on since the last call.
fn take_ran(project: &Project) -> String {
    project.sh(".", "touch ran; sort ran | xargs; rm ran")
}

fn land_first_two() -> Project {
    let project = project(&[], AGENT);
    answer(&project, FIRST_TWO);
    let output = run(
        &project,
        0,
        &format!("{TABLE}; save plan; team --split agent; agentcoord land team/plan"),
    );

    assert!(!output.stderr.contains("failed"), "{}", output.stderr);
    assert_eq!(take_ran(&project), "cart search");
    project
}

#[test]
fn agent_says_what_is_done_and_postponed_work_runs_once_its_reason_is_gone() {
    let project = land_first_two();
    let login = r#"{"tasks": [{"id": 1, "title": "Add login", "lines": [[4]], "after": ["K1"]}], "done": [DONE]}"#;
    project.sh(
        "repo",
        "sed '/Only/d; s/cart | open/cart | done/' PLAN.md > p; mv p PLAN.md",
    );

    answer(&project, &login.replace("DONE", r#"{"id": "K7", "lines": [[2]]}"#));
    run(&project, 1, "team --split agent").assert_mentions(&["K7, which isn't an earlier task"]);

    answer(&project, &login.replace("DONE", r#"{"id": "K1", "lines": [[2]]}"#));
    let output = run(&project, 0, "team --split agent");

    assert_eq!(take_ran(&project), "login");
    assert!(
        output
            .stderr
            .contains("Done earlier:\n- T1: Add cart\n- T2: Add search\n")
    );
    assert!(output.stdout.contains("Done earlier: T1: Add cart, T2: Add search"));
    for line in [
        "- K1, whose text or heading has changed or is gone: T1: Add cart (done",
        "- K2, lines [[3, 3]]: T2: Add search (done",
        "> -Only the first two for now.",
        "> +| cart | done |",
    ] {
        assert!(prompt(&project, "").contains(line), "{line}");
    }
}

#[test]
fn person_sees_the_split_before_the_work_and_can_overrule_both_lists() {
    let project = land_first_two();
    project.sh("repo", "echo 'Thanks.' >> PLAN.md");
    answer(
        &project,
        r#"{"tasks": [{"id": 1, "title": "Add cart", "lines": [[3]]}], "done": [{"id": "K2", "lines": [[4]]}]}"#,
    );
    let agent = project.path("agent");
    let command = [
        "team",
        "PLAN.md",
        "--split",
        "agent",
        "--",
        "sh",
        agent.to_str().unwrap(),
    ];

    let declined = project.person("repo").typing("y\n9\nn", &command);
    let screen = declined.stderr.replace('\r', "");
    assert_eq!((declined.exit, take_ran(&project)), (5, String::new()), "{screen}");
    assert!(
        screen.contains("Done earlier:\n  2. T2: Add search\nDone earlier, but will be done again:\n  1. T1: Add cart")
    );
    assert!(screen.contains("`9` isn't a number or a range from 1 to 2"));

    let accepted = project.person("repo").typing("1-2\ny", &command);
    assert_eq!(
        (accepted.exit, take_ran(&project)),
        (0, "search".into()),
        "{}",
        accepted.stderr
    );
    assert!(accepted.stdout.contains("Done again: T2: Add search"));

    // The choice holds, and the answer was only paid for once.
    run(&project, 0, "team --split agent");
    assert_eq!((take_ran(&project), project.count_lines("turns-")), (String::new(), 2));
}

#[test]
fn no_answer_makes_a_reworded_or_unfinished_item_done() {
    let project = project(&["Add cart", "Add search", "Add login"], AGENT);
    let task = |id, name| format!(r#"{{"id": {id}, "title": "Add {name}", "lines": [[{id}]]}}"#);
    let tasks = [task(1, "cart"), task(2, "search"), task(3, "login")].join(",");
    answer(&project, &format!(r#"{{"tasks": [{tasks}]}}"#));
    run(&project, 1, "touch ../stop-login; team --split agent");
    assert_eq!(take_ran(&project), "cart search");

    project.sh(
        "repo",
        "rm ../stop-login; put PLAN.md '# Shop' '- [ ] Add cart' '- [ ] Add fuzzy' '- [ ] Add login'",
    );
    let done = r#"{"id": "K1", "lines": [[2]]}, {"id": "K2", "lines": [[3]]}"#;
    answer(
        &project,
        &format!(r#"{{"tasks": [], "done": [{done}, {{"id": "K3", "lines": [[4]]}}]}}"#),
    );
    run(&project, 1, "team --split agent").assert_mentions(&["K3, which was never finished"]);

    answer(
        &project,
        &format!(r#"{{"tasks": [{}], "done": [{done}]}}"#, task(4, "login")),
    );
    let output = run(&project, 0, "team --split agent");

    assert_eq!(take_ran(&project), "fuzzy login");
    output.assert_mentions(&["T3: Add login", "Done again: T2: Add fuzzy"]);
    project.sh("repo", "git show team/plan:half-login");
}

#[test]
fn ticks_need_no_turn_and_reach_the_agent_and_the_report() {
    let project = project(
        &["Add cart", "Add search", "Check fonts", "Check colors", "Rotate keys"],
        AGENT,
    );
    answer(
        &project,
        r#"{"tasks": [{"id": 1, "title": "Add pages", "lines": [[1, 2]]}],
            "skipped": [{"lines": [[3, 5]], "kind": "person", "why": "by hand"}]}"#,
    );
    run(&project, 1, "touch ../stop-pages; team --split agent").assert_mentions(&["Left for you: 3 items (by hand)"]);

    let tick = r"sed -E 's/\[ \] (Add search|Check fonts)/[x] \1/' PLAN.md > p; mv p PLAN.md";
    let output = run(&project, 6, &format!("rm ../stop-pages; {tick}; team --split agent"));

    assert!(prompt(&project, "T1").contains("- [ ] Add cart\n- [x] Add search"));
    assert!(
        output
            .stdout
            .contains("2 items (by hand)\n    [ ] Check colors\n    [ ] Rotate keys\n")
    );
    assert_eq!(project.count_lines("turns-"), 1);

    // Taking a tick away asks for that step, although the task around it has landed.
    run(&project, 6, "git checkout -q PLAN.md; team --split agent").assert_mentions(&["Done again: T1: Add pages"]);
}

#[test]
fn plan_that_asks_for_nothing_says_why_and_done_items_can_still_be_ticked() {
    let project = project(&[], AGENT);
    answer(
        &project,
        r#"{"tasks": [], "skipped": [{"lines": [[1]], "kind": "deferred", "why": "not yet"}]}"#,
    );
    run(&project, 3, "put PLAN.md 'Add a cart next year.'; team --split agent").assert_mentions(&["(not yet)"]);

    answer(
        &project,
        r#"{"tasks": [{"id": 1, "title": "Add cart", "lines": [[1]]}]}"#,
    );
    run(&project, 0, "change PLAN.md '- [ ] Add cart'; team --split agent");
    project.sh(
        "repo",
        "put PLAN.md '# Shop' '- [ ] Add cart' '  - It went well.'; save title",
    );
    answer(&project, r#"{"tasks": [], "done": [{"id": "K1", "lines": [[2, 3]]}]}"#);

    run(&project, 0, "agentcoord land team/plan; team --split agent").assert_mentions(&["`agentcoord tasks tick`"]);
    run(&project, 0, r"agentcoord tasks tick; grep '\[x\] Add cart' PLAN.md");
}

#[test]
fn land_leaves_open_what_the_person_still_wants_and_the_next_run_does_only_that() {
    let untick = r"sed 's/\[x\] B/[ ] B/' PLAN.md > p; mv p PLAN.md";
    let tick = r"sed 's/\[ \] B/[x] B/' PLAN.md > p; mv p PLAN.md";
    let task = |name: &str, lines: &str| format!(r#"{{"id": "{name}", "title": "{name}", "lines": [{lines}]}}"#);
    let a_is_done = |lines| {
        format!(
            r#"{{"tasks": [{}], "done": [{{"id": "K1", "lines": [[2]]}}]}}"#,
            task("B", lines)
        )
    };

    let project = project(&[], AGENT);
    answer(
        &project,
        &format!(r#"{{"tasks": [{}, {}]}}"#, task("A", "[2]"), task("B", "[3]")),
    );
    run(
        &project,
        0,
        "change PLAN.md '# Shop' '- [ ] A' '- [ ] B'; team --split agent -j 2; rm ../ran",
    );
    save_state(&project);

    for (edit, second_answer) in [
        ("echo '  - Also this' >> PLAN.md".to_owned(), a_is_done("[3, 4]")),
        (
            "put PLAN.md '# Store' '- [ ] A' '- [ ] B, but better'".to_owned(),
            a_is_done("[3]"),
        ),
        (
            format!("git switch -q team/plan; {untick}; save review; git switch -q main"),
            String::new(),
        ),
        (format!("{tick}; team --split agent; {untick}"), String::new()),
    ] {
        restore_state(&project);
        answer(&project, &second_answer);

        run(
            &project,
            0,
            &format!(r"{edit}; agentcoord land team/plan; grep '\[ \] B' PLAN.md; team --split agent"),
        );

        assert_eq!(take_ran(&project), "B", "{edit}");
    }
}

#[test]
fn next_run_respects_a_reviewers_edits_on_its_branch() {
    let project = project(&["A", "B", "C"], "echo $turn > $task");
    let review = r"sed 's/] A/] A (see 4)/; s/\[x\] C/[ ] C/' PLAN.md > p; mv p PLAN.md; save review";
    let edit = "change PLAN.md '- [ ] New' '- [ ] A' '- [ ] B' '- [ ] C'";

    run(
        &project,
        0,
        &format!("team; git switch -q team/plan; {review}; git switch -q main; {edit}; team"),
    );

    assert_eq!(project.sh("repo", "git show team/plan:A team/plan:C | xargs"), "1 2");
    project.sh("repo", "git show team/plan:PLAN.md | grep -F 'A (see 4)'");
}

#[test]
fn plan_that_has_been_moved_continues_its_run() {
    let project = project(&["A", "B"], "[ ! -e $TOP/stop-$task ] || exit 77; touch $task");
    run(&project, 1, "touch ../stop-B; team");

    let team = "agentcoord team NEXT.md --yes -- sh $TOP/agent";
    let edited = "mv PLAN.md OTHER.md; echo '- [ ] C' >> OTHER.md; agentcoord team OTHER.md --dry-run -- true";
    run(&project, 0, &format!("{edited}; rm OTHER.md; git checkout -q PLAN.md")).assert_mentions(&["land that first"]);
    run(
        &project,
        0,
        &format!("rm ../stop-B; git mv PLAN.md NEXT.md; save move; {team}; agentcoord land team/plan"),
    );

    assert_eq!(
        project.sh("repo", "cat ../turns-A | wc -l | xargs; cat NEXT.md"),
        "1\n- [x] A\n- [x] B"
    );
}

#[test]
fn label_means_the_task_of_the_current_run() {
    let project = project(
        &["T1 Add login"],
        &format!("{SPLITTER}[ $turn = 1 ] || exit 77; touch login"),
    );
    run(
        &project,
        1,
        "team; agentcoord land team/plan; change PLAN.md '- [ ] T1 Add a cart'; team",
    );

    run(&project, 0, "agentcoord tasks show T1").assert_mentions(&["Add a cart"]);
}

#[test]
fn agents_can_read_the_uncommitted_files_beside_the_plan_and_those_never_land() {
    let agent = "cd .agentcoord-prompt/plan; find . -type f | sort | xargs > $TOP/given; cat spec/design.md > ../../A";
    let project = project(&[], agent);
    let files = "put spec/tasks.md '- [ ] A'; put spec/design.md blue; put spec/api/cart.yaml x; put spec/.env x; put other.md x";

    let output = run(
        &project,
        0,
        &format!("{files}; agentcoord team spec/tasks.md --yes -- sh $TOP/agent"),
    );

    output.assert_mentions(&["uncommitted changes to other.md, spec/.env\n"]);
    assert_eq!(
        project.sh(".", "cat given"),
        "./spec/api/cart.yaml ./spec/design.md ./spec/tasks.md"
    );
    assert!(prompt(&project, "A").contains("- spec/design.md") && prompt(&project, "A").contains("author's checkout"));
    run(&project, 0, "agentcoord land team/spec-tasks");
    assert_eq!(
        project.sh("repo", "git ls-files | xargs; cat A spec/tasks.md"),
        "A PLAN.md f\nblue\n- [x] A"
    );
}
