//! Tests that the history checkers accept valid histories and reject invalid ones.

use agentcoord_core::ids::Token;
use agentcoord_core::lock::{LockMode, LockPath};
use agentcoord_core::task::TaskStatus;
use agentcoord_testkit::history::locks::{self, Call, Outcome};
use agentcoord_testkit::history::{Operation, Recorder, read, tasks};

/// Builds an operation that a process invoked at `from`. `to` is when it returned and with what outcome, if known.
fn call<C, O>(process: u32, from: u64, to: impl Into<Option<(u64, O)>>, call: C) -> Operation<C, O> {
    Operation {
        process,
        number: from,
        invoked: from,
        call,
        returned: to.into(),
    }
}

fn path(text: &str) -> LockPath {
    LockPath::parse(text).expect("a path")
}

fn acquire(text: &str, mode: LockMode) -> Call {
    Call::Acquire {
        paths: vec![path(text)],
        mode,
        owner: String::new(),
    }
}

fn exclusive(text: &str) -> Call {
    acquire(text, LockMode::Exclusive)
}

fn release(text: &str, token: u64) -> Call {
    Call::Release {
        paths: vec![path(text)],
        token: Token(token),
    }
}

fn granted(at: u64, token: u64) -> (u64, Outcome) {
    (at, Outcome::Granted(Token(token)))
}

/// Asserts that a lock history is invalid, and returns the violation.
fn expect_violation(history: &[locks::Operation]) -> String {
    let mut history = history.to_vec();
    history.sort_by_key(|op| op.invoked);
    locks::check(&history).expect_err("an invalid history")
}

fn assert_valid(history: &[locks::Operation]) {
    let mut history = history.to_vec();
    history.sort_by_key(|op| op.invoked);
    locks::check(&history).expect("a valid history");
}

#[test]
fn recorded_history_round_trips_including_unfinished_calls() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut one = Recorder::create(dir.path(), 1);
    let mut two = Recorder::create(dir.path(), 2);

    let first = one.invoke(exclusive("a"));
    two.invoke(exclusive("a"));
    one.complete(first, Outcome::Granted(Token(7)));

    let history = read::<Call, Outcome>(dir.path());
    assert_eq!(history.iter().map(|op| op.process).collect::<Vec<_>>(), [1, 2]);

    let (at, outcome) = history[0].returned.expect("an outcome");
    assert!(at > history[0].invoked && outcome == Outcome::Granted(Token(7)));
    assert_eq!(history[1].returned, None);
}

#[test]
fn two_holders_of_overlapping_paths_are_detected() {
    for (one, two) in [("d/a", "d/a"), ("d/", "d/a"), ("d/a", "d/"), ("d", "d/")] {
        let history = [
            call(1, 0, granted(10, 1), exclusive(one)),
            call(2, 5, granted(20, 2), exclusive(two)),
        ];
        assert!(expect_violation(&history).contains("two hold at once"), "{one} {two}");
    }

    assert_valid(&[
        call(1, 0, granted(10, 1), exclusive("d/a")),
        call(2, 5, granted(20, 2), exclusive("d/b")),
    ]);
    let shared = acquire("d/a", LockMode::Shared);
    assert_valid(&[
        call(1, 0, granted(10, 1), shared.clone()),
        call(2, 5, granted(20, 2), shared),
    ]);
}

#[test]
fn decreasing_or_reused_token_is_detected() {
    let decreasing = [
        call(1, 0, granted(10, 5), exclusive("a")),
        call(2, 20, granted(30, 4), exclusive("b")),
    ];
    assert!(expect_violation(&decreasing).contains("token 4 after 5"));
    let reused = [
        call(1, 0, granted(10, 5), exclusive("a")),
        call(2, 5, granted(30, 5), exclusive("b")),
    ];
    assert!(expect_violation(&reused).contains("one token, two grants"));
    assert_valid(&[
        call(1, 0, granted(10, 5), exclusive("a")),
        call(1, 20, granted(30, 5), exclusive("a")),
    ]);
}

#[test]
fn ineffective_release_is_detected() {
    let held = call(1, 0, granted(10, 1), exclusive("a"));
    let freed = call(1, 20, (30, Outcome::Released), release("a", 1));
    let late = |from| call(2, from, (from + 5, Outcome::Contended), exclusive("a"));
    assert!(expect_violation(&[held.clone(), freed.clone(), late(40)]).contains("no order explains"));

    // During the release, the lock may still be held.
    assert_valid(&[held.clone(), freed, late(25)]);
    let verify = Call::Verify {
        path: path("a"),
        token: Token(1),
    };
    let still_held = call(2, 40, (50, Outcome::Current(true)), verify.clone());
    let not_held = call(2, 40, (50, Outcome::Current(false)), verify);
    let freed = call(1, 20, (30, Outcome::Released), release("a", 1));
    assert!(expect_violation(&[held.clone(), freed.clone(), still_held]).contains("no order explains"));
    assert_valid(&[held, freed, not_held]);
}

#[test]
fn lost_lock_is_detected() {
    let verify = Call::Verify {
        path: path("a"),
        token: Token(1),
    };
    let history = [
        call(1, 0, granted(10, 1), exclusive("a")),
        call(1, 20, (30, Outcome::Current(false)), verify),
    ];
    assert!(expect_violation(&history).contains("a holder has lost its lock"));
}

