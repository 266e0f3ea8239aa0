//! What a run shows while it's going and when it ends, and how it stays in sight until it's merged.

use pulldown_cmark::{Event, Options, Parser, Tag};

use super::fixture::{project, prompt, run, states};
use crate::support::project::Project;

/// One agent deletes a test, one is refused a command, one admits to unfinished work, one fails, and one needs a fix.
pub(crate) const TROUBLED: &str = r#"echo $turn > $task; case $task in
    T2) rm -f tests/old_test.py;;
    T4) echo '{"type":"result","permission_denials":[{"tool_input":{"command":"npm install zod"}}]}';;
    T6) say 'Added <b>it</b> [here](https://example.org).\nCAVEAT: the <i>fallback</i> is not crash-safe\nDONE: T6'; exit;;
    T8) touch bad;;
    T9) if [ $turn = 1 ]; then touch bad; else rm bad; fi;;
esac; say "DONE: $task""#;

fn troubled_project() -> Project {
    let items = [1, 2, 4, 6, 8, 9].map(|number| format!("T{number} Add part {number} of the shop"));
    let project = project(&items.each_ref().map(String::as_str), TROUBLED);
    project.sh("repo", "change tests/old_test.py x");
    project.with_check("test ! -e bad || { echo 'FAILED test_price: 1 == 2'; false; }")
}

#[test]
fn report_leads_with_what_needs_attention_and_fits_on_a_screen() {
    let project = troubled_project();

    let ended = run(&project, 8, "export COLUMNS=80 LINES=36; crew claude:3")
        .stdout
        .clone();

    let (concerns, tasks) = ended.split_once("\nID ").unwrap();
    for expected in [
        "| FAILED test_price: 1 == 2",
        "log: /",
        "deleted the test file tests/old_test.py",
        "refused permission to run `npm install zod`",
        "is not crash-safe",
    ] {
        assert!(concerns.contains(expected), "{expected}: {ended}");
    }
    assert!(
        tasks.contains("T9 ") && tasks.contains("done after 1 fix") && !ended.contains("same command"),
        "{ended}"
    );
    assert_eq!(
        project.sh("repo", "COLUMNS=80 LINES=36 agentcoord report team/plan"),
        ended.trim_end()
    );

    let markdown = project.sh("repo", "agentcoord report team/plan --markdown");
    assert_eq!(project.sh("repo", "cat .git/agentcoord/team/plan/report.md"), markdown);
    let is_markup = |event: Event<'_>| {
        matches!(
            event,
            Event::Html(_) | Event::InlineHtml(_) | Event::Start(Tag::Link { .. })
        )
    };
    assert!(
        markdown.contains("crash-safe") && !Parser::new_ext(&markdown, Options::all()).any(is_markup),
        "{markdown}"
    );

    let overall = project.sh("repo", "agentcoord report");
    assert!(overall.contains(" 1 failure, 1 problem fixed"), "{overall}");

    // Further tasks that go well only add rows, so copies of the first one stand in for them, as if they had been added
    // by hand.
    let file = project.path("repo/.git/agentcoord/team/plan/summary.json");
    let mut summary: serde_json::Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    for number in [3, 5, 7, 10, 11, 12] {
        let mut task = summary["tasks"][0].clone();
        task["id"] = format!("{number:08}").into();
        task["title"] = format!("T{number} Add part {number} of the shop").into();
        summary["tasks"].as_array_mut().unwrap().push(task);
    }
    std::fs::write(file, summary.to_string()).unwrap();

    let longer = project.sh("repo", "COLUMNS=80 LINES=36 agentcoord report team/plan");
    assert!(longer.contains("T12 ") && longer.lines().count() <= 36, "{longer}");
}

