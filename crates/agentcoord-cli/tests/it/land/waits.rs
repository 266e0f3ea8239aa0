//! Every wait has a limit, hears a cancel, and notices a dead partner. Exit code 0 means that the change landed.

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::project::{Gate, Project, expect_exit};

/// Ann has a branch that adds `x`.
const ANN: &str = "branch ann; cd ../ann; change x x";

/// A check that never passes, but exits with 0 when it's asked to stop, as many test runners do.
const POLITE_CHECK: &str = "trap 'exit 0' TERM INT; sh $TOP/gate & wait; exit 1";

pub(super) fn kill_worker(project: &Project, branch: &str) {
    let queue = std::fs::read(project.path("repo/.git/agentcoord/land/submissions.json")).unwrap();
    let queue: Value = serde_json::from_slice(&queue).unwrap();
    let entry = queue["submissions"]
        .as_array()
        .unwrap()
        .iter()
        .rfind(|entry| entry["branch"] == branch)
        .unwrap();
    let pid = i32::try_from(entry["process"].as_i64().unwrap()).unwrap();

    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
}

#[test]
fn check_that_times_out_has_failed_whatever_its_exit_code() {
    let project = Project::new(ANN).with_check(POLITE_CHECK);
    let _gate = Gate::new(&project);

    let failed = project.expect("ann", 8, "export AGENTCOORD_LAND_TIMEOUT=500ms; land --json");

    assert_eq!(failed.data()["state"], "check_failed");
    assert_eq!(project.log(), "start");
}

#[test]
fn timeout_also_limits_setup_and_push() {
    for hang in ["export AGENTCOORD_SETUP='sh $TOP/gate'", "hook pre-push 'sh $TOP/gate'"] {
        let project = Project::new(&format!("add_origin; {ANN}")).with_variable("AGENTCOORD_LAND_REMOTE", "origin");
        let _gate = Gate::new(&project);

        let stopped = project
            .start("ann", &format!("{hang}; export AGENTCOORD_LAND_TIMEOUT=1s; land"))
            .finish();

        assert!(
            [1, 5, 8].contains(&stopped.exit),
            "{}: {}{}",
            stopped.exit,
            stopped.stdout,
            stopped.stderr
        );
        assert_eq!(project.log(), "start");
    }
}

#[test]
fn cancelled_check_is_not_a_pass_and_the_waiting_command_exits_with_11() {
    let project = Project::new(ANN).with_check(POLITE_CHECK);
    let gate = Gate::new(&project);
    let landing = project.start("ann", "land --json");
    gate.wait_for_arrival();

    project.sh("ann", "agentcoord land --cancel");

    assert_eq!(expect_exit(landing, 11).data()["state"], "cancelled");
    gate.wait_for_exit();
    project.land("ann", 8);
    assert_eq!(project.log(), "start");
}

#[test]
fn check_that_signals_its_own_process_group_has_failed() {
    let project = Project::new(ANN).with_check("trap 'kill 0' EXIT; echo $((1 + 2)) tests failed; exit 1");

    project.land("ann", 8).assert_mentions(&["3 tests failed"]);

    assert_eq!(project.log(), "start");
}

#[test]
fn daemon_that_a_check_leaves_behind_blocks_nothing() {
    // The daemon leaves the process group but keeps the check's output open. The check waits until it has detached.
    let project = Project::new(&format!(
        r#"put ../daemon.py 'import os' 'ready, done = os.pipe()' 'if os.fork() == 0:' '    os.setsid()' \
            '    os.execvp("sh", ["sh", os.environ["TOP"] + "/gate"])' 'os.close(done)' 'os.read(ready, 1)'
        {ANN}"#
    ))
    .with_check("test -e y || python3 $TOP/daemon.py");
    let gate = Gate::new(&project);
    project.land("ann", 0);
    gate.wait_for_arrival();

    project.sh("ann", "change y y; land");

    assert_eq!(project.log(), "start, x, y");
}

