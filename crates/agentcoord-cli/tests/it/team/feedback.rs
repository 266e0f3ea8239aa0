//! `tell`: what a person says reaches an agent, and every other attempt at feedback leads there.

use super::fixture::{PERSON, landed, project, prompt, run, states, tasks};
use crate::support::project::Project;

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    for part in parts {
        assert!(words.contains(part), "`{part}` is missing from:\n{text}");
    }
}

fn read(project: &Project, name: &str) -> String {
    std::fs::read_to_string(project.path(name)).unwrap()
}

/// Returns all that a script prints, on either stream.
#[track_caller]
fn output_of(project: &Project, exit: i32, script: &str) -> String {
    run(project, exit, &format!("{{ {script}\n}} > $TOP/output 2>&1"));
    read(project, "output")
}

#[test]
fn working_agent_is_interrupted_and_continues_its_session() {
    let agent = r#"echo "$@" > $TOP/arguments-$task
        case $task-$turn in
        T1-[1-4]) echo '{"type":"system","session_id":"T1"}'; echo $turn >> started; touch $TOP/working-$turn; sleep 600;;
        esac
        touch $task; say "DONE: $task""#;
    let project = &project(&["T1", "T2 (depends on T1)"], agent);

    // Four interruptions would use up the three tries, if they counted.
    let script = "crew claude --json > $TOP/summary & until [ -e $TOP/working-1 ]; do sleep 0.05; done
        agentcoord tell T2 Before you start
        agentcoord status
        agentcoord tasks edit T1 --priority 4 > /dev/null
        agentcoord tasks add Another
        for turn in 1 2 3 4; do
            until [ -e $TOP/working-$turn ]; do sleep 0.05; done; agentcoord tell T1 Correction $turn
        done
        wait $!";
    assert_has(
        &output_of(project, 0, script),
        &[
            "will get your message after that",
            "team/plan is running, with 2 of 2 tasks left",
            "won't take this task; to give it more work, run: agentcoord tell team/plan MESSAGE",
            "Interrupting the agent on",
            "with your message. Correction 4",
            "--follow",
        ],
    );

    assert_has(&read(project, "arguments-T1"), &["--resume=T1"]);
    assert_has(
        &prompt(project, "T1"),
        &["Continue with your task", "> Correction 1", "> Correction 4"],
    );
    assert_has(
        &prompt(project, "T2"),
        &["> Before you start", "## T1 They said: > Correction 1"],
    );
    assert_eq!(project.sh("repo", "git show team/plan:started | xargs"), "1 2 3 4");
    assert_eq!(landed(project), "T1 T2 started");
}

#[test]
fn message_gets_another_turn_or_a_follow_up_however_late_it_is() {
    let agent = r#"case $task-$turn in
        T1-1) person tell T1 During the turn > $TOP/told-T1
              person tasks edit T1 --description New 2> $TOP/edited > /dev/null
              ! agentcoord tell T2 From an agent 2> $TOP/refused
              ! env -i PATH="$PATH" HOME="$HOME" agentcoord tell team/plan Without our variables 2>> $TOP/refused
              ! agentcoord tasks cancel T2 --revert 2>> $TOP/refused;;
        T2-1) person --as reviewer agents tell $AGENTCOORD_AGENT 'Mind the cache';;
        T3-1) touch $TOP/tell-in-check;;
        esac
        echo $turn >> $task; echo "Summary of $task"; say "DONE: $task""#;
    let check = "! rm $TOP/tell-in-check 2> /dev/null || person tell T3 During the landing > $TOP/told-T3";
    let items = [
        "T1",
        "T2 (depends on T1)",
        "T3 Add a cart (depends on T2)\n  with a total",
    ];
    let project = &project(&items, agent).with_check(&format!("{PERSON}{check}"));

    assert_eq!(states(&run(project, 0, "team --json")), "landed landed landed landed");
    assert_has(&read(project, "told-T1"), &["as soon as its current turn ends"]);
    assert_has(&read(project, "edited"), &["won't see the edit", "agentcoord tell"]);
    assert_has(&prompt(project, "T1"), &["> During the turn"]);
    assert_eq!(read(project, "refused").matches("error:").count(), 3);
    assert_has(&prompt(project, "T2"), &["reviewer", "> Mind the cache"]);
    assert_eq!(
        project.sh("repo", "git show team/plan:T1 team/plan:T2 | xargs"),
        "1 2 1 2"
    );

    assert_has(&read(project, "told-T3"), &["a follow-up task will get your message"]);
    let commit = project.sh("repo", "git log -1 --format=%H team/plan -- T3 | cut -c 1-7");
    assert_has(
        &prompt(project, "Follow"),
        &[
            "During the landing",
            "T3 Add a cart",
            "with a total",
            &commit,
            "> Summary of T3",
            "## T1 They said: > During the turn",
        ],
    );
}