#[test]
fn report_on_a_huge_run_fits_into_a_pull_request_and_says_what_it_leaves_out() {
    let agent = r#"seq 5000 | sed 's/^/a-long-name-for-a-file-/' | xargs touch; printf '%s\nCAVEAT: %s\nDONE: it' "$(seq 500)" "$(seq -s '<' 200)""#;
    let project = project(&["One"], agent);
    run(&project, 0, "team");

    // Running 300 tasks would show no more than this does.
    let file = project.path("repo/.git/agentcoord/team/plan/summary.json");
    let mut summary: serde_json::Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    let real = summary["tasks"][0].clone();
    summary["tasks"][0]["id"] = "00000000".into();
    summary["tasks"][0]["title"] = "*".repeat(200).into();
    summary["tasks"][0]["changes"]["files"] = serde_json::json!([]);
    summary["tasks"] = vec![summary["tasks"][0].clone(); 300].into();
    summary["tasks"][0] = real;
    std::fs::write(file, summary.to_string()).unwrap();

    let markdown = project.sh("repo", "agentcoord report team/plan --markdown");
    assert!(
        markdown.len() < 65_536 && markdown.contains("300 done.** 5001 files changed"),
        "{markdown}"
    );
    assert_eq!(markdown.matches("didn't fit here").count(), 4);
}

#[test]
fn conflict_that_was_resolved_is_counted_once_and_not_as_a_failure() {
    let agent = "until [ -e $TOP/turns-A -a -e $TOP/turns-B ]; do sleep 0.01; done; echo $task$turn > f";
    // Both are queued before either lands.
    let check = "grep -q old f || until [ $(grep -c ': landing' $TOP/said) -ge 2 ]; do sleep 0.05; done";
    let project = project(&["A", "B"], agent).with_check(check);
    run(&project, 0, "team -j 2 2> ../said");

    let report = project.sh("repo", "agentcoord report");

    assert!(
        report.contains("landed, 1 problem fixed.") && !report.contains("Failed"),
        "{report}"
    );
}

#[test]
fn report_keeps_up_with_feedback_and_edits_across_starts() {
    let agent = r#"touch $task; [ $task != T1 ] || caveat='CAVEAT: it has no test\n'
        printf '{"type":"result","total_cost_usd":1,"result":"%sDONE: it"}\n' "$caveat""#;
    let project = &project(&["T1", "T2", "T3 (depends on T2)"], agent);
    run(project, 0, "crew claude").assert_mentions(&["its agent says: it has no test"]);

    let tell = "agentcoord tell T1 'Add a test, and have it use the database that we keep for that: postgres://app:hunter22@db/test'";
    run(
        project,
        0,
        &format!("{tell}; crew claude; agentcoord tasks cancel T2 --revert"),
    );
    let saved = project.sh("repo", "cat .git/agentcoord/team/plan/report.md");
    assert!(
        saved.contains("1 dropped") && saved.contains("app:***@db") && !saved.contains("hunter22"),
        "{saved}"
    );

    let report = run(
        project,
        0,
        "put PLAN.md '- [ ] T1' '- [ ] T2'; agentcoord report team/plan",
    );
    report.assert_mentions(&[
        "Cost: $4.00",
        "said earlier: it has no test",
        "done since: Follow-up to T1",
        "has been dropped: T2",
        "its item has been deleted",
    ]);
    let (_, table) = report.stdout.split_once("\nID ").unwrap();
    assert!(table.lines().nth(2).unwrap().contains("↳ Follow-up to T1"), "{table}");

    for view in ["tasks", "status", "report", "tasks graph --all"] {
        let shown = project.sh("repo", &format!("agentcoord {view}"));
        assert!(
            shown.contains("dropped") && !shown.contains("cancelled"),
            "{view}: {shown}"
        );
    }
    assert_eq!(project.sh("repo", "agentcoord tasks | grep -c dropped"), "1");
    run(project, 0, "agentcoord land team/plan").assert_mentions(&["was deleted or reworded: T3"]);
}

#[test]
fn next_run_of_a_plan_inherits_nothing_from_the_last_ones_report() {
    let project = &project(&["A"], "touch $task; [ $task = A ] || kill -9 $PPID");
    run(
        project,
        0,
        "team; agentcoord land team/plan; change PLAN.md '- [ ] B'; team || true",
    );

    let report = run(project, 0, "agentcoord report team/plan --json");

    assert_eq!(states(&report), "unfinished");
    assert_eq!(report.data()["next"]["step"], "continue");
}

