//! Ctrl-C at every step of `land`. A terminal sends the signal to `land` and to the git command that it's running.

use std::fs::File;

use rustix::process::Signal;
use serde_json::Value;

use super::waits::kill_worker;
use crate::support::project::{Gate, Output, Project, expect_exit};

const INTERRUPTED: i32 = 130;

/// Describes a Ctrl-C that comes during one of the git commands that `land` runs.
#[derive(Debug)]
struct CtrlC<'a> {
    /// Git commands only count once the queue's state contains this text.
    after: &'a str,
    /// Which of those commands it is, starting at 1.
    number: usize,
    /// False if git has just finished, so that only `land` gets the signal.
    kills_git: bool,
}

impl CtrlC<'_> {
    /// Commits on the current branch in `ann`, and runs `land`. Returns `None` if that ran too few git commands.
    #[track_caller]
    fn interrupt(&self, project: &Project, flags: &str) -> Option<Output> {
        let Self { after, number, .. } = self;
        let victims = if self.kills_git { "$PPID $$" } else { "$PPID" };
        let script = format!(
            r#"change f new
            program ../bin/git '
                if [ $PPID = $LAND_PID ] && grep -qsF "$AFTER" "$TOP/repo/.git/agentcoord/land/submissions.json"; then
                    echo >> "$TOP/calls"
                    if [ $(wc -l < "$TOP/calls") = {number} ]; then kill -INT {victims}; fi
                fi
                exec '"$(command -v git)"' "$@"'
            AFTER='{after}' LAND_PID=$$ PATH=$TOP/bin:$PATH exec agentcoord land {flags}"#
        );

        let said = project.start("ann", &script).finish();
        if project.count_lines("calls") < *number {
            assert!(*number > 1, "{self:?} never happened: {}", said.stderr);
            return None;
        }
        // A success stands if the signal comes after the outcome is known.
        let has_landed = said.exit == 0 && said.stdout.contains("landed ann on main");
        assert!(
            has_landed || said.exit == INTERRUPTED,
            "{flags}, {self:?}: {}",
            said.stderr
        );
        Some(Output(said))
    }
}

/// Lists the branches whose landing has no outcome yet.
fn list_unfinished(project: &Project) -> Vec<String> {
    let file = File::open(project.path("repo/.git/agentcoord/land/submissions.json")).unwrap();
    let queue: Value = serde_json::from_reader(file).unwrap();

    let entries = queue["submissions"].as_array().unwrap().iter();
    entries
        .filter(|entry| entry["is_settled"] == false)
        .map(|entry| entry["branch"].as_str().unwrap().to_owned())
        .collect()
}

/// Counts the tasks that `ann` has claimed and hasn't handed to the merge queue.
fn count_claimed_tasks(project: &Project) -> usize {
    let me = project.agent("ann").data(&["me"]);
    me["tasks"]["items"].as_array().unwrap().len() - me["queued_tasks"].as_array().map_or(0, Vec::len)
}

#[test]
fn landing_is_cancelled_at_any_step_after_it_was_queued() {
    let flags = "--no-wait";
    for kills_git in [true, false] {
        for number in 1.. {
            let project = Project::new("branch ann").with_check(Gate::WAIT);
            let gate = Gate::new(&project);
            project.sh("ann", "agentcoord tasks add one; agentcoord tasks claim");

            let ctrl_c = CtrlC {
                after: r#""ann""#,
                number,
                kills_git,
            };
            let Some(output) = ctrl_c.interrupt(&project, flags) else {
                gate.open();
                project.land("ann", 0);
                break;
            };

            output.assert_mentions(&["the landing of ann was cancelled"]);
            assert_eq!(list_unfinished(&project), [""; 0]);
            assert_eq!(count_claimed_tasks(&project), 1);
            assert_eq!(project.log(), "start");
        }
    }
}

#[test]
fn outcome_is_shown_at_any_step_after_the_landing() {
    for number in 1.. {
        let project = Project::new("branch ann");
        let ctrl_c = CtrlC {
            after: r#""landed""#,
            number,
            kills_git: true,
        };
        let Some(output) = ctrl_c.interrupt(&project, "--wait $PATIENCE") else {
            break;
        };

        if output.0.exit == INTERRUPTED {
            output.assert_mentions(&["ann has landed on main"]);
            project.land("ann", 0).assert_mentions(&["landed ann on main"]);
        }
    }
}

#[test]
fn landing_is_cancelled_even_if_its_worker_dies_too() {
    let project = Project::new("branch ann; cd ../ann; change f new").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    let landing = project.start("ann", "exec agentcoord land --wait $PATIENCE");
    gate.wait_for_arrival();

    // Pause the command, so that it finds both the dead worker and the signal.
    landing.signal(Signal::STOP);
    kill_worker(&project, "ann");
    gate.wait_for_exit();
    landing.signal(Signal::INT);
    landing.signal(Signal::CONT);

    expect_exit(landing, INTERRUPTED).assert_mentions(&["the landing of ann was cancelled"]);
    assert_eq!(list_unfinished(&project), [""; 0]);
    assert_eq!(project.log(), "start");
}

#[test]
fn other_landings_continue_and_are_named() {
    let project = Project::new("branch ann").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    project.sh(
        "ann",
        "change g new; agentcoord land --no-wait; git switch --quiet --create second main",
    );
    gate.wait_for_arrival();

    let ctrl_c = CtrlC {
        after: r#""second""#,
        number: 1,
        kills_git: true,
    };
    let output = ctrl_c.interrupt(&project, "--no-wait").unwrap();

    output.assert_mentions(&["the landing of second was cancelled", "ann is still in the merge queue"]);
    assert_eq!(list_unfinished(&project), ["ann"]);

    gate.open();
    project.sh("ann", "git switch --quiet ann; land");
    assert_eq!(project.log(), "start, g");
}
