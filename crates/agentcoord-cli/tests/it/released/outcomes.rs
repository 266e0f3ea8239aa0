//! The JSON fields, events and exit codes of `team` and `land`, which scripts rely on.
//!
//! What these commands print depends on how they end. So the lists have the exit code of each situation, and the fields
//! of each state and each kind of event.

use std::collections::BTreeSet;

use agentcoord_testkit::released;
use serde_json::Value;

use crate::support::project::{Gate, Project};
use crate::team::fixture::project;

/// Defines `team FLAG...`, which runs the plan as a person would.
const TEAM: &str = r#"unset AGENTCOORD_AGENT
team() { agentcoord team PLAN.md --limit-pause 1ms "$@" -- sh "$TOP/agent"; }
"#;

/// The lines of a list in `compat/lists`.
#[derive(Default)]
struct Outcomes(BTreeSet<String>);

impl Outcomes {
    /// Runs a script that ends with `team`, and records its exit code, its events and its summary.
    fn run_team(&mut self, project: &Project, situation: &str, script: &str) {
        for mut line in self.run(project, "repo", situation, &format!("{TEAM}{script}")) {
            if let Some(event) = line["event"].as_str() {
                self.record_fields(&format!("event {event}"), &line);
                continue;
            }

            let (kind, summary) = match line.get_mut("data") {
                Some(data) if data.get("prompt").is_some() => ("dry run", data),
                Some(data) => ("summary", data),
                None => ("last line of jsonl", &mut line),
            };
            self.record_fields(kind, summary);
            if let Some(reason) = summary["stopped"]["reason"].as_str() {
                self.0.insert(format!("when {situation}: stopped.reason {reason}"));
            }
            for task in summary["tasks"].as_array().unwrap() {
                if let Some(state) = task["state"].as_str() {
                    self.record_fields(&format!("task {state}"), task);
                }
            }
        }
    }

    /// Runs a script that ends with `land`, and records its exit code and its response.
    fn run_land(&mut self, project: &Project, dir: &str, situation: &str, script: &str) {
        for line in self.run(project, dir, situation, script) {
            // With `-o jsonl`, the response has no envelope.
            let (kind, response) = line.get("data").map_or(("jsonl", &line), |data| ("state", data));
            let state = response["state"].as_str().unwrap();

            self.0.insert(format!("when {situation}: state {state}"));
            self.record_fields(&format!("{kind} {state}"), response);
        }
    }

    /// Records a script's exit code and any error. Returns the JSON on each line of its stdout.
    fn run(&mut self, project: &Project, dir: &str, situation: &str, script: &str) -> Vec<Value> {
        let output = project.start(dir, script).finish();
        let parse = |line: &str| -> Value {
            serde_json::from_str(line).unwrap_or_else(|error| panic!("when {situation}: {error}\n{}", output.text()))
        };
        self.0.insert(format!("when {situation}: exit {}", output.exit));

        if output.stdout.is_empty() {
            // Notes for people may come before the JSON.
            let response = parse(output.stderr.lines().last().unwrap_or_default());
            let code = response["error"]["code"].as_str().unwrap();
            self.0.insert(format!("when {situation}: error.code {code}"));
        }
        output.stdout.lines().map(parse).collect()
    }

    fn record_fields(&mut self, kind: &str, value: &Value) {
        let fields = released::fields(value).into_iter();
        self.0.extend(fields.map(|field| format!("{kind}: {field}")));
    }
}

/// Compares a list with everything that the recorders find. They run in parallel, because they spend time waiting.
fn check_list(list: &str, recorders: &[fn(&mut Outcomes)]) {
    let record = |recorder: &fn(&mut Outcomes)| {
        let mut outcomes = Outcomes::default();
        recorder(&mut outcomes);
        outcomes.0
    };

    std::thread::scope(|scope| {
        let threads: Vec<_> = recorders
            .iter()
            .map(|recorder| scope.spawn(move || record(recorder)))
            .collect();
        released::check(list, threads.into_iter().flat_map(|thread| thread.join().unwrap()));
    });
}

#[test]
fn json_fields_events_and_exit_codes_of_team_are_stable() {
    check_list(
        "team",
        &[
            record_refused_runs,
            record_successful_run,
            record_failed_runs,
            record_unfinished_runs,
            record_stopped_runs,
        ],
    );
}

/// Records the ways in which `team` ends before it has started an agent.
fn record_refused_runs(outcomes: &mut Outcomes) {
    let project = project(&["T1 First", "T2 Second (depends on T1)"], "");

    for (situation, script) in [
        ("it's a dry run", "team --json --dry-run"),
        ("nobody has agreed", "team --json"),
        ("the target's name is invalid", "team --json --yes --onto 'a b'"),
        ("there's no check", "unset AGENTCOORD_CHECK; team --json --yes"),
        ("the check fails from the start", "change bad x; team --json --yes"),
        (
            "the plan has no tasks",
            "change PLAN.md 'Nothing yet.'; team --json --yes",
        ),
    ] {
        outcomes.run_team(&project, situation, script);
    }
}

