//! Working and waiting time, in the situations that could make it wrong.

use agentcoord::core::agent::Register;
use agentcoord::core::approval::RequestApproval;
use agentcoord::core::history::PruneHistory;
use agentcoord::core::task::{DelegateTask, TaskReason};
use agentcoord::monitoring::activity::Activity;
use agentcoord::monitoring::outcome::Outcome;
use agentcoord_testkit::actor::{TestClient, expect_queued, expect_waiting, registration};

use super::team::{MINUTE, Team, assert_time, landed, landing, landing_result, record, refusal, set_activity, shell};
use crate::report::WaitCause;

#[tokio::test]
async fn overlapping_work_counts_once_and_waits_and_idle_time_are_taken_out() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    ada.create_titled("Parse").await;

    set_activity(&ada, Activity::Working).await;
    ada.claim().await;
    ada.hold(&["a.rs"]).await;
    team.minutes(10).await;

    let waited = Outcome::WaitedForSlot {
        command: "make".to_owned(),
        millis: 3 * MINUTE,
    };
    record(&ada, waited).await;
    set_activity(&ada, Activity::Asking("rm -r build")).await;
    team.minutes(20).await;

    set_activity(&ada, Activity::Idle).await;
    team.minutes(5).await;

    let waits = [(WaitCause::Prompt, 20), (WaitCause::BuildSlot, 3)];
    assert_time(&team.report().await, "ada", 7, &waits);
}

#[tokio::test]
async fn killed_coding_agent_stops_working_when_it_was_last_heard_from() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    ada.create_titled("Parse").await;
    ada.claim().await;
    team.minutes(4).await;
    set_activity(&ada, Activity::Working).await;

    team.minutes(20).await;
    assert_time(&team.report().await, "ada", 4, &[]);

    // Its session has expired, but nothing has run that would notice.
    team.minutes(200).await;
    assert_time(&team.report().await, "ada", 4, &[]);

    team.settle().await;
    let report = team.report().await;
    assert_time(&report, "ada", 4, &[]);
    assert_eq!(report.failures.len(), 1, "the attempt was lost");
}

#[tokio::test]
async fn worker_counts_as_working_for_as_long_as_its_heartbeats_arrive() {
    let team = Team::new().await;
    let worker = team.agent("worker").await;
    worker.hold(&["a.rs"]).await;

    for _ in 0..60 {
        team.advance(10_000).await;
        worker.heartbeat().await;
    }
    assert_time(&team.report().await, "worker", 10, &[]);

    team.minutes(60).await;
    let before_noticing = team.report().await.agents;
    team.expire_sessions().await;

    assert_eq!(team.report().await.agents, before_noticing);
    assert!((9 * MINUTE..=10 * MINUTE).contains(&before_noticing[0].working));
}

#[tokio::test]
async fn interrupted_turn_is_idle_but_a_long_command_is_work() {
    let team = Team::new().await;
    let ada = team.join("ada").await;

    set_activity(&ada, Activity::Working).await;
    team.minutes(40).await;
    set_activity(&ada, Activity::Running("make")).await;
    team.minutes(30).await;
    set_activity(&ada, Activity::Idle).await;

    assert_time(&team.report().await, "ada", 30, &[]);
}

#[tokio::test]
async fn subagent_has_its_own_time_and_keeps_its_parent_working() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    set_activity(&ada, Activity::Working).await;

    let child = Register {
        parent: Some(ada.owner()),
        ..shell("explorer")
    };
    let explorer = team.agent_as(child).await;
    for _ in 0..4 {
        set_activity(&explorer, Activity::Running("rg todo")).await;
        team.minutes(10).await;
        set_activity(&explorer, Activity::Working).await;
    }
    explorer.deregister().await;
    team.minutes(1).await;

    let report = team.report().await;
    assert_time(&report, "ada", 41, &[]);
    assert_time(&report, "explorer", 40, &[]);
}

#[tokio::test]
async fn killed_command_does_not_make_its_agent_idle() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    set_activity(&ada, Activity::Working).await;

    let command = Register {
        parent: Some(ada.owner()),
        ..registration("ada")
    };
    team.agent_as(command).await;
    team.expire_sessions().await;
    team.expire_sessions().await;

    assert_time(&team.report().await, "ada", 1, &[]);
}

#[tokio::test]
async fn approval_is_a_wait_until_it_is_decided_or_the_agent_moves_on() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let ben = team.join("ben").await;
    let request = || RequestApproval {
        quorum: 2,
        ..RequestApproval::new("deploy", "Ship it")
    };
    let approvals = [ada.request(request()).await, ben.request(request()).await];

    team.minutes(1).await;
    ben.hold(&["b.rs"]).await;
    for person in ["eve", "joe"] {
        team.minutes(2).await;
        for approval in &approvals {
            team.human(person).await.approve(approval).await.expect("accepted");
        }
    }
    team.minutes(1).await;

    let report = team.report().await;
    assert_time(&report, "ada", 0, &[(WaitCause::Approval, 5)]);
    assert_time(&report, "ben", 5, &[(WaitCause::Approval, 1)]);
}

