//! People review and merge a run with git, in two clones and on a server.
//!
//! After each step, every view has to agree with the others and with the files. At the end, the person follows the
//! printed advice, which has to work.
//!
//! `AGENTCOORD_TEST_JOURNEYS=8,13` selects journeys by number, and `AGENTCOORD_TEST_SEED=7` replays one random walk.

mod cost;
mod files;
mod journeys;
mod oracle;
mod person;
mod report;
mod run;
mod step;
mod views;
mod walk;
mod world;

use agentcoord_testkit::size;

use self::journeys::{JOURNEYS, SAMPLE};
use self::person::Person;
use self::step::Step;
use self::world::{Start, World};

#[test]
fn every_view_is_right_in_common_reviews() {
    let numbers: Vec<u32> = match std::env::var("AGENTCOORD_TEST_JOURNEYS") {
        Ok(list) => list.split(',').map(|number| number.parse().unwrap()).collect(),
        Err(_) => size::pick(SAMPLE.to_vec(), JOURNEYS.iter().map(|(number, ..)| *number).collect()),
    };

    check_all(numbers.into_iter().map(|number| {
        let (_, start, steps) = JOURNEYS.iter().find(|row| row.0 == number).expect("no such journey");
        (format!("AGENTCOORD_TEST_JOURNEYS={number}"), *start, steps.to_vec())
    }));
}

#[test]
fn every_view_is_right_in_random_reviews() {
    let to_case = |seed| {
        (
            format!("AGENTCOORD_TEST_SEED={seed}"),
            Start::Usual,
            walk::generate(seed),
        )
    };
    check_all(size::seeds(1, 4).map(to_case));
}

/// Goes through every case, and prints what's wrong with each one before it fails.
#[expect(clippy::print_stderr, reason = "a long run shows its findings as it goes")]
fn check_all(cases: impl Iterator<Item = (String, Start, Vec<Step>)>) {
    let mut worlds = std::collections::HashMap::new();
    let mut wrong = Vec::new();

    for (name, start, steps) in cases {
        let world = worlds.entry(start).or_insert_with(|| World::new(start));
        world.reset();

        let faults = Person::new(world).review(&steps);
        if !faults.is_empty() {
            eprintln!("\n{name}: {start:?}, {steps:?}");
            for (step, fault) in faults {
                eprintln!("  at {step}: {fault}");
            }
            wrong.push(name);
        }
    }
    assert!(wrong.is_empty(), "{} went wrong: {wrong:#?}", wrong.len());
}
