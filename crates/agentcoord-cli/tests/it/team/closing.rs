//! A coding agent's closing line decides what becomes of its task.

use super::fixture::{landed, project, prompt, run, states, tasks};

#[test]
fn half_a_task_never_lands() {
    let blocked = r#"{"type":"result","result":"I could not finish.","permission_denials":[{"tool_input":{"command":"npm install zod"}}]}"#;
    let project = project(&["Half"], &format!("echo $turn > half; echo '{blocked}'"));

    let output = run(&project, 8, "crew claude");

    for remark in [
        "without saying that it was done",
        "refused permission to run `npm install zod`",
    ] {
        assert!(output.stdout.contains(remark), "{}", output.stdout);
    }
    assert_eq!(landed(&project), "");
    // Each try has one reminder.
    assert_eq!(
        project.sh("repo", "git show $(git branch --list 'team/plan-*'):half"),
        "6"
    );
}

#[test]
fn reminder_resumes_the_session_and_the_message_becomes_the_commit() {
    let agent = r#"touch work; case $turn$* in
        1*) say "Added it, but the fallback isn't crash-safe. It uses ghp_0123456789abcdefXYZ, and this line is long.";;
        2*--resume=One) say '**DONE:** feat: add the work'; exit 1;;
    esac"#;
    let project = project(&["One"], agent);

    run(&project, 0, "crew claude");

    let message = project.sh("repo", "git log -1 --format=%B team/plan^");
    let expected =
        "feat: add the work\n\nAdded it, but the fallback isn't crash-safe. It uses ***, and this line\nis long.\n";
    assert!(message.starts_with(expected), "{message}");
    let shown = project.sh(
        "repo",
        &format!("agentcoord tasks show {} --json", tasks(&project)[0]["id"]),
    );
    assert!(shown.contains("crash-safe") && !shown.contains("ghp_"), "{shown}");
}

#[test]
fn agent_that_lingers_after_its_closing_line_is_done() {
    let project = project(&["One"], "touch work; say 'DONE: work'; sleep 600");

    run(&project, 0, "crew claude --idle-timeout 2s");

    assert_eq!((landed(&project), project.count_lines("turns-One")), ("work".into(), 1));
}

#[test]
fn whole_question_reaches_the_inbox_whatever_follows_it() {
    let agent = r#"touch half; say "Postgres or SQLite.\\nQUESTION: which?\\n$(seq -s ' ' 5000)"; say 'DONE: the tests have passed'"#;
    let project = project(&["Ask"], agent);

    let summary = run(&project, 6, "crew claude --json").data();

    let thread = project.sh(
        "repo",
        &format!("agentcoord board show {} --json", summary["tasks"][0]["thread"]),
    );
    assert!(thread.contains(r"Postgres or SQLite.\nwhich?\n1 2 3"), "{thread}");
    assert_eq!(landed(&project), "");
}

#[test]
fn closing_line_that_contradicts_the_worktree_is_questioned_once() {
    let agent = r#"case $task$turn in
        Empty1) say 'DONE: all of it';;
        Buried1) touch half; say 'DONE: the model\nBLOCKED: the rest';;
        Stray* | Meant1) touch $task; say 'NOTHING NEEDED: it exists';;
        *) touch $task; say 'DONE: it';;
    esac"#;
    let project = project(&["Empty", "Stray", "Meant", "Buried"], agent);

    let output = run(&project, 0, "crew claude --json");

    assert_eq!(states(&output), "landed unchanged landed landed");
    assert_eq!(landed(&project), "Buried Empty Meant half");
    project.sh(
        "repo",
        &format!("git show {}:Stray", output.data()["tasks"][1]["branches"][0]),
    );
}

#[test]
fn work_that_vanishes_in_a_conflict_is_kept_and_asked_for_again() {
    let agent = r#"until [ -e $TOP/turns-A -a -e $TOP/turns-B ]; do sleep 0.01; done
        case $turn in 1) echo $task > f;; 2) grep -q '^> .*<<<<<<<' $prompt; git show team/plan:f > f;; 3) grep -q "^> +$task" $prompt; echo $task >> f;; esac"#;
    let project = project(&["A", "B"], agent);

    run(&project, 0, "team -j 2").assert_mentions(&["has dropped all of it", "-spare"]);

    assert_eq!(project.sh("repo", "git show team/plan:f | sort | xargs"), "A B");
}