#[test]
fn killed_worker_takes_its_check_with_it_and_does_not_block_the_queue() {
    let project = Project::new(&format!("branch ben; {ANN}")).with_check("sh $TOP/gate & wait");
    let gate = Gate::new(&project);
    project.expect("ann", 6, "agentcoord land --wait 0");
    gate.wait_for_arrival();
    project.expect("ben", 6, "change y y; agentcoord land --wait 0");

    kill_worker(&project, "ann");

    gate.wait_for_exit();
    project.land("ben", 0);
    project.land("ann", 0);
    assert_eq!(project.files(), "f x y");
}

#[test]
fn key_that_needs_a_passphrase_fails_instead_of_waiting_for_the_terminal() {
    let project = Project::new(&format!("({ANN}); change m m; sign_commits secret"));

    // Unlike `Terminal::typing`, this gives `land` a controlling terminal, which ssh-keygen would prompt on.
    let script = r#"python3 -c 'import os, pty, sys
output = os.dup(1)
pid, terminal = pty.fork()
if pid == 0:
    os.dup2(output, 1); os.dup2(output, 2); os.execvp(sys.argv[1], sys.argv[1:])
sys.exit(os.WEXITSTATUS(os.waitpid(pid, 0)[1]))' agentcoord land --wait $PATIENCE"#;
    project.expect("ann", 1, script).assert_mentions(&["passphrase"]);

    project.sh("ann", "ssh-keygen -q -p -P secret -N '' -f ../key; land");
    assert_eq!(project.log(), "start, m, x");
}

#[test]
fn verbose_output_shows_what_the_worker_runs() {
    let project = Project::new(ANN).with_check(": the-check");

    let landed = project.start("ann", "land -v --json").finish();

    landed.assert_exit(0, ": the-check");
    project
        .expect("ann", 0, "change y y; land")
        .assert_mentions(&[": the-check"]);
}

#[test]
fn push_stops_when_its_worker_is_killed() {
    let script = format!("add_origin; branch ann; hook pre-push '{}'", Gate::WAIT);
    let project = Project::new(&script).with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    let gate = Gate::new(&project);
    project.expect("ann", 6, "change a a; agentcoord land --wait 0");
    gate.wait_for_arrival();

    project.sh(
        "repo",
        r#"kill -9 $(sed 's/.*"process":\([0-9]*\).*/\1/' .git/agentcoord/land/submissions.json)"#,
    );
    gate.wait_for_exit();

    project
        .expect("ann", 0, "agentcoord land --cancel")
        .assert_mentions(&["cancelled"]);
    assert_eq!(project.sh("server", "git log --format=%s main"), "start");
}

#[test]
fn cancel_is_heard_while_a_filter_hangs_in_the_checkout_of_main() {
    let project = Project::new(
        r#"program ../smudge 'test "$PWD" != "$TOP/repo" || sh "$TOP/gate"; cat'
        git config filter.x.smudge "$TOP/smudge"; put .gitattributes 'z filter=x'; change z old; branch ann"#,
    );
    let gate = Gate::new(&project);
    project.expect("ann", 6, "change z new; agentcoord land --wait 0");
    gate.wait_for_arrival();

    project
        .expect("ann", 0, "agentcoord land --cancel")
        .assert_mentions(&["cancelled"]);

    assert_eq!(project.sh("repo", "git status --short; cat z"), "old");
}

#[test]
fn abandoned_failure_does_not_make_uncommitted_work_pass_for_landed() {
    let project = Project::new(ANN).with_check("test ! -e x");
    project.land("ann", 8);

    project.expect("ann", 5, "git reset -q --hard main; put y y; land");
}

#[test]
fn success_of_an_earlier_branch_does_not_stand_in_for_one_that_was_refused() {
    let project = Project::new("branch ann").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    project.expect("ann", 6, "change a a; agentcoord land --wait 0");
    gate.wait_for_arrival();

    project.expect(
        "ann",
        5,
        "git switch --quiet --create next; change b b; put stray x; land",
    );

    project.sh("ann", "agentcoord land --cancel");
}
