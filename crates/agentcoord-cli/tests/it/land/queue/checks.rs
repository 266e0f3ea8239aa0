//! The check that each branch has to pass, alone or in a batch.

use super::yard::{LAND, Yard, assert_said, queued};
use crate::support::terminal::{Said, named_pipe};

#[test]
fn failed_check_leaves_main_alone_and_a_passed_tree_is_not_checked_again() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    yard.commit("ann", "a.rs", "bad\n");
    let said = ann.run(&LAND);
    assert_said(
        &said,
        8,
        &[
            "check failed (exit code 1) with ann on top of main",
            "  | ./a.rs:bad",
            "Full output: /",
            "run `agentcoord land` again",
        ],
    );
    assert_eq!(yard.main(), "start\n");
    assert_said(&ann.run(&LAND), 8, &["check failed"]);
    assert_eq!(yard.checks(), 3, "the branch is checked again, but main only once");
    yard.commit("ann", "a.rs", "good\n");
    assert_said(&ann.run(&["land", "--squash"]), 0, &["landed ann on main: 1 commit"]);
    assert_eq!(yard.main(), "ann changes a.rs\nstart\n");
    // The same files once more, on another commit.
    yard.commit("ann", "a.rs", "better\n");
    yard.commit("ann", "a.rs", "good\n");
    assert_said(&ann.run(&LAND), 0, &["landed ann on main: 2 commits"]);
    assert_eq!(yard.checks(), 4);
}

#[test]
fn check_ends_with_its_processes_and_changes_no_worktree() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    yard.commit("ann", "a.rs", "new\n");
    let left = yard.scene.path("../left");
    named_pipe(&left);
    // The reader of the pipe stays in the background, and the check waits for it.
    let check = format!(
        "cat '{}' & read answer; echo x > a.rs; echo x > new; wait",
        left.display()
    );
    let said = ann
        .clone()
        .variable("AGENTCOORD_CHECK", &check)
        .variable("AGENTCOORD_LAND_TIMEOUT", "300ms")
        .run(&LAND);
    assert_said(&said, 8, &["did not finish within"]);
    let writer = rustix::fs::open(
        &left,
        rustix::fs::OFlags::WRONLY | rustix::fs::OFlags::NONBLOCK,
        rustix::fs::Mode::empty(),
    );
    assert!(writer.is_err(), "a process of the check still reads");
    assert_eq!(yard.scene.git("../ann", &["status", "--porcelain"]), "");
    assert_said(&ann.run(&LAND), 0, &["landed ann"]);
}

#[test]
fn one_check_lands_all_that_wait_and_a_bad_one_stops_no_other() {
    let yard = Yard::new();
    let gate = yard.scene.path("../gate");
    named_pipe(&gate);
    let names = ["ann", "ben", "cid", "dot", "eve"];
    let agents = names.map(|name| {
        let agent = yard.agent(name);
        yard.commit(name, &format!("{name}.rs"), if name == "cid" { "bad\n" } else { name });
        // Only the first check waits.
        let first = format!(
            "test -s '{0}' || read line < '{1}'",
            yard.runs.display(),
            gate.display()
        );
        let check = format!(
            "{first}; git rev-parse HEAD >> '{}'; ! grep -r bad --include='*.rs' .",
            yard.runs.display()
        );
        agent.variable("AGENTCOORD_CHECK", &check)
    });
    let mut landings = Vec::new();
    for (agent, name) in agents.iter().zip(names) {
        landings.push(agent.start(&LAND));
        queued(agent, name);
    }
    agents[0].until(&["status"], |status| status["landing"][0]["checked_for"].is_number());
    let place = "number 3 in the merge queue for main, behind ann, ben. Checking ann (";
    assert_said(&agents[2].run(&["land", "--wait", "0"]), 6, &[place]);
    let status = agents[0].run(&["status"]).stdout;
    assert!(
        status.contains("landing ann (ann, checking for ") && status.contains("ben (ben, waiting): ben.rs\n"),
        "{status}"
    );
    assert!(
        status.contains("0 held, 0 waiting") && !status.contains("merge-queue"),
        "{status}"
    );
    std::fs::write(&gate, "go\n").unwrap();
    let said: Vec<Said> = landings
        .into_iter()
        .map(crate::support::terminal::Running::finish)
        .collect();
    let exits: Vec<i32> = said.iter().map(|said| said.exit).collect();
    assert_eq!(exits, [0, 0, 8, 0, 0], "{}", said[2].stdout);
    // ann; ben to eve, which fails; ben and cid, which fails; ben; cid failed with ben below it; dot and eve.
    assert_eq!(yard.checks(), 5);
    assert_eq!(yard.main().lines().count(), 5, "{}", yard.main());
}