#[test]
fn terminal_has_a_row_for_each_active_task_and_keeps_serving_afterwards() {
    let agent = "until [ -e $TOP/go-$task ]; do sleep 0.05; done; touch $task";
    let project =
        project(&["First thing", "Second thing"], agent).with_check("until [ -e $TOP/go ]; do sleep 0.05; done");
    let script = project.path("agent");
    let command = [
        "team",
        "PLAN.md",
        "--yes",
        "--serve",
        "-j",
        "2",
        "--",
        "sh",
        script.to_str().unwrap(),
    ];
    let (running, mut screen) = project
        .person("repo")
        .variable("TERM", "xterm")
        .on_screen((80, 40), &command);

    screen.shows("running the check");
    project.sh(".", "touch go");
    screen.until(|text| text.matches(" working ").count() == 2);
    project.sh(".", "touch go-First");
    let shown = screen.until(|text| text.contains("First thing: done") && text.matches(" working ").count() == 1);
    assert!(
        !shown.contains("is working on it") && !shown.contains("running the check"),
        "{shown}"
    );

    project.sh(".", "touch go-Second");
    screen.shows("Press Ctrl-C to stop it");
    running.signal(rustix::process::Signal::INT);
    screen.drain();
    assert_eq!(running.finish().exit, 0);
}

#[test]
fn failed_node_check_is_summarized_by_its_error() {
    let crash =
        r"echo 'AssertionError [ERR_ASSERTION]: no total'; seq -f '    at step%g' 30; printf '\nNode.js v20.1.0\n'";
    let project = project(&["One"], "touch bad").with_check(&format!("test ! -e bad || {{ {crash}; false; }}"));

    let summary = run(&project, 8, "team --json").data();

    let reason = summary["tasks"][0]["reason"].as_str().unwrap();
    assert!(
        reason.ends_with("tries: AssertionError [ERR_ASSERTION]: no total"),
        "{reason}"
    );
}

#[test]
fn closing_the_terminal_leaves_a_report() {
    // While it's being stopped, the agent sends the second hangup, as a shell would.
    let agent = "trap 'kill -HUP $PPID; exit' TERM; touch work $TOP/started; sleep 600 & wait";
    let project = project(&["One"], agent);
    let script = project.path("agent");
    let command = ["team", "PLAN.md", "--yes", "--", "sh", script.to_str().unwrap()];
    let person = project.person("repo").variable("TERM", "xterm");
    let (running, mut screen) = person.on_screen((80, 40), &command);
    screen.shows(" working ");
    project.sh(".", "until [ -e started ]; do sleep 0.05; done");

    drop(screen);
    running.finish();

    run(&project, 0, "agentcoord report team/plan").assert_mentions(&["was interrupted", "team/plan-"]);
    run(&project, 0, "agentcoord inbox").assert_mentions(&["team/plan has stopped early"]);
}

#[test]
fn rewriting_the_branch_does_not_change_what_a_task_is_credited_with() {
    for (agent, rewrite, files) in [
        ("echo $turn > a", "git rebase -q main", "a"),
        (
            "echo $turn > a; git add a; git commit -qm first; echo $turn > b",
            "git reset -q --hard $(git log -1 --format=%H -- b); git commit -q --amend --no-edit --date 2026-01-01",
            "a b",
        ),
    ] {
        let project = project(&["T1"], agent);
        let review = format!("change theirs x; git switch -q team/plan; {rewrite}; git switch -q main");
        run(&project, 0, &format!("team; {review}; agentcoord tell T1 Again"));

        let summary = run(&project, 0, "team --json").data();

        let changed = summary["tasks"][0]["changes"]["files"].as_array().unwrap().iter();
        let changed = Vec::from_iter(changed.map(|file| file["path"].as_str().unwrap()));
        assert_eq!(changed.join(" "), files, "{rewrite}");
        assert!(!prompt(&project, "T1").contains("theirs"));
    }
}
