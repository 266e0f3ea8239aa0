//! Landings that are cancelled, killed or left by their command.

use std::fmt::Write as _;

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;

use super::yard::{LAND, Yard, assert_said, queued};
use crate::support::terminal::named_pipe;

#[test]
fn landing_outlives_its_command_and_ends_on_request() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    let gate = yard.scene.path("../gate");
    named_pipe(&gate);
    yard.commit("ann", "a.rs", "new\n");
    let slow = ann
        .clone()
        .variable("AGENTCOORD_CHECK", &format!("read line < '{}'", gate.display()));
    assert_said(
        &slow.run(&["land", "--wait", "0"]),
        6,
        &["still in progress: first in the merge queue", "agentcoord land"],
    );
    assert_said(&ann.run(&["land", "--cancel"]), 0, &["cancelled: ann didn't land"]);
    assert_eq!(yard.main(), "start\n");
    assert_said(&slow.run(&["land", "--wait", "0"]), 6, &[]);
    std::fs::write(&gate, "go\n").unwrap();
    assert_said(&slow.run(&LAND), 0, &["landed ann on main"]);
    // Ctrl-C ends the landing.
    yard.commit("ann", "a.rs", "newer\n");
    let landing = slow.start(&LAND);
    queued(&ann, "ann");
    landing.signal(Signal::INT);
    assert_said(&landing.finish(), 130, &["cancelled"]);
    ann.until(&["locks"], |locks| locks["items"].as_array().unwrap().is_empty());
    assert_eq!(yard.main(), "ann changes a.rs\nstart\n");
}

/// Kills a process that lands something, or its whole group.
fn kill_one(yard: &Yard, random: &mut Random) {
    let state = std::fs::read_to_string(yard.scene.path(".git/agentcoord/land/submissions.json")).unwrap_or_default();
    let state: Value = serde_json::from_str(&state).unwrap_or_default();
    let mut landings = state["submissions"].as_array().cloned().unwrap_or_default();
    landings.retain(|entry| entry["is_settled"] == false);
    let Some(landing) = landings.get(random.below(landings.len().max(1))) else {
        return;
    };
    let process = landing["process"]
        .as_i64()
        .and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    // It may have ended meanwhile.
    if let Some(process) = process {
        let kill = if random.one_in(2) {
            kill_process
        } else {
            kill_process_group
        };
        kill(process, Signal::KILL).unwrap_or_default();
    }
}

#[test]
fn killed_landings_lose_nothing_and_main_is_never_red() {
    let yard = Yard::new();
    let names = ["ann", "ben", "cid", "dot"];
    // Each branch takes a number. Two of the same number are red together, and each is green alone.
    let check = "test -z \"$(cat numbers/* 2> /dev/null | sort | uniq -d)\"";
    let agents = names.map(|name| yard.agent(name).variable("AGENTCOORD_CHECK", check));
    std::thread::scope(|scope| {
        let working: Vec<_> = agents
            .iter()
            .zip(names)
            .map(|(agent, name)| {
                let yard = &yard;
                scope.spawn(move || {
                    for number in 0..4 {
                        std::fs::create_dir_all(yard.scene.path(&format!("../{name}/numbers"))).unwrap();
                        yard.commit(name, &format!("numbers/{name}{number}"), &format!("{number}\n"));
                        let mut free = 100 * (1 + names.iter().position(|one| *one == name).unwrap());
                        loop {
                            let said = agent.run(&LAND);
                            match said.exit {
                                0 => break,
                                8 => {
                                    free += 1;
                                    yard.commit(name, &format!("numbers/{name}{number}"), &format!("{free}{number}\n"));
                                }
                                // A process was killed.
                                1 => {}
                                exit => panic!("{exit}: {}{}", said.stdout, said.stderr),
                            }
                        }
                    }
                })
            })
            .collect();
        let mut random = Random::new(7);
        // The number of kills is limited, or a machine that lands more slowly than it kills would never finish.
        for _ in 0..size::pick(30, 300) {
            if working.iter().all(|agent| agent.is_finished()) {
                break;
            }
            kill_one(&yard, &mut random);
            // A landing can be killed at any moment of it.
            std::thread::sleep(std::time::Duration::from_millis(100 + random.below(200) as u64));
        }
    });
    let states = yard.scene.git(".", &["log", "--walk-reflogs", "--format=%H", "main"]);
    for state in states.lines() {
        let files = yard
            .scene
            .git(".", &["ls-tree", "-r", "--name-only", state, "numbers/"]);
        let mut numbers: Vec<String> = files
            .lines()
            .map(|file| yard.scene.git(".", &["show", &format!("{state}:{file}")]))
            .collect();
        let count = numbers.len();
        numbers.sort();
        numbers.dedup();
        assert_eq!(numbers.len(), count, "{state} is red");
    }
    let mut wanted = String::new();
    for (name, number) in names.iter().flat_map(|name| (0..4).map(move |number| (name, number))) {
        writeln!(wanted, "numbers/{name}{number}").unwrap();
    }
    assert_eq!(yard.scene.git(".", &["ls-files", "numbers/"]), wanted);
    assert_eq!(yard.scene.git(".", &["status", "--porcelain", "-uno"]), "");
}

#[test]
fn outcome_that_no_command_has_read_waits_for_the_agent() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    yard.commit("ann", "a.rs", "bad\n");
    assert_said(&ann.run(&["land", "--wait", "0"]), 6, &[]);
    ann.until(&["me"], |me| me["landing"]["state"] == "check_failed");
    assert!(
        ann.run(&["status"])
            .stdout
            .contains("landing ann (ann, the check failed)")
    );
    assert_said(&ann.run(&LAND), 8, &["a.rs:bad"]);
    assert_eq!((ann.data(&["me"])["landing"].clone(), yard.checks()), (Value::Null, 2));
}
