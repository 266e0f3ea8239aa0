//! An agent divides the plan into tasks, and its answer is verified.

use agentcoord_plan::{EarlierRun, Phases, PlanFile};

use super::fixture::{SPLITTER, landed, project, prompt, run, states};
use crate::support::project::Project;

const PLAN: &str = "\
# Shop

Amounts are in cents.

## Task 1: Model
- [x] Choose a name
- [ ] Write a failing test
- [ ] Add the model

## Wiring
Show it on a page.

## Rollout
- [ ] Tell the customers
";

const ANSWER: &str = r#"Here is {the} split:
```json
{"tasks": [{"id": "b", "title": "Show the model", "lines": [[10, 11]], "after": [1]},
           {"id": 1, "title": "Add the model", "lines": [[5, 9]], "after": []}],
 "skipped": [{"lines": [[13, 14]], "kind": "person", "why": "nobody else can"}]}
```"#;

/// Gives the answer in `$TOP/answer-TURN` when it's asked to split the plan.
const AGENT: &str = r#"case $task in
    '') touch stray; cat $TOP/answer-$turn;;
    T2) test -e Task; touch $task;;
    *) touch $task;;
esac"#;

fn project_with(answers: &[&str]) -> Project {
    let project = project(&[], AGENT);
    std::fs::write(project.path("repo/PLAN.md"), PLAN).unwrap();
    for (number, answer) in (1..).zip(answers) {
        std::fs::write(project.path(&format!("answer-{number}")), answer).unwrap();
    }
    project.sh("repo", "save plan");
    project
}

#[test]
fn steps_stay_together_and_what_needs_a_person_is_not_success() {
    let project = project_with(&[ANSWER]);

    let output = run(&project, 6, "team -j 2 --split agent");

    output.assert_mentions(&[
        "- T2: Show the model (after Task 1)",
        "as background, not as a task: the text under Shop",
    ]);
    assert!(output.stdout.contains("! Left for you: Rollout (nobody else can)"));
    assert_eq!(landed(&project), "T2 Task");
    assert!(prompt(&project, "Task").contains("- [ ] Write a failing test\n- [ ] Add the model\n\nFrom PLAN.md: Shop"));

    run(&project, 6, "git merge -q team/plan; team --split agent");
    assert_eq!(project.sh("repo", r"grep '\[ \]' PLAN.md"), "- [ ] Tell the customers");
    run(
        &project,
        0,
        r"sed 's/\[ \]/[x]/' PLAN.md > ../plan; mv ../plan PLAN.md; team --split agent",
    );
    assert_eq!(project.count_lines("turns-"), 1);
}

#[test]
fn each_question_says_what_it_starts() {
    let project = project_with(&[ANSWER]);
    let args = ["team", "PLAN.md", "--split", "agent", "--", "sh", "-c", "cat \"$0\""];
    let answer = project.path("answer-1");

    let said = project
        .person("repo")
        .typing("y\nn", &[&args[..], &[answer.to_str().unwrap()]].concat());

    let (before, after) = said.stderr.split_once("- T2: Show the model").expect(&said.stderr);
    assert!(before.contains("split the plan? You'll be asked again"), "{before}");
    assert!(after.contains("Start work on the tasks?"), "{after}");
}

#[test]
fn each_mistake_in_an_answer_is_named() {
    let plan = PlanFile::parse(PLAN.into(), "PLAN.md", Phases::InOrder).unwrap();

    for (from, to, mistake) in [
        ("\"tasks\":", "tasks:", "isn't JSON"),
        ("[5, 9]", "[5, 7]", "aren't listed: 8"),
        ("[10, 11]", "[8, 11]", "more than once: 8"),
        ("\"after\": []", "\"after\": [\"b\"]", "in a cycle"),
        ("\"after\": []", "\"after\": [7]", "waits for 7"),
        ("[10, 11]", "[10, 99]", "within lines 1 to 14"),
        ("[10, 11]", "[6, 6]", "already ticked"),
    ] {
        let wrong = ANSWER.replace(from, to);
        let mistakes = plan.read_split(&EarlierRun::default(), &wrong).unwrap_err().join("; ");
        assert!(mistakes.contains(mistake), "{mistake}: {mistakes}");
    }
}

#[test]
fn mistakes_are_sent_back_once() {
    let wrong = ANSWER.replace("[5, 9]", "[5, 7]");
    let mistake = "aren't listed: 8";
    let project = project_with(&[&wrong, &wrong, &wrong, ANSWER]);

    run(&project, 1, "team --split agent").assert_mentions(&[mistake, "--split literal"]);
    assert!(prompt(&project, "").contains(mistake));
    assert_eq!(
        project.sh("repo", "git branch --list 'team/*'; agentcoord tasks -o id"),
        ""
    );

    run(&project, 0, "team --split agent --dry-run").assert_mentions(&["T2: Show the model"]);
}

#[test]
fn agent_cannot_excuse_an_open_checkbox() {
    let answer = ANSWER.replace("person", "deferred");

    run(&project_with(&[&answer]), 6, "team --split agent");
    run(
        &project_with(&[&answer]),
        0,
        "sed 's/Rollout/Deferred/' PLAN.md > p; mv p PLAN.md; team --split agent",
    );
}