#[test]
fn stopped_run_takes_feedback_and_says_how_to_continue() {
    let agent = r#"cat $prompt >> $TOP/prompts
        case $task in
        T2) grep -q 'Use UTC' $prompt || { say 'QUESTION: which zone?'; exit; };;
        T3) grep -q 'Try harder' $prompt || exit 1;;
        T4) grep -q 'After all' $prompt || { person tasks cancel T4; exit; };;
        T5) grep -q 'Reworded' $prompt || { say 'WAIT FOR: T2'; exit; };;
        esac
        touch $task-$AGENTCOORD_TASK_ID; echo "Summary of $task"; say "DONE: $task""#;
    let project = &project(&["T1", "T2", "T3", "T4", "T5"], agent);
    let first = run(project, 8, "team --fresh -j 2 --json");
    assert_eq!(states(&first), "landed asking failed cancelled blocked");

    // Each other attempt at feedback names the command to use.
    assert_has(
        &output_of(project, 5, "agentcoord tasks retry T1"),
        &["agentcoord tell", "--revert"],
    );
    assert_has(
        &output_of(project, 5, "agentcoord tasks cancel T1"),
        &["agentcoord tell", "--revert"],
    );
    assert_has(
        &output_of(project, 2, "agentcoord board reply T1 No"),
        &["agentcoord tell T1 MESSAGE"],
    );
    assert_has(
        &output_of(project, 3, "agentcoord agents tell T1 No"),
        &["agentcoord tell T1 MESSAGE"],
    );
    assert_has(
        &output_of(project, 5, "agentcoord land"),
        &["agentcoord land team/plan"],
    );
    assert_has(
        &output_of(
            project,
            0,
            "agentcoord report; agentcoord inbox; agentcoord report team/plan
            agentcoord board reply $(agentcoord board --tag team-review -o id) Change it",
        ),
        &[
            "to see its report: agentcoord report team/plan",
            "Ask for a change: agentcoord tell team/plan MESSAGE",
            "Land it: agentcoord land team/plan Ask for a change: agentcoord tell TASK MESSAGE Drop a task:",
            "dismisses the review, but no agent reads it",
        ],
    );

    let text = "\u{feff}And test it\r\n".encode_utf16().flat_map(u16::to_le_bytes);
    std::fs::write(project.path("utf-16"), Vec::from_iter(text)).unwrap();
    for (arguments, effect) in [
        ("T1 Rename it", "follow_up"),
        ("T1 - < $TOP/utf-16", "in_prompt"),
        ("T2 Use UTC", "answers"),
        ("T3 Try harder", "retries"),
        ("T4 After all", "retries"),
        ("T5 Still applies --json", "after_others"),
        ("team/plan Add a changelog", "follow_up"),
        ("PLAN.md Never mind", "follow_up"),
    ] {
        let told = run(project, 0, &format!("agentcoord tell --json {arguments}")).data();
        assert_eq!(
            (&told["effect"], &told["run"]["running"]),
            (&effect.into(), &false.into()),
            "{arguments}"
        );
    }
    let needless = tasks(project)
        .into_iter()
        .find(|task| task["title"] == "Follow-up: Never mind");
    let cancel = format!("agentcoord tasks cancel {}", needless.unwrap()["id"].as_str().unwrap());
    assert_has(
        &output_of(project, 5, "agentcoord land team/plan"),
        &["Follow-up to T1: Rename it", &cancel],
    );
    run(project, 0, &cancel);

    // The command has the agents, works from anywhere, and doesn't start over again. Neither does an edit lose anything.
    let status = run(project, 0, "mkdir sub; cd sub; agentcoord status --json").data();
    let command = status["runs"][0]["command"].as_str().unwrap().replace(" --json", "");
    assert_has(
        &output_of(project, 0, "cd sub; agentcoord status"),
        &["team/plan has stopped", "-j 2"],
    );
    run(
        project,
        0,
        &format!("sed -i.old 's/T5/T5 Reworded/' PLAN.md; rm PLAN.md.old; cd sub; {command}"),
    );

    let prompts = read(project, "prompts");
    assert_has(
        &prompts,
        &[
            "Rename it",
            "> And test it",
            "> Still applies --json",
            "Add a changelog",
            "> Summary of T1",
            "They asked for: > Rename it",
            "## T2 Its agent asked: > which zone?",
        ],
    );
    assert!(!prompts.contains("\nNever mind") && !prompts.contains("> Never mind"));
    assert_eq!(read(project, "turns-T1").lines().count(), 1);

    run(project, 0, "agentcoord land team/plan");
    assert_eq!(
        project.sh("repo", "grep -c '\\[x\\]' PLAN.md; ls Follow-* | wc -l | xargs"),
        "5\n2"
    );
    for command in ["tell T1 More", "tell team/plan More", "tasks cancel T1 --revert"] {
        let refusal = output_of(project, 5, &format!("agentcoord {command}"));
        assert_has(&refusal, &["has been merged", "add an item to PLAN.md"]);
    }
    assert_has(&output_of(project, 0, "team"), &["nothing new"]);
}