#[tokio::test]
async fn refusal_is_a_wait_until_the_lock_is_released_or_the_agent_edits_something_else() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let ben = team.join("ben").await;
    let cy = team.join("cy").await;
    let lock = ada.hold(&["a.rs"]).await.number;
    cy.hold(&["c.rs"]).await;
    record(&ben, refusal("a.rs", "ada", lock)).await;
    record(&cy, refusal("a.rs", "ada", lock)).await;

    team.minutes(2).await;
    cy.hold(&["d.rs"]).await;
    team.minutes(3).await;
    ada.release(lock).await.expect("released");
    team.minutes(1).await;

    let report = team.report().await;
    assert_time(&report, "ada", 5, &[]);
    assert_time(&report, "ben", 0, &[(WaitCause::Lock, 5)]);
    assert_time(&report, "cy", 4, &[(WaitCause::Lock, 2)]);
}

#[tokio::test]
async fn worker_with_fifty_tasks_only_waits_once_none_of_them_can_continue() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let worker = team.join("worker").await;
    ada.hold(&["a.rs"]).await;

    let mut claims = Vec::new();
    for _ in 0..50 {
        ada.create_titled("Resize").await;
        claims.push(worker.claim().await);
    }
    expect_waiting(worker.wait_claim(&[]).await);
    expect_queued(worker.lock(&["a.rs"]).await);
    team.minutes(5).await;

    for claim in &claims[1..] {
        worker.complete(claim).await.expect("completed");
    }
    team.minutes(2).await;

    assert_time(&team.report().await, "worker", 5, &[(WaitCause::Lock, 2)]);
}

#[tokio::test]
async fn task_in_the_merge_queue_is_neither_work_nor_a_wait_unless_the_agent_blocks_on_it() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let first = landing("first", Some(&ada.create_titled("First").await));
    let second = landing("second", Some(&ada.create_titled("Second").await));

    let first_claim = ada.claim().await;
    team.minutes(3).await;
    record(&ada, Outcome::LandingStarted(first.clone())).await;
    team.minutes(10).await;

    let second_claim = ada.claim().await;
    team.minutes(4).await;
    record(&ada, Outcome::LandingStarted(second.clone())).await;
    team.minutes(2).await;

    record(&ada, landing_result(first, landed(), 16 * MINUTE)).await;
    record(&ada, landing_result(second, landed(), 2 * MINUTE)).await;
    let waited = Outcome::WaitedForLanding {
        branch: "second".to_owned(),
        millis: 2 * MINUTE,
    };
    record(&ada, waited).await;
    for claim in [first_claim, second_claim] {
        ada.complete(&claim).await.expect("completed");
    }

    assert_time(&team.report().await, "ada", 7, &[(WaitCause::Landing, 2)]);
}

#[tokio::test]
async fn task_that_the_merge_queue_holds_is_not_work_even_if_its_landing_is_interrupted() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    let queue = team.join("merge-queue").await;
    let first = landing("first", Some(&ada.create_titled("First").await));
    ada.create_titled("Second").await;
    let claim = ada.claim().await;
    let delegate = |to: &TestClient, lease| DelegateTask {
        key: claim.key.clone(),
        token: claim.token,
        to: to.session().clone(),
        lease,
        note: None,
        task_reason: TaskReason::Plain,
    };

    ada.run(delegate(&queue, None)).await.expect("delegated");
    record(&ada, Outcome::LandingStarted(first.clone())).await;
    let second_claim = ada.claim().await;
    team.minutes(3).await;
    ada.complete(&second_claim).await.expect("completed");

    // The landing ends, but its worker is killed before it has dealt with the task.
    record(&ada, landing_result(first, landed(), 3 * MINUTE)).await;
    team.minutes(20).await;
    assert_time(&team.report().await, "ada", 3, &[]);

    queue.run(delegate(&ada, Some(60 * MINUTE))).await.expect("given back");
    team.minutes(2).await;
    assert_time(&team.report().await, "ada", 5, &[]);
}

#[tokio::test]
async fn pruned_agent_and_its_tasks_stay_in_the_report() {
    let team = Team::new().await;
    let ada = team.join("ada").await;
    ada.create_titled("Parse").await;
    let claim = ada.claim().await;
    team.minutes(3).await;
    ada.complete(&claim).await.expect("completed");
    ada.deregister().await;
    team.minutes(1).await;
    let before = team.report().await;

    let prune = PruneHistory { older_than: 1, keep: 0 };
    let pruned = team.system().await.run(prune).await.expect("accepted");

    assert_eq!((pruned.agents, pruned.tasks), (1, 1));
    assert_eq!(team.report().await, before);
    assert_time(&before, "ada", 3, &[]);
}