#[test]
fn after_an_edit_only_the_rest_is_split_and_labels_stay() {
    let added = r#"{"tasks": [{"id": 1, "title": "Log it", "lines": [[3, 4]], "after": ["K2"]}]}"#;
    let project = project_with(&[ANSWER, added]);
    run(&project, 6, "team --split agent");

    let edit = r#"awk 'NR == 3 { print "Also log it.\nLog it briefly.\n" } { print }' PLAN.md > p; mv p PLAN.md"#;
    let summary = run(&project, 6, &format!("{edit}; team --split agent --json")).data();

    assert!(prompt(&project, "").contains("- K2, lines [[13, 14]]: T2: Show the model"));
    let titles = [0, 1, 2].map(|index| summary["tasks"][index]["title"].as_str().unwrap());
    assert_eq!(titles, ["T3: Log it", "Task 1: Add the model", "T2: Show the model"]);

    // The importer takes over what the agent has left out, and repeats nothing.
    assert_eq!(
        states(&run(&project, 0, "team --split literal --json")),
        "landed landed landed landed"
    );
    assert_eq!(project.sh("repo", "cat ../turns-T* | wc -l | xargs"), "4");
}

#[test]
fn task_keeps_its_authors_label_under_a_heading_unless_it_has_several() {
    let answer = r#"{"tasks": [{"id": 1, "title": "Model", "lines": [[1, 2]]},
                               {"id": 2, "title": "Pages", "lines": [[3, 5]]}]}"#;
    let project = project_with(&[answer]);

    let plan = "put PLAN.md '# Data' '- [ ] T7 Model' '# Views' '- [ ] T8 List' '- [ ] T9 Form'";
    run(&project, 0, &format!("{plan}; team --split agent --dry-run")).assert_mentions(&["T7: Model", "T1: Pages"]);
}

#[test]
fn importer_does_not_pass_over_new_prose_in_a_plan_that_an_agent_has_split() {
    let project = project_with(&[ANSWER]);
    run(&project, 6, "team --split agent");

    let edit = "{ echo 'Also log it.'; cat PLAN.md; } > p; mv p PLAN.md";
    run(&project, 6, &format!("{edit}; team")).assert_mentions(&["new text without checkboxes"]);
}

#[test]
fn coding_agent_splits_by_default_but_a_dry_run_only_asks_when_told_to() {
    let claude = r#"if grep -q 'Divide the plan'; then echo >> $TOP/asked; cat $TOP/result; else touch work-$$; echo '{"type":"result","result":"DONE: work"}'; fi"#;
    let project = project_with(&[]);
    let padded = format!("{ANSWER}{}", " ".repeat(20_000));
    let result = serde_json::json!({"type": "result", "result": padded, "total_cost_usd": 0.5});
    std::fs::write(project.path("result"), result.to_string()).unwrap();
    std::fs::write(project.path("claude"), claude).unwrap();
    project.sh("repo", "program $TOP/bin/claude 'exec sh $TOP/claude'");
    let team = "PATH=$TOP/bin:$PATH; agentcoord team PLAN.md --with claude-code --yes";

    run(&project, 0, &format!("{team} --dry-run")).assert_mentions(&["provisional", "- Write a failing test"]);
    assert!(!project.path("asked").exists());

    run(&project, 0, &format!("{team} --dry-run --split agent")).assert_mentions(&["T2: Show the model"]);
    run(&project, 6, team).assert_mentions(&["2 done"]);
    assert_eq!(project.count_lines("asked"), 1);

    let json = r#"put PLAN.md '[{"id": 1, "title": "A"}]'"#;
    run(&project, 0, &format!("{json}; {team}")).assert_mentions(&["1 done"]);
    assert_eq!(project.count_lines("asked"), 1);
}

#[test]
fn usage_limit_is_waited_out_and_other_failures_start_nothing() {
    let agent =
        format!("[ -n \"$task\" ] || case $turn in 1) echo no >&2; exit 77;; 2) exit 75;; esac\n{SPLITTER}touch A");
    let project = project(&["A"], &agent);

    run(&project, 1, "team --split agent").assert_mentions(&["isn't logged in"]);
    run(&project, 0, "team --split agent").assert_mentions(&["usage limit"]);
}

#[test]
fn plan_that_is_too_long_or_all_ticked_is_not_sent() {
    let project = project(&[], "");

    run(
        &project,
        2,
        "yes 'Some prose.' | head -n 20000 > PLAN.md; team --split agent",
    )
    .assert_mentions(&["200 KB"]);
    run(&project, 3, "put PLAN.md '# Old' '- [x] A'; team --split agent");

    assert!(!project.path("turns-").exists());
}

#[test]
fn import_says_how_much_belongs_to_no_task() {
    let project = project(&["Tests pass"], "");
    let prose = "yes 'Rewrite the parser.' | head -n 5 > ../plan; cat PLAN.md >> ../plan; mv ../plan PLAN.md";

    run(&project, 0, &format!("{prose}; agentcoord tasks import PLAN.md"))
        .assert_mentions(&["85% of", "--split agent"]);
}

#[test]
fn new_plan_for_a_pushed_branch_gets_one_warning() {
    let project = project(&["Add the model"], &format!("{SPLITTER}touch $task"));
    let script = "add_origin; team; git push -qu origin team/plan; change PLAN.md '- [ ] Build a rocket'";
    run(&project, 0, script);

    for flag in ["--dry-run", "--fresh"] {
        let text = run(&project, 0, &format!("team --split agent {flag}")).text();
        assert_eq!(text.matches("another file name").count(), 1, "{text}");
    }
}