#[test]
fn secret_is_only_pushed_if_the_person_insists() {
    let agent = r#"case $turn in
        1) say 'QUESTION: is it still TOKEN=hunter2-asked?';;
        2) person agents tell $AGENTCOORD_AGENT TOKEN=hunter2-mailed > /dev/null; touch T1;;
        esac"#;
    let project = &project(&["T1"], agent);
    let team = "export AGENTCOORD_LAND_REMOTE=origin; team";
    run(project, 6, &format!("add_origin; {team}"));

    run(project, 5, "agentcoord tell T1 TOKEN=hunter2-told").assert_mentions(&["--allow-secrets"]);
    run(project, 0, "agentcoord board reply T1 TOKEN=hunter2-replied");
    run(project, 0, "agentcoord tell T1 TOKEN=hunter2-allowed --allow-secrets");
    assert_has(&output_of(project, 0, team), &["was masked in a message"]);

    assert_has(&prompt(project, "T1"), &["hunter2-replied", "hunter2-allowed"]);
    assert_eq!(prompt(project, "T1").matches("# An answer").count(), 1);
    let pushed = project.sh("server", "git log --all -p | grep -o 'hunter2-[a-z]*' | sort -u");
    assert_eq!(pushed, "hunter2-allowed");
}

#[test]
fn bad_input_is_refused_and_an_agents_name_wins() {
    let project = &project(&["T1", "T2"], "touch $task");
    run(
        project,
        0,
        "team; agentcoord tasks add 'T7 One'; agentcoord tasks add 'T7 Two'; agentcoord tasks add T8",
    );

    for (arguments, exit, advice) in [
        ("T1 ' '", 2, "the message is empty"),
        ("T1 $(head -c 20000 /dev/zero | tr '\\0' x)", 2, "at most 16384"),
        ("T7 Hello", 2, "ambiguous"),
        ("T8 Hello", 5, "agentcoord tasks edit"),
        ("team/other Hello", 3, "agentcoord status"),
        ("T9 Hello", 3, "agentcoord tasks"),
    ] {
        assert_has(
            &output_of(project, exit, &format!("agentcoord tell {arguments}")),
            &[advice],
        );
    }
    assert_eq!(tasks(project).len(), 5);

    run(project, 0, "agentcoord --as T1 agents register");
    let posted = run(project, 0, "agentcoord --as other tell T1 'Hello there' --json").data();
    assert_eq!(posted["thread"]["title"], "Hello there");
}

#[test]
fn served_team_only_does_what_feedback_asks_for_and_has_one_budget() {
    let agent = r#"touch $task-$turn; echo '{"type":"result","result":"DONE: Work","total_cost_usd":1}'"#;
    let project = &project(&["T1"], agent).with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    let path = project.sh("repo", "add_origin; echo $TOP/bin:$PATH");
    let command = Vec::from_iter("team PLAN.md --yes --serve --split literal --with claude --max-cost 3".split(' '));
    let person = project.person("repo").variable("PATH", &path);
    let (_team, mut screen) = person.on_screen((200, 200), &command);
    screen.shows("waits for your feedback");

    // Trying the branch out holds the change up, or it would land in the person's checkout.
    let told = output_of(
        project,
        0,
        "git switch -q team/plan; change mine x; agentcoord tell T1 More",
    );
    assert!(!told.contains("isn't running"), "{told}");
    screen.shows("team/plan is checked out");
    run(project, 0, "git switch -q main; echo '- [ ] T2' >> PLAN.md");
    screen.until(|text| text.matches("waits for your feedback").count() == 2);

    run(project, 0, "agentcoord tell T1 Again");
    screen.shows("has spent its budget");
    assert_eq!(landed(project), "Follow-1 Follow-2 T1-1 mine");
    assert_has(&output_of(project, 0, "agentcoord tell T1 Last"), &["isn't running"]);
}

