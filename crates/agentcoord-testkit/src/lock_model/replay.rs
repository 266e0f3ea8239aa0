//! Replays model runs against a real backend and compares every response.

use std::time::Duration;

use agentcoord_core::limits;
use agentcoord_core::op::decode;
use serde_json::Value;

use super::{Action, Guard, Scenario, THREE_LANES, THREE_OWNERS, World};
use crate::harness::Harness;
use crate::random::Random;

/// The length of a random run.
const RANDOM_RUN_STEPS: usize = 60;

/// Replays each guard's counterexample with all the rules enabled, followed by some random runs.
pub async fn run<H: Harness>(runs: u64) {
    for variant in H::variants() {
        for guard in Guard::ALL {
            let (broken, scenario) = guard.detecting_scenario();
            let steps = scenario
                .counterexample(broken)
                .unwrap_or_else(|| panic!("without {guard:?}, {broken} holds"));
            let mut steps = steps.into_iter();

            let with_all_rules = Scenario {
                disabled: None,
                ..scenario
            };
            replay(&H::start(&variant).await, &with_all_rules, |_| steps.next()).await;
        }

        let nested = Scenario {
            owners: &[None, Some(0), Some(0), None],
            max_locks: 3,
            max_waiting: 2,
            max_ended: 1,
            ..THREE_OWNERS
        };
        for (seed, scenario) in (0..runs).flat_map(|seed| [(seed, &nested), (seed, &THREE_LANES)]) {
            let mut random = Random::new(seed);
            let mut remaining = RANDOM_RUN_STEPS;
            let choose = |steps: &[Action]| {
                remaining = remaining.checked_sub(1)?;
                random.pick(steps).copied()
            };
            replay(&H::start(&variant).await, scenario, choose).await;
        }
    }
}

/// Takes steps as long as `choose` returns one. Skips steps that are not possible.
async fn replay(harness: &impl Harness, scenario: &Scenario, mut choose: impl FnMut(&[Action]) -> Option<Action>) {
    let engine = harness.engine();
    let mut world = scenario.initial_world();
    let mut taken = Vec::new();
    for (call, _) in World::setup_calls(scenario).calls {
        engine.step(call).await.expect("the backend responds to a registration");
    }

    loop {
        let possible = scenario.possible_actions(&world);
        let Some(action) = choose(&possible) else { return };
        if !possible.contains(&action) {
            continue;
        }

        taken.push(action);
        if action == Action::AdvanceClock {
            harness.advance(Duration::from_millis(limits::OFFER)).await;
        }
        for (call, expected) in world.apply(scenario, action).calls {
            let verb = call.verb;
            let response = engine.step(call).await.expect("the backend responds to a request");
            let parse = |bytes: &[u8]| decode::<Value>(bytes, verb).expect("an answer");
            // The model doesn't track clients, but a tick's response depends on when they expire.
            assert!(
                verb == "agent/tick" || parse(&response) == parse(&expected),
                "{verb} after {taken:?}: {}",
                parse(&response)
            );
        }
    }
}
