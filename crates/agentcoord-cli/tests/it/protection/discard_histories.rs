//! Three agents edit and discard at random. Every edit adds a line of its own, so the files show what has been lost.

#![expect(clippy::print_stdout, reason = "a failing test shows what led up to it")]

use std::collections::BTreeMap;

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use super::program::{Program, script};
use crate::support::scene::Scene;

/// The last one isn't tracked.
const FILES: [&str; 4] = ["a.rs", "b.rs", "src/a.rs", "src/new.rs"];

const DISCARDS: [&str; 8] = [
    "git reset --hard",
    "git checkout a.rs",
    "git checkout HEAD -- b.rs",
    "git checkout -f",
    "git restore .",
    "git restore '*.rs'",
    "cd src && git restore a.rs",
    "git clean -f src",
];

struct Checkout<'a> {
    scene: &'a Scene,
    agents: [Program<'a>; 3],
    /// The uncommitted lines, each with the number of its agent while that's running.
    lines: BTreeMap<String, Option<usize>>,
}

impl Checkout<'_> {
    fn act(&mut self, random: &mut Random, name: &str) {
        let number = random.below(3);
        let file = FILES[random.below(FILES.len())];
        let action = random.below(14);
        println!("{name}: agent {number} does {action} with {file}");
        let agent = &mut self.agents[number];

        let mut has_added = false;
        match action {
            0..2 => has_added = agent.append(file, name).is_ok(),
            2..4 => {
                let is_locked = self.scene.terminal.run(&["locks"]).stdout.contains(file);
                has_added = !is_locked && file != FILES[3] && agent.run(&script(file, name)).is_ok();
            }
            4 => {
                agent.subagent = Some(name.to_owned());
                has_added = agent.append(file, name).is_ok();
                agent.fire("SubagentStop");
                agent.subagent = None;
            }
            5 => agent.clear(name),
            6 => {
                agent.fire("SessionEnd");
                let session = agent.session.clone();
                agent.exit();
                *agent = Program::claude(self.scene, &session);
            }
            7 => {
                agent.fire("SessionEnd");
                *agent = Program::claude(self.scene, name);
                for owner in self.lines.values_mut() {
                    owner.take_if(|owner| *owner == number);
                }
            }
            8 => self.end_all_sessions(),
            _ => self.discard(number, DISCARDS[random.below(DISCARDS.len())]),
        }
        if has_added {
            self.lines.insert(name.to_owned(), Some(number));
        }
        self.agents[number].fire("Stop");
    }

    /// Ends the sessions and their locks behind the agents' backs, as an idle hour would.
    fn end_all_sessions(&self) {
        let person = &self.scene.terminal;
        for agent in person.data(&["agents"])["items"].as_array().unwrap() {
            person.data(&["agents", "evict", agent["name"].as_str().unwrap(), "-m", "idle"]);
        }
    }

    fn discard(&mut self, number: usize, command: &str) {
        let said = match self.agents[number].run(command) {
            Ok(said) => said,
            Err(refusal) => {
                return assert!(
                    self.lines.values().flatten().any(|owner| *owner != number),
                    "{command}: {refusal}"
                );
            }
        };

        let left = FILES
            .map(|file| std::fs::read_to_string(self.scene.path(file)).unwrap_or_default())
            .concat();
        let losses = self.scene.terminal.run(&["restore", "-o", "id"]).stdout;
        let mut copies = String::new();
        for id in losses.lines() {
            copies += &self
                .scene
                .terminal
                .run(&["restore", id, "--diff", "--overwrite"])
                .stdout;
            self.scene.terminal.data(&["restore", id, "--dismiss"]);
        }

        for (line, owner) in self.lines.iter().filter(|(line, _)| !left.contains(*line)) {
            let is_saved = copies.contains(line);
            assert!(
                owner.map_or(is_saved, |owner| owner == number),
                "`{command}` has erased {line}: {said}"
            );
        }
        self.lines.retain(|line, _| left.contains(line));
    }
}

#[test]
fn no_running_agent_loses_a_change_and_nobody_is_refused_without_one() {
    for seed in size::seeds(2, 6) {
        println!("AGENTCOORD_TEST_SEED={seed}");
        let scene = Scene::new();
        let mut checkout = Checkout {
            scene: &scene,
            agents: ["one", "two", "three"].map(|session| Program::claude(&scene, session)),
            lines: BTreeMap::new(),
        };

        let mut random = Random::new(seed);
        for step in 0..60 {
            checkout.act(&mut random, &format!("step-{step:02}"));
        }
    }
}
