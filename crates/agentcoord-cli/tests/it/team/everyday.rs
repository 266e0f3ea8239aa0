//! What a person sees and types during a run's first day, on a terminal of 80 columns.

use super::fixture::{landed, project, restore_state, run, save_state};
use crate::support::project::{Gate, Project};
use crate::support::terminal::check_snapshot;

const AGENT: &str = r#"case $task$turn in
    T21) echo "Timestamps are stored without a zone, and the report is read in three offices."
         echo "QUESTION: Should the export use UTC, or the local time of whoever asks for it?";;
    T3*) [ -e $TOP/fixed ] || { echo "AssertionError: assert 'FF' == 'ff'"; exit 1; }; touch $task;;
    *) touch $task;;
esac"#;

/// Runs a plan that ends with a question and a failure.
fn after_first_run() -> Project {
    let items = [
        "T1: Add a command that exports the orders of one day as CSV",
        "T2: Choose a time zone for the export",
        "T3: Print hexadecimal IDs in lowercase",
    ];
    let project = project(&items, AGENT);
    run(&project, 8, "team -j 1");
    project
}

fn show(project: &Project, args: &[&str]) -> String {
    let terminal = project.person("repo").variable("COLUMNS", "80").variable("LINES", "40");
    let (_running, mut screen) = terminal.on_screen((80, 40), args);
    screen.drain().trim_end().to_owned()
}

#[test]
fn listings_show_what_needs_a_person_and_nothing_internal() {
    let project = after_first_run();

    let screens = ["status", "inbox", "board", "tasks", "locks"]
        .map(|command| format!("$ agentcoord {command}\n{}\n", show(&project, &[command])));

    let agent = project.path("agent");
    check_snapshot(
        "everyday_80",
        &screens.join("\n"),
        agent.parent().unwrap().to_str().unwrap(),
    );
}

#[test]
fn question_is_answered_and_a_failure_retried_with_the_general_commands() {
    let project = after_first_run();
    run(&project, 0, "agentcoord board read").assert_mentions(&["Should the export use UTC"]);

    run(&project, 0, "agentcoord board reply T2 Use UTC, always").assert_mentions(&["repeat the command"]);
    run(&project, 0, "touch ../fixed; agentcoord tasks retry T3")
        .assert_mentions(&["to continue: agentcoord team PLAN.md"]);
    run(&project, 0, "team");

    assert_eq!(landed(&project), "T1 T2 T3");
    assert!(project.sh(".", "cat prompt-T2").contains("Use UTC, always"));
}

#[test]
fn landing_an_unfinished_run_names_what_is_left() {
    let project = after_first_run();

    run(&project, 0, "agentcoord land team/plan").assert_mentions(&["aren't done", "T2: Choose", "T3: Print"]);
}

#[test]
fn landing_a_killed_run_only_names_what_is_left() {
    let agent = "[ $task = T1 ] || kill -9 $PPID; touch $task";
    let project = project(&["T1", "T2 (depends on T1)"], agent);
    run(&project, 137, "team");

    run(&project, 3, "agentcoord report team/plan").assert_mentions(&["If it was killed, repeat the command"]);
    run(&project, 0, "agentcoord land team/plan").assert_mentions(&["have failed: T2 (depends on T1)\n"]);
}

#[test]
fn suggested_reply_works_and_so_does_the_tasks_id() {
    let project = after_first_run();
    save_state(&project);

    for uses_task_id in [false, true] {
        restore_state(&project);
        let listing = run(&project, 0, "agentcoord board");
        let reply = match uses_task_id {
            true => "agentcoord board reply $(agentcoord tasks --status waiting -o id) TEXT",
            false => listing.find_command("agentcoord board reply"),
        };

        run(&project, 8, &format!("{reply}; team"));

        assert_eq!(landed(&project), "T1 T2");
    }
}

#[test]
fn team_offers_to_approve_the_settings() {
    let project =
        Project::without_check("put .agentcoord/config.toml 'check = \"true\"'; change PLAN.md '- [ ] Add it'");
    let args = ["team", "PLAN.md", "--yes", "--", "touch", "work"];

    assert_eq!(project.person("repo").typing("n", &args).exit, 5);
    let approved = project.person("repo").typing("y", &args);

    assert!(approved.stderr.contains("check = true"), "{}", approved.stderr);
    assert_eq!((approved.exit, landed(&project)), (0, "work".to_owned()));
}

#[test]
fn init_without_a_coding_agent_sets_up_the_check() {
    let project = Project::without_check("printf 'test:\\n\\ttrue\\n' > Makefile; change PLAN.md '- [ ] Add it'");

    let said = project.person("repo").typing("y", &["init"]).expect_success();

    let team = &said[said.find("agentcoord team").unwrap()..];
    run(&project, 0, &team.replace("-- COMMAND", "--yes -- touch work"));
    assert_eq!(landed(&project), "work");
}

#[test]
fn person_who_releases_an_agents_lock_is_shown_how_to_revoke_it() {
    let project = Project::new("agentcoord --as ann locks acquire f");

    let refusal = run(&project, 2, "agentcoord locks release f");
    run(&project, 0, refusal.find_command("agentcoord locks revoke"));

    assert_eq!(project.sh("repo", "agentcoord locks -o id"), "");
}

#[test]
fn merge_queue_and_build_slot_keep_their_names_to_themselves() {
    let project = Project::new("branch ann").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    project.sh("ann", "change a a; agentcoord land --no-wait");
    gate.wait_for_arrival();

    assert_eq!(show(&project, &["locks"]), "nothing is locked");
    let status = show(&project, &["status"]);
    assert!(status.contains("builds") && !status.contains('@'), "{status}");
    assert_eq!(project.sh("repo", "agentcoord locks -o id"), "@land/main");

    gate.open();
    project.land("ann", 0);
}

#[test]
fn script_is_found_from_where_its_name_was_typed() {
    for script in ["../agent", "uncommitted"] {
        let project = project(&["T1: Add it"], "touch $task");

        let team = format!("agentcoord team PLAN.md --yes --limit-pause 1ms -- sh {script}");
        run(&project, 0, &format!("cp ../agent uncommitted; {team}"));

        assert_eq!(landed(&project), "T1");
    }
}