#[test]
fn task_waits_for_others_at_no_cost_and_then_has_their_work() {
    // The notes conflict with what they wait for, which they still get.
    let agent = r#"case $task$turn in
        Notes1) echo draft > f; say "WAIT FOR: T2 and $(grep -o '[0-9a-f]* (.*Third' $prompt | cut -c 1-8).";;
        Notes2) test -e T2; test -e Third; grep -q '<<<<<<<' f; say 'DONE: too early';;
        Notes3) echo both > f; say 'DONE: notes';;
        *) touch $task; echo $task > f; say "$task has an API.\\nDONE: $task";;
    esac"#;
    let project = project(&["Notes", "T2", "Third (depends on T2)"], agent);

    run(&project, 0, "crew claude").assert_mentions(&["Notes: waiting for"]);

    assert_eq!(project.sh("repo", "git show team/plan:f"), "both");
    assert!(prompt(&project, "Notes").contains("> T2 has an API."));
    assert!(tasks(&project).iter().all(|task| task["attempt"] == 1));
}

#[test]
fn wait_is_refused_if_it_could_never_end_and_blocks_if_the_other_task_fails() {
    let agent = r#"case $task$turn in
        T11) say 'WAIT FOR: T2';;
        T21) say 'WAIT FOR: T3';;
        T22) grep -q 'is waiting for yours' $prompt; touch bad; say 'DONE: it';;
        T41) say 'WAIT FOR: the network';;
        T42) grep -q 'names none' $prompt; say 'NOTHING NEEDED: no';;
        *) touch $task; [ ! -e $TOP/fixed ] || rm -f bad; say 'DONE: it';;
    esac"#;
    let project = project(&["T1", "T2", "T3 (depends on T1)", "T4"], agent);

    for _ in 0..2 {
        assert_eq!(
            states(&run(&project, 8, "crew claude --json")),
            "blocked failed blocked unchanged"
        );
    }
    assert_eq!(project.count_lines("turns-T1"), 1);

    run(&project, 0, "touch ../fixed; crew claude --retry");
    assert_eq!(landed(&project), "T1 T2 T3");
}

#[test]
fn agent_and_person_are_told_if_a_wait_ends_without_the_work() {
    let agent = "case $task$turn in T11) echo 'WAIT FOR: T2';; T21) echo 'QUESTION: why?';; *) touch $task;; esac";

    for (change, is_lost) in [
        ("agentcoord tasks cancel T2", true),
        ("put PLAN.md '- [ ] T1' '- [ ] T2 reworded'; save edit", true),
        (
            "agentcoord board reply $(agentcoord board --tag team-question -o id) yes",
            false,
        ),
    ] {
        let project = project(&["T1", "T2"], agent);
        run(&project, 6, "team");

        let report = run(&project, 0, &format!("{change}; team")).text();

        assert_eq!(report.contains("without the work"), is_lost, "{change}:\n{report}");
        assert_eq!(
            prompt(&project, "T1").contains("doesn't have its work"),
            is_lost,
            "{change}"
        );
    }
}

#[test]
fn command_that_echoes_its_prompt_has_no_closing_line() {
    let project = project(&["Echo"], "cat $prompt; touch work");

    run(&project, 0, "team");

    assert_eq!(project.sh("repo", "git log -1 --format=%s team/plan^"), "Echo");
}

#[test]
fn caveats_options_and_the_split_survive_later_messages() {
    let agent = r#"before_hook() { printf '{"type":"assistant","parent_tool_use_id":null,"message":{"content":[{"text":"%s"}]}}\n' "$1"; }
        case $task$turn in
        1) before_hook '{\"tasks\": [{\"id\": 1, \"title\": \"One\", \"lines\": [[1, 1]]}]}'; say 'The tests pass.';;
        T11) say 'Postgres or SQLite would do.';;
        T12) say 'QUESTION: which?';;
        T13) touch bad; before_hook 'CAVEAT: URLs may break\nDONE: it'; say 'CAVEAT: it is slow\nDONE: it';;
        T14) mv bad good; say 'Fixed.\nCAVEAT: it is slow\nDONE: it';;
    esac"#;
    let project = project(&["One"], agent);
    let team = "PATH=$TOP/bin:$PATH agentcoord team PLAN.md --yes --with claude";
    run(&project, 6, team).assert_mentions(&["| Postgres or SQLite would do.", "| which?"]);

    let reply = "agentcoord board reply $(agentcoord board --tag team-question -o id) SQLite";
    let output = run(&project, 0, &format!("{reply}; {team}"));

    output.assert_mentions(&["its agent says: it is slow", "its agent said earlier: URLs may break"]);
    let body = project.sh("repo", "git log -1 --format=%b team/plan^");
    assert!(
        body.starts_with("Fixed.\nCAVEAT: it is slow\nEARLIER CAVEAT: URLs may break\n\n"),
        "{body}"
    );
    assert_eq!(project.count_lines("turns-"), 1);
}