fn record_successful_run(outcomes: &mut Outcomes) {
    let agent = r#"case $task$turn in
        Limited1) exit 75;;
        Needless*) echo "NOTHING NEEDED: it exists";;
        *) touch $task;;
    esac"#;
    let project = project(&["Limited", "Needless"], agent);
    outcomes.run_team(&project, "every task is done", "team -o jsonl --yes");
}

fn record_failed_runs(outcomes: &mut Outcomes) {
    let project = project(&["Hopeless"], "echo $turn > bad");
    outcomes.run_team(&project, "a task fails", "team -o jsonl --yes");
    outcomes.run_team(&project, "a task has failed before", "team --json --yes");
}

fn record_unfinished_runs(outcomes: &mut Outcomes) {
    let agent = r#"touch $task; case $task in
        T1) echo "QUESTION: which order?";;
        Dropped | Deleted) exit 77;;
    esac"#;
    let project = project(&["T1", "T2 (depends on T1)", "Lands", "Dropped", "Deleted"], agent);
    outcomes.run_team(&project, "the agent is logged out", "team -o jsonl --yes");

    let cancel = "agentcoord tasks cancel $(agentcoord tasks -o id --status pending | head -n 1) > /dev/null";
    outcomes.run_team(
        &project,
        "the agent is still logged out",
        &format!("{cancel}; team --json --yes"),
    );

    // A plan that isn't committed gets a note.
    let delete = "grep -v Deleted PLAN.md > ../plan; mv ../plan PLAN.md";
    outcomes.run_team(
        &project,
        "only a question is left",
        &format!("{delete}; team -o jsonl --yes"),
    );
}

/// Records the runs that end while an agent is working, or while its work is landing.
fn record_stopped_runs(outcomes: &mut Outcomes) {
    let hanging = project(&["Hang"], r#"[ -z "$SIGNAL" ] || kill -$SIGNAL $PPID; sleep 600"#);
    outcomes.run_team(&hanging, "it gets SIGTERM", "export SIGNAL=TERM; team --json --yes");
    outcomes.run_team(&hanging, "the deadline passes", "team --json --yes --deadline 1ms");

    let breaking = project(&["Fine"], "touch work $TOP/outage").with_check("test ! -e $TOP/outage");
    outcomes.run_team(&breaking, "the target starts to fail", "team --json --yes");
}

#[test]
fn json_fields_and_exit_codes_of_land_are_stable() {
    check_list(
        "land",
        &[record_landings, record_failed_landings, record_background_landings],
    );
}

fn record_landings(outcomes: &mut Outcomes) {
    let project = Project::new(
        "change list.md '- Start'; branch ann; change list.md '- Start' '- Remove the old API'
        agentcoord tasks add First; agentcoord tasks add Second",
    )
    .with_check("echo passed");
    project.sh("ann", "agentcoord tasks claim");

    for (situation, script) in [
        ("there's nothing to land", "land --json"),
        ("there's nothing to cancel", "agentcoord land --json --cancel"),
        (
            "it lands and claims the next task",
            "change list.md '- Start' '- Rotate keys daily'; land --json --next",
        ),
        ("it lands without a task", "change a a; land -o jsonl --no-task"),
        ("there's no such task", "change b b; land --json --task ffff"),
        ("there's no check", "unset AGENTCOORD_CHECK; land --json"),
        ("no branch is checked out", "git switch --quiet --detach; land --json"),
    ] {
        outcomes.run_land(&project, "ann", situation, script);
    }
}

fn record_failed_landings(outcomes: &mut Outcomes) {
    let project = Project::new("branch ann; branch bob; branch cat; change f main").with_check("test ! -e bad");

    outcomes.run_land(&project, "ann", "it conflicts", "change f ann; land --json");
    outcomes.run_land(&project, "bob", "the check fails", "change bad x; land --json");
    outcomes.run_land(
        &project,
        "cat",
        "the review rejects it",
        "export AGENTCOORD_LAND_REVIEW=false; change c c; land --json",
    );
}

/// Keeps ann's check waiting, so that bob's branch stays in the queue behind it.
fn record_background_landings(outcomes: &mut Outcomes) {
    let project = Project::new("branch ann; branch bob; agentcoord tasks add First; agentcoord tasks add Second")
        .with_check(&format!("{} && test ! -e bad", Gate::WAIT));
    let gate = Gate::new(&project);

    project.sh("ann", "change bad x; agentcoord land --no-wait");
    gate.wait_for_arrival();
    project.sh("bob", "agentcoord tasks claim; change b b");
    for (situation, script) in [
        (
            "it's queued in the background",
            "agentcoord land --json --no-wait --next",
        ),
        ("the wait is over first", "agentcoord land --json --wait 0"),
        ("it's asked to cancel", "agentcoord land --json --cancel"),
    ] {
        outcomes.run_land(&project, "bob", situation, script);
    }

    gate.open();
    let has_failed = |status: &Value| status["landing"][0]["state"] == "check_failed";
    project.person("repo").until(&["status"], has_failed);
    outcomes.run_land(&project, "ann", "the check has failed in the background", "land --json");
}
