//! What the report lists as finished, landed, failed and prevented.

use agentcoord::monitoring::outcome::{LandingResult, Outcome};
use agentcoord_testkit::actor::{expect_queued, strings};

use super::team::{MINUTE, Team, assert_time, landed, landing, landing_result, record, refusal};
use crate::report::{CollisionKind, FailureKind, Report};

fn failures(report: &Report) -> Vec<(FailureKind, bool)> {
    let failures = report.failures.iter();
    failures.map(|one| (one.kind.clone(), one.succeeded_later)).collect()
}

#[tokio::test]
async fn failed_attempt_has_succeeded_later_once_its_task_is_completed() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let id = ada.create_titled("Parse").await;
    ada.fail(&ada.claim().await, "no disk", true).await.expect("failed");

    let attempt = FailureKind::Attempt {
        reason: "no disk".to_owned(),
        will_retry: true,
    };
    assert_eq!(failures(&team.report().await), [(attempt.clone(), false)]);

    team.minutes(10).await;
    team.settle().await;
    let claim = ada.claim().await;
    team.minutes(2).await;
    ada.complete(&claim).await.expect("completed");

    let report = team.report().await;
    assert_eq!(failures(&report), [(attempt, true)]);
    assert_eq!(
        (&report.finished[0].id, report.finished[0].millis),
        (&id, Some(2 * MINUTE))
    );
}

#[tokio::test]
async fn cancelling_a_task_that_has_failed_adds_no_working_time() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let id = ada.create_titled("Parse").await;
    let claim = ada.claim().await;
    team.minutes(1).await;
    ada.fail(&claim, "impossible", false).await.expect("failed");

    team.minutes(30).await;
    team.human("eve").await.cancel(&id, None).await.expect("cancelled");

    let report = team.report().await;
    assert_time(&report, "ada", 1, &[]);
    assert_eq!(
        report.failures[1].kind,
        FailureKind::Cancelled("cancelled by human:eve".to_owned())
    );
}

#[tokio::test]
async fn landing_only_makes_up_for_failures_of_the_same_work() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let parse = ada.create_titled("Parse").await;
    let print = ada.create_titled("Print").await;
    ada.claim().await;

    let conflict = LandingResult::Conflict {
        paths: strings(&["a.rs"]),
    };
    let failed_check = LandingResult::CheckFailed { reason: "red".into() };
    let withdrawn = LandingResult::Withdrawn { reason: "empty".into() };
    for (task, result) in [
        (&parse, conflict),
        (&print, failed_check),
        (&parse, withdrawn),
        (&parse, landed()),
    ] {
        team.minutes(1).await;
        record(&ada, landing_result(landing("work", Some(task)), result, 0)).await;
    }

    let report = team.report().await;
    let expected = [
        (FailureKind::Conflict(strings(&["a.rs"])), true),
        (FailureKind::Check("red".into()), false),
    ];
    assert_eq!(failures(&report), expected);

    let task = report.landed[0].task.as_ref().expect("it has a task");
    assert_eq!((report.landed.len(), task.title.as_deref()), (1, Some("Parse")));
}

#[tokio::test]
async fn landing_is_interrupted_once_its_process_is_gone() {
    let team = Team::new().await;
    let lander = team.agent("ada").await;
    record(&lander, Outcome::LandingStarted(landing("work", None))).await;
    assert_eq!(failures(&team.report().await), []);

    team.expire_sessions().await;
    assert_eq!(failures(&team.report().await), [(FailureKind::Interrupted, false)]);

    record(&lander, landing_result(landing("work", None), landed(), 0)).await;
    assert_eq!(failures(&team.report().await), [(FailureKind::Interrupted, true)]);
}

#[tokio::test]
async fn repeated_refusals_are_one_collision_and_internal_locks_are_none() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let ben = team.join("ben").await;
    let lock = ada.hold(&["a.rs", "z.rs"]).await.number;

    for other_file in ["b.rs", "c.rs"] {
        record(&ben, refusal("z.rs", "ada", lock)).await;
        record(&ben, refusal("z.rs", "ada", lock)).await;
        ben.hold(&[other_file]).await;
    }
    team.minutes(1).await;
    expect_queued(ben.lock(&["a.rs", "z.rs"]).await);
    for internal in ["@check", "@git/index", "@git/worktrees/w/index", "@land/main"] {
        ada.hold(&[internal]).await;
        expect_queued(ben.lock(&[internal]).await);
    }
    team.minutes(1).await;

    let report = team.report().await;
    let refused = CollisionKind::Refused {
        holder: "ada".to_owned(),
        command: None,
        attempts: 4,
    };
    let kinds: Vec<_> = report.collisions.into_iter().map(|one| one.kind).collect();
    assert_eq!(kinds, [refused, CollisionKind::Waited { millis: MINUTE }]);

    let files = report.contested_files.iter();
    let files: Vec<_> = files.map(|file| (&*file.path, file.refusals, file.waits)).collect();
    assert_eq!(files, [("z.rs", 1, 1), ("a.rs", 0, 1)]);
}
