//! The rules for `@step` calls that Python's tests can't set up, or would have to wait for.

use std::time::Duration;

use agentcoord_core::workflow::{CallLogRecord, SavedStep, StepIdentity, StepKind};

use crate::replay::{Caller, Description, History, Method, Replay};

fn resume(steps: Vec<SavedStep>) -> Replay {
    let mut replay = Replay::default();
    replay.context.is_in_worker = true;
    replay.load(History::new(steps, CallLogRecord::default(), None).unwrap());
    replay
}

fn open(replay: &mut Replay, name: &str, label: Option<&str>, argument: u64) -> String {
    let identity = StepIdentity {
        label: label.map(str::to_owned),
        arguments: vec![argument],
        ..StepIdentity::default()
    };
    let caller = Caller {
        description: Some(Description {
            identity,
            ..Description::default()
        }),
        ..Caller::default()
    };
    replay.open(Method::Step, name, caller).unwrap().name
}

#[test]
fn a_step_without_digests_is_matched_by_name_and_stops_new_calls_until_then() {
    let saved = SavedStep::sample("charge-1", StepKind::Step { order: 1 }, Some("1"));
    let mut replay = resume(vec![saved]);

    let new = open(&mut replay, "charge", Some("charge"), 1);
    let refusal = replay.find_divergence(&new).unwrap();
    assert!(
        refusal.reason().contains("may be the saved step `charge-1`"),
        "{refusal}"
    );

    open(&mut replay, "charge-1", None, 2);
    assert!(replay.look_up("charge-1").unwrap().1.is_some());
    assert_eq!(replay.find_divergence(&new), None);
}

#[test]
fn a_long_delay_keeps_the_slot_under_a_lock_or_beside_another_call() {
    let hour = Duration::from_secs(3_600);

    for (holds_lock, has_neighbor) in [(false, false), (true, false), (false, true)] {
        let mut replay = resume(Vec::new());
        let name = open(&mut replay, "ask", Some("ask"), 1);
        if has_neighbor {
            open(&mut replay, "other", None, 1);
        }

        let delay = replay.plan_retry(&name, 1, hour, holds_lock).ok().flatten();
        assert_eq!(delay, (holds_lock || has_neighbor).then_some(hour));
    }
}
