//! Build slots can be nested, and waiting for one never deadlocks or ignores a cancel.

use rustix::process::Signal;

use crate::support::project::{Gate, Project, expect_exit};

/// The start of a command that runs in the only build slot.
const IN_SLOT: &str = "agentcoord locks run @machine/build --wait $PATIENCE --";

fn create_project() -> Project {
    Project::new("settings '[machine]' 'build = 1'; branch ann; branch ben")
}

fn wait_until_someone_queues_for_the_slot(project: &Project) {
    project
        .person("repo")
        .until(&["status"], |status| status["machine"][0]["waiting"] == 1);
}

#[test]
fn nested_commands_share_the_slot_from_the_start() {
    let project = create_project();
    let direct = format!("{IN_SLOT} {IN_SLOT} printenv AGENTCOORD_SLOT");
    let through_shell = format!("{IN_SLOT} sh -c '{IN_SLOT} printenv AGENTCOORD_SLOT; exit $?'");

    // An inner command used to miss the slot only if it started quickly, so try several times.
    for _ in 0..5 {
        assert_eq!(project.sh("ann", &direct), "1");
        assert_eq!(project.sh("ann", &through_shell), "1");
    }
}

#[test]
fn check_shares_the_slot_with_commands_inside_and_around_it() {
    let project = create_project().with_check(&format!("{IN_SLOT} true"));

    project.sh("ann", "put x x; agentcoord try x; save x; land");
    project.sh(
        "ann",
        &format!("put y y; {IN_SLOT} agentcoord try y; save y; {IN_SLOT} agentcoord land"),
    );

    assert_eq!(project.log(), "start, x, y");
}

#[test]
fn land_inside_a_slot_lends_it_to_the_head_of_the_queue() {
    let project = create_project();
    let gate = Gate::new(&project);
    let ann = project.start(
        "ann",
        &format!("change x x; {IN_SLOT} sh -c 'sh $TOP/gate; agentcoord land'"),
    );
    gate.wait_for_arrival();

    let ben = project.start("ben", "change y y; land");
    wait_until_someone_queues_for_the_slot(&project);
    gate.open();

    expect_exit(ann, 0);
    expect_exit(ben, 0);
    assert_eq!(project.files(), "f x y");
}

#[test]
fn try_that_waits_for_a_slot_does_not_block_the_try_that_has_it() {
    let project = create_project().with_check("echo >> $TOP/checks");
    let gate = Gate::new(&project);
    let holder = project.start(
        "repo",
        &format!("put x x; {IN_SLOT} sh -c 'sh $TOP/gate; agentcoord try x'"),
    );
    gate.wait_for_arrival();

    let waiter = project.start("repo", "put y y; agentcoord --as ben try y");
    wait_until_someone_queues_for_the_slot(&project);
    gate.open();

    expect_exit(holder, 0);
    expect_exit(waiter, 0);
    assert_eq!(project.count_lines("checks"), 2);
}

#[test]
fn landing_that_waits_for_a_slot_can_be_cancelled() {
    let project = create_project();
    let gate = Gate::new(&project);
    let holder = project.start("ben", &format!("{IN_SLOT} {}", Gate::WAIT));
    gate.wait_for_arrival();

    let landing = project.start("ann", "change x x; land");
    wait_until_someone_queues_for_the_slot(&project);
    project.sh("ann", "agentcoord land --cancel");
    expect_exit(landing, 11);

    gate.open();
    expect_exit(holder, 0);
    assert_eq!(project.log(), "start");
    project.land("ann", 0);
}

#[test]
fn try_that_waits_for_a_slot_can_be_interrupted() {
    let project = create_project().with_check("echo >> $TOP/checks");
    let gate = Gate::new(&project);
    let holder = project.start("ben", &format!("{IN_SLOT} {}", Gate::WAIT));
    gate.wait_for_arrival();

    let mut waiter = project.start("ann", "put x x; exec agentcoord try x");
    wait_until_someone_queues_for_the_slot(&project);
    waiter.signal(Signal::TERM);

    assert!(!waiter.wait().success());
    gate.open();
    expect_exit(holder, 0);
    assert_eq!(project.count_lines("checks"), 0);
}

#[test]
fn commit_inside_a_slot_lends_it_to_the_hook_that_it_waits_for() {
    let project = Project::new(&format!(
        "settings '[machine]' 'build = 1'; hook pre-commit '{}; agentcoord locks run @machine/build --wait $PATIENCE -- true'",
        Gate::WAIT
    ));
    let gate = Gate::new(&project);
    let first = project.start("repo", "put b b; agentcoord --as ben commit -m b b");
    gate.wait_for_arrival();

    let second = project.start(
        "repo",
        "put a a; agentcoord locks run @machine/build -- agentcoord --as ann commit -m a a",
    );
    project
        .person("repo")
        .until(&["status"], |status| status["machine"][0]["running"][0].is_object());
    gate.open();

    expect_exit(first, 0);
    expect_exit(second, 0);
    assert_eq!(project.log(), "start, b, a");
}