#[test]
fn in_doubt_grant_blocks_until_its_process_exits() {
    let in_doubt = call(1, 0, None, exclusive("a"));
    let refused = call(2, 20, (25, Outcome::Contended), exclusive("a"));
    let next = call(3, 30, granted(60, 9), exclusive("a"));
    let killed = call(0, 50, None, Call::End { process: 1 });
    assert_valid(&[in_doubt.clone(), refused.clone(), killed, next.clone()]);

    // Unless process 1 exits, its lock is never released.
    assert!(expect_violation(&[in_doubt.clone(), refused.clone(), next.clone()]).contains("no order explains"));
    // A dropped future releases its lock.
    assert_valid(&[
        in_doubt,
        refused,
        call(1, 40, None, Call::Withdraw { acquire: 0 }),
        next,
    ]);
}

#[test]
fn grant_to_an_exited_process_is_detected() {
    let ended = call(1, 0, (10, Outcome::Ended), Call::End { process: 1 });
    let history = [call(1, 5, granted(8, 1), exclusive("a")), ended.clone()];
    assert_valid(&history);
    assert!(expect_violation(&[ended, call(1, 20, granted(30, 1), exclusive("a"))]).contains("no order explains"));
}

#[test]
fn lost_update_is_detected() {
    let count = |from, number: Option<u64>| {
        let outcome = number.map(|n| (from + 1, Outcome::Counted(n)));
        call(1, from, outcome, Call::Count { file: "a".to_owned() })
    };
    assert_valid(&[count(0, Some(1)), count(10, None), count(20, Some(3))]);
    assert!(expect_violation(&[count(0, Some(1)), count(10, Some(1))]).contains("written twice"));
    assert!(expect_violation(&[count(0, Some(1)), count(10, Some(3))]).contains("too many"));
}

#[test]
fn long_history_of_a_contended_lock_is_checked_quickly() {
    let mut history = Vec::new();
    for turn in 0..400_u64 {
        let process = u32::try_from(turn % 32).expect("a small number");
        let at = turn * 10;

        // Every process requests the lock long before its turn.
        history.push(call(
            process,
            at.saturating_sub(300) + 1,
            granted(at + 301, turn),
            exclusive("a"),
        ));
        history.push(call(
            process,
            at + 303,
            (at + 309, Outcome::Released),
            release("a", turn),
        ));
        history.push(call(100, at + 302, (at + 308, Outcome::Contended), exclusive("a")));
    }
    assert_valid(&history);
}

fn claimed(at: u64, token: u64) -> (u64, tasks::Outcome) {
    (at, tasks::Outcome::Claimed("t".to_owned(), Token(token)))
}

fn status_at(at: u64, status: TaskStatus) -> (u64, tasks::Outcome) {
    (at, tasks::Outcome::Now(status))
}

fn complete(token: u64) -> tasks::Call {
    tasks::Call::Complete("t".to_owned(), Token(token))
}

#[test]
fn duplicate_claim_or_completion_is_detected() {
    use tasks::{Call, Outcome, check};

    let one = call(1, 0, claimed(10, 1), Call::Claim { leased: false });
    let two = call(2, 20, claimed(30, 2), Call::Claim { leased: false });
    let violation = check(&[one.clone(), two.clone()]).expect_err("two claimers");
    assert!(violation.contains("no order explains"), "{violation}");

    let leased = call(1, 0, claimed(10, 1), Call::Claim { leased: true });
    check(&[leased, two.clone()]).expect("the first lease has expired");

    let killed = call(0, 15, None, Call::End(1));
    check(&[one.clone(), killed.clone(), two.clone()]).expect("the first claimer was killed");

    let done = |process, from, token| {
        call(
            process,
            from,
            status_at(from + 5, TaskStatus::Completed),
            complete(token),
        )
    };
    let violation = check(&[one.clone(), killed.clone(), two.clone(), done(1, 40, 1)]).expect_err("a stale completion");
    assert!(violation.contains("no order explains"), "{violation}");

    let stale = call(1, 40, (45, Outcome::Stale), complete(1));
    check(&[one.clone(), killed.clone(), two.clone(), stale, done(2, 60, 2)])
        .expect("the stale completion is rejected");

    let violation = check(&[one, done(1, 12, 1), killed, two, done(2, 60, 2)]).expect_err("two completions");
    assert!(violation.contains("more than once"), "{violation}");
}

#[test]
fn in_doubt_completion_takes_effect_at_most_once() {
    use tasks::{Call, Outcome, check};
    let read = |at, status| call(0, at, (at + 5, Outcome::Now(status)), Call::Read("t".to_owned()));
    let one = call(1, 0, claimed(10, 1), Call::Claim { leased: false });
    let in_doubt = call(1, 20, None, complete(1));
    let killed = call(0, 30, None, Call::End(1));
    let history = [one, in_doubt, killed];

    for status in [TaskStatus::Completed, TaskStatus::Pending, TaskStatus::Dead] {
        check(&[&history[..], &[read(40, status)]].concat()).expect("either is possible");
    }

    let both = [
        &history[..],
        &[read(40, TaskStatus::Completed), read(50, TaskStatus::Pending)],
    ]
    .concat();
    check(&both).expect_err("a completion is final");

    let again = call(2, 60, claimed(70, 2), Call::Claim { leased: false });
    check(&[&history[..], &[read(40, TaskStatus::Completed), again]].concat()).expect_err("a completion is final");
}