#[test]
fn served_team_leaves_a_failed_task_alone_and_gives_way_to_a_later_start() {
    let project = &project(&["T1"], "[ $task != T1 ]; touch $task");
    let command = [
        "team",
        "PLAN.md",
        "--yes",
        "--serve",
        "--retry",
        "--limit-pause=1ms",
        "--",
        "sh",
    ];
    let script = project.path("agent");
    let command = [&command[..], &[script.to_str().unwrap()]].concat();
    let (_team, mut screen) = project.person("repo").on_screen((200, 200), &command);
    screen.shows("waits for your feedback");

    run(project, 0, "agentcoord tell team/plan More");
    screen.until(|text| text.matches("waits for your feedback").count() == 2);
    assert_eq!(project.count_lines("turns-T1"), 3);

    assert_eq!(states(&run(project, 8, "team --json")), "failed landed");
    screen.shows("has been started again");
}

#[test]
fn deleted_item_is_announced_in_time_to_drop_it() {
    let agent = r"echo '- [ ] T1' > $TOP/repo/PLAN.md
        until advice=$(grep -o 'tasks cancel .*' $TOP/output); do sleep 0.05; done
        person $advice; touch $task";
    let project = &project(&["T1", "T2 (depends on T1)"], agent);

    assert_has(
        &output_of(project, 6, "team"),
        &["PLAN.md has changed", "so it won't start"],
    );
    assert_eq!(landed(project), "T1");
}

#[test]
fn deleted_item_does_not_run_until_it_is_back() {
    let agent =
        r"[ $task != T1 ] || printf '# Moved\n- [ ] T3 (depends on T1)\n- [ ] T1\n' > $TOP/repo/PLAN.md; touch $task";
    let project = &project(&["T1", "T2 (depends on T1)", "T3 (depends on T1)"], agent);

    run(project, 6, "team");
    assert_eq!(landed(project), "T1 T3");

    run(project, 0, "git checkout -q PLAN.md; team");
    assert_eq!(landed(project), "T1 T2 T3");
}

#[test]
fn item_that_comes_back_during_the_run_is_done() {
    let agent = r"case $task in
        T1) sed -i.old /T2/d $TOP/repo/PLAN.md;;
        T3) until person tasks show T2 | grep -q 'left the plan'; do sleep 0.05; done
            mv $TOP/repo/PLAN.md.old $TOP/repo/PLAN.md
            until [ -e $TOP/turns-T2 ]; do sleep 0.05; done;;
        esac; touch $task";
    let project = &project(&["T1", "T2 (depends on T1)", "T3 (depends on T1)"], agent);

    run(project, 0, "team -j 2");
    assert_eq!(landed(project), "T1 T2 T3");
}

#[test]
fn item_waits_for_an_unknown_label_but_not_for_a_finished_one() {
    let project = &project(&["T1"], "touch $task");
    run(project, 0, "team; agentcoord land team/plan");

    let plan = "change PLAN.md '- [ ] T2 (depends on T1)' '- [ ] T3 (depends on T9)'";
    assert_has(&output_of(project, 6, &format!("{plan}; team")), &["it waits for T9"]);
    assert!(project.path("turns-T2").exists() && !project.path("turns-T3").exists());
}

#[test]
fn budget_covers_every_start_of_a_run() {
    let agent = r#"touch $task; echo '{"type":"result","result":"DONE: Work","total_cost_usd":1}'"#;
    let project = &project(&["A", "B"], agent);

    for _ in 0..2 {
        run(project, 6, "crew claude -j 1 --max-cost 1").assert_mentions(&["higher --max-cost"]);
        assert_eq!(landed(project), "A");
    }
    run(project, 0, "crew claude -j 1 --max-cost 2; agentcoord land team/plan");

    run(project, 0, "change PLAN.md '- [ ] C'; crew claude --max-cost 1");
    assert!(project.path("turns-C").exists());
}
