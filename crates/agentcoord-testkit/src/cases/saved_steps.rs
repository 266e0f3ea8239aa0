//! Saved steps and a task's requests: who may save them, and how long they last.

use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::error::Refusal;
use agentcoord_core::op::Verb;
use agentcoord_core::op::decode;
use agentcoord_core::record::StepRecord;
use agentcoord_core::table::Table;
use agentcoord_core::task::{CreateTasks, EnqueueStep, NewTask, ProgressTask, RedriveTask, TaskStatus, WaitCause};
use agentcoord_core::workflow::{KnownSteps, RedoStep, SaveStep, SaveSteps, StepIdentity, StepKind};
use agentcoord_core::{Error, limits};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Run, Scene, assert_invalid, assert_refused, consume_request, id_prefix, numbered_tasks};
use crate::assert_err;
use crate::random::Random;

/// Checks that neither another agent nor an earlier claim can save, ask, spawn or park.
pub async fn only_the_claimer_saves_a_step(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let earlier = ada.start_workflow().await;
    ada.release_task(&earlier.claim).await.expect("claimed");
    let current = ada.start_run(earlier.key()).await;

    for (client, run) in [(&ada, &earlier), (&bob, &current)] {
        let save = run
            .save_request(StepKind::Step { order: 0 }, "plan")
            .with_value("1".to_owned());
        assert_err!(client.run(save.clone()).await, Error::Stale { .. });
        assert!(!scene.has_blob(&save.blobs()[0].name).await);

        let spawn = run.spawn_request("parts", None, numbered_tasks(1));
        assert_err!(client.run(spawn).await, Error::Stale { .. });
        assert_err!(client.run(run.ask_request("publish")).await, Error::Stale { .. });
        assert_err!(
            client.run(run.park_request("nap", WaitCause::Sleep)).await,
            Error::Stale { .. }
        );
    }
    assert_eq!(current.steps().await, []);
}

/// Checks that a progress report is still there after the next step.
pub async fn saving_a_step_keeps_the_progress_note(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let progress = ProgressTask {
        key: run.key().to_owned(),
        token: run.claim.token,
        note: Some("Session 3 of 9".to_owned()),
        percent: Some(30),
    };
    ada.run(progress).await.expect("claimed");
    run.save("query", "1").await;

    let task = scene.task(run.key()).await;
    assert_eq!((task.note.as_deref(), task.percent), (Some("Session 3 of 9"), Some(30)));
}

/// Checks that the log can say whose step each one was.
pub async fn only_the_first_step_rewrites_its_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let before = scene.csn().await;
    for name in ["plan", "draft", "review"] {
        run.save(name, "1").await;
    }

    let events = scene.events(before).await;
    let images = events.iter().flat_map(|event| &event.images);
    let (tasks, others): (Vec<_>, Vec<_>) = images.partition(|image| image.table == Table::Task);
    assert_eq!(tasks.len(), 1);
    let steps = others.into_iter().filter(|image| image.table == Table::Step);
    let owners = steps.map(|image| decode::<StepRecord>(&image.record, "step").expect("a step").task);
    assert_eq!(Vec::from_iter(owners), [run.key(); 3]);
    assert_eq!(scene.status(run.key()).await, TaskStatus::InProgress);
}

/// Checks that a later claim looks for a task's history, however the task came by it, and that other tasks don't pay for
/// that.
pub async fn a_task_says_whether_it_may_have_a_history(scene: Scene) {
    let ada = scene.agent("ada").await;
    let keys = ada.create_copies(NewTask::titled("a workflow"), 5).await;

    ada.start_run(&keys[0]).await.save("plan", "1").await;
    ada.start_run(&keys[1])
        .await
        .edit_log(|log| log.has_stream = true)
        .await;
    for (key, resume) in [(&keys[2], true), (&keys[3], false)] {
        ada.cancel(key, None).await.expect("pending");
        let key = key.clone();
        ada.run(RedriveTask { key, resume }).await.expect("cancelled");
    }
    ada.start_run(&keys[4]).await.fail().await;

    for (key, expected) in keys.iter().zip([true, true, true, false, false]) {
        assert_eq!(scene.task(key).await.has_history.is_some(), expected, "{key}");
    }
}

/// Checks that the next worker finds the steps in order, days later, and can't replace them.
pub async fn saved_steps_outlive_their_claim(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = ada.start_workflow().await;
    first.save("plan", "1").await;
    let resent = ada.op(first
        .save_request(StepKind::Step { order: 0 }, "draft/ü")
        .with_value("2".to_owned()));
    for _ in 0..2 {
        ada.send(&resent)
            .await
            .expect("a resent request gets its original reply");
    }
    ada.start_workflow().await.save("plan", "3").await;

    scene.advance(3 * limits::KEY_TTL).await;
    scene.expire_sessions().await;
    let bob = scene.agent("bob").await;
    let second = bob.start_run(first.key()).await;
    let again = second.save_request(StepKind::Step { order: 0 }, "plan");
    assert_refused(bob.run(again.clone().with_value("4".to_owned())).await, "key_reused");
    assert_invalid(
        bob.run(again.with_value("4".repeat(limits::STEP_BYTES + 1))).await,
        "result",
    );

    let steps = second.steps().await;
    let values: Vec<_> = steps
        .iter()
        .map(|step| (step.name.as_str(), step.value.as_deref()))
        .collect();
    assert_eq!(values, [("plan", Some("1")), ("draft/ü", Some("2"))]);
}

/// Checks that an identity is read back with its step.
pub async fn a_step_keeps_its_identity(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let identity = |largest: u64| StepIdentity {
        label: Some("draft".to_owned()),
        function: 7,
        arguments: vec![StepIdentity::ANY, largest],
        is_complete: true,
        ..StepIdentity::default()
    };
    let save = |identity: StepIdentity| {
        let mut request = run.save_request(StepKind::Step { order: 0 }, "draft#1");
        request.identity = Some(Box::new(identity));
        request.with_value("2".to_owned())
    };

    run.save("plan", "1").await;
    assert_invalid(ada.run(save(identity(1 << 53))).await, "digest");
    ada.run(save(identity((1 << 53) - 1))).await.expect("claimed");

    let steps = run.steps().await;
    let identities = Vec::from_iter(steps.iter().map(|step| step.identity.as_deref()));
    assert_eq!(identities, [None, Some(&identity((1 << 53) - 1))]);
    assert_eq!(steps[0].deadline, steps[1].deadline);
}

/// Checks that a task survives any number of crashes while it makes progress. Starting a wait isn't progress.
pub async fn saving_a_step_resets_the_crash_count(scene: Scene) {
    let key = scene.human("eve").await.create_titled("a workflow").await;
    for round in 0..=limits::MAX_CRASHES {
        let worker = scene.agent("worker").await;
        worker.start_run(&key).await.save(&format!("step {round}"), "1").await;
        scene.expire_sessions().await;
        assert_eq!(scene.task(&key).await.crashes, 1);
    }

    for _ in 1..limits::MAX_CRASHES {
        let worker = scene.agent("worker").await;
        worker
            .start_run(&key)
            .await
            .start_wait(StepKind::Subtasks { count: 0 }, "parts", None)
            .await;
        scene.expire_sessions().await;
    }
    assert_eq!(scene.status(&key).await, TaskStatus::Dead);
}

/// Checks that a request outlives the worker that made it, and that another worker can use its verdict.
pub async fn a_tasks_request_belongs_to_the_task(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let run = ada.start_workflow().await;
    let approval = run.ask("publish").await;
    assert_ne!(ada.start_workflow().await.ask("publish").await, approval);
    ada.deregister().await;
    scene.human("eve").await.approve(&approval).await.expect("pending");

    assert_eq!(run.steps().await[0].targets, [approval.as_str()]);
    assert_refused(bob.run(consume_request(&approval, None)).await, "not_requester");

    for is_first in [true, false] {
        let mut request = consume_request(&approval, None);
        request.task = Some(run.key().to_owned());
        let verdict = bob.run(request).await.expect("the task's own request");
        assert_eq!((verdict.status, verdict.consumed), (ApprovalStatus::Approved, is_first));
    }
}

/// Checks that a step never has two pending requests, and that asking again forgets the earlier outcome.
pub async fn asking_again_cancels_the_earlier_request(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let first = run.ask("publish").await;
    let second = run.ask("publish").await;
    assert_eq!(scene.approval_status(&first).await, ApprovalStatus::Cancelled);

    scene.human("eve").await.reject(&second).await.expect("pending");
    let outcome = run
        .save_request(StepKind::Approval, "publish")
        .with_value("\"rejected\"".to_owned());
    ada.run(outcome.clone()).await.expect("claimed");
    let third = run.ask("publish").await;

    assert_eq!(scene.approval_status(&second).await, ApprovalStatus::Rejected);
    let steps = run.steps().await;
    assert_eq!((steps.len(), &steps[0].value), (1, &None));
    assert_eq!(steps[0].targets, [third]);
    assert!(!scene.has_blob(&outcome.blobs()[0].name).await);
}

/// Checks that the step's result is the new task, and that neither is stored without the other.
pub async fn an_enqueue_is_saved_with_its_task_or_not_at_all(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let enqueue = |name: &str, new: NewTask| {
        let save = run.save_request(StepKind::Step { order: 0 }, name);
        let mut request = CreateTasks::new(vec![new]);
        request.step = Some(Box::new(EnqueueStep {
            id: save.id,
            token: save.token,
            name: save.name,
            order: 0,
            identity: StepIdentity::default(),
        }));
        request
    };
    let is_created = async |key: &str| scene.store().find_task_by_key(key).await.is_ok();

    let created = ada.run(enqueue("bill#1", NewTask::titled("Bill"))).await;
    let key = &created.expect("claimed").items[0].key;
    let unknown = NewTask::titled("Mail").depends_on("ffffffff");
    assert_err!(ada.run(enqueue("mail#1", unknown)).await, Error::NotFound { .. });
    let again = ada.run(enqueue("bill#1", NewTask::titled("Bill").key("again"))).await;
    assert_refused(again, "key_reused");

    run.fail().await;
    let late = ada.run(enqueue("bill#2", NewTask::titled("Bill").key("late"))).await;
    assert_err!(late, Error::Stale { .. });

    let steps = run.steps().await;
    assert_eq!((steps.len(), &steps[0].value), (1, &Some(format!("\"{key}\""))));
    assert!(!is_created("again").await && !is_created("late").await);
}

/// Checks that two steps can each have a request for one kind of action, and that each request names its own step.
pub async fn another_step_asks_about_the_same_kind_of_action(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    let first = run.ask("publish").await;
    let mut request = run.ask_request("publish");
    request.step = Some("publish#2".to_owned());
    let second = ada.run(request).await.expect("claimed").key;

    let steps = run.steps().await;
    for (key, step) in [(first, "publish"), (second, "publish#2")] {
        let approval = scene
            .store()
            .approvals()
            .find(&id_prefix(&key))
            .await
            .expect("it exists");
        assert_eq!(approval.status, ApprovalStatus::Pending);
        assert_eq!(approval.action_type, "publish");
        assert_eq!(approval.origin().map(|origin| origin.step), Some(step));
        assert!(
            steps
                .iter()
                .any(|saved| saved.name == step && saved.targets == [key.clone()])
        );
    }
}

/// Checks a restart with more steps and subtasks than one transaction usually changes.
pub async fn restart_cancels_what_is_outstanding_and_forgets_the_steps(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let run = ada.start_workflow().await;
    let blob = run.save("plan", "1").await;
    for number in 3..crate::size::pick(limits::WORK_PER_STEP + 6, limits::STEPS_AT_ONCE) {
        run.save(&format!("step {number}"), "1").await;
    }
    let old = run.spawn("parts", numbered_tasks(9 * limits::WORK_PER_STEP)).await;
    assert_err!(eve.restart(run.key()).await, Error::WrongState { .. });
    let approval = run.wait_for_approval("publish").await;

    assert_eq!(
        eve.restart(run.key()).await.expect("waiting").status,
        TaskStatus::Pending
    );
    assert_eq!(run.steps().await, []);
    assert!(!scene.has_blob(&blob).await);
    assert_eq!(scene.approval_status(&approval).await, ApprovalStatus::Cancelled);

    // The old subtasks are still being cancelled. A retry mustn't stop that, and it mustn't affect the new subtask.
    let second = ada.start_run(run.key()).await;
    second.save("plan", "2").await;
    second.fail().await;
    eve.redrive(run.key()).await.expect("failed");
    let new = ada
        .start_run(run.key())
        .await
        .wait_for_subtasks("parts", numbered_tasks(1))
        .await;
    scene.settle().await;
    assert_eq!(scene.count_with_status(&old, TaskStatus::Cancelled).await, old.len());
    assert_eq!(scene.status(&new[0]).await, TaskStatus::Pending);
    assert_eq!(scene.status(run.key()).await, TaskStatus::Scheduled);
}

/// Checks that a retry only marks the step where the task had stopped, and only until that step is repeated.
pub async fn an_ordinary_retry_keeps_the_steps(scene: Scene) {
    let ada = scene.agent("ada").await;
    let run = ada.start_workflow().await;
    run.save("plan", "1").await;
    let approval = run.ask("publish").await;
    scene.human("eve").await.reject(&approval).await.expect("pending");
    let outcome = run.save_request(StepKind::Approval, "publish");
    ada.run(outcome.with_value("\"rejected\"".to_owned()))
        .await
        .expect("claimed");
    run.fail().await;
    let before = run.steps().await;

    ada.redrive(run.key()).await.expect("failed");
    let after = run.steps().await;
    assert_eq!((after.len(), &after[0]), (2, &before[0]));
    assert!(after[1].retried_at.is_some());

    ada.start_run(run.key()).await.ask("publish").await;
    assert!(run.steps().await.iter().all(|step| step.retried_at.is_none()));
}

/// Checks that subtasks and requests stay while their task is unfinished or retriable, and are pruned along with it.
pub async fn pruning_keeps_what_a_task_can_still_replay(scene: Scene) {
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let run = ada.start_workflow().await;
    let blob = run.save("plan", "1").await;
    let parts = run.spawn("parts", numbered_tasks(2)).await;
    ada.start_run(&parts[0]).await.complete().await;
    ada.start_run(&parts[1]).await.fail().await;
    let approval = run.ask("publish").await;
    eve.approve(&approval).await.expect("pending");

    let pruned = prune(&eve, PRUNE_ALL).await;
    assert_eq!((pruned.tasks, pruned.approvals), (0, 0));

    scene.advance(2_000).await;
    run.fail().await;
    let mut all_but_the_parent = PRUNE_ALL;
    all_but_the_parent.older_than = 1_000;
    let pruned = prune(&eve, all_but_the_parent).await;
    assert_eq!((pruned.tasks, pruned.approvals), (0, 0));
    assert_eq!(run.steps().await.len(), 3);
    let shown = scene.store().approvals().show(&id_prefix(&approval)).await;
    assert!(shown.expect("kept").payload.is_some());

    let pruned = prune(&eve, PRUNE_ALL).await;
    assert_eq!((pruned.tasks, pruned.approvals), (3, 1));
    assert_eq!(run.steps().await, []);
    assert!(!scene.has_blob(&blob).await);
}

/// Checks that pruning reaches younger records, even behind more kept approvals than one transaction can read.
pub async fn pruning_gets_past_any_number_of_kept_approvals(scene: Scene) {
    let kept = limits::PRUNE_READS as u64 + 10;
    let ada = scene.agent("ada").await;
    let eve = scene.human("eve").await;
    let unfinished = ada.start_workflow().await;
    // Each request cancels the one before it.
    for _ in 0..=kept {
        unfinished.ask("publish").await;
    }

    scene.advance(10).await;
    let finished = ada.start_workflow().await;
    eve.approve(&finished.ask("publish").await).await.expect("pending");
    finished.complete().await;
    let pruned = prune(&eve, PRUNE_ALL).await;
    assert_eq!((pruned.tasks, pruned.approvals), (1, 1));

    eve.cancel(unfinished.key(), None).await.expect("claimed");
    let pruned = prune(&eve, PRUNE_ALL).await;
    assert_eq!((pruned.tasks, pruned.approvals), (1, kept + 1));
}

/// Checks that what a worker remembers never changes what it reads, whatever it and others have done in between.
pub async fn rereading_steps_notices_every_change(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mut run = ada.start_workflow().await;
    let mut random = Random::new(1);
    let mut known = KnownSteps::default();

    for round in 0..300 {
        let steps = run.steps().await;
        if random.one_in(2) {
            let reread;
            (reread, known) = ada.store().reread_steps(&run.id, known).await.expect("readable");
            assert_eq!(reread, steps, "in round {round}");
        }

        if random.one_in(6) {
            run.fail().await;
            let retried = match random.below(4) {
                0 => ada.restart(run.key()).await,
                1 => {
                    let keep = steps
                        .into_iter()
                        .filter(|_| !random.one_in(3))
                        .map(|step| step.name)
                        .collect();
                    ada.run(RedoStep::new(run.id.clone(), "other".to_owned(), keep, "{}".to_owned()))
                        .await
                }
                _ => ada.redrive(run.key()).await,
            };
            retried.expect("failed");
            run = ada.start_run(run.key()).await;
            continue;
        }

        let number = random.below(12);
        let name = format!("call-{number}");
        let kind = if number < 6 {
            StepKind::Step { order: 0 }
        } else {
            StepKind::Sleep
        };
        let mut request = run.save_request(kind, &name);
        if kind != StepKind::Sleep || random.one_in(2) {
            request = request.with_value(round.to_string());
        }

        // The worker only knows about its own saves, and some of those are never sent.
        if random.one_in(2) {
            known.expect_step(&run.id, request.kind, &name);
            known.expect_value(&request);
        }
        let earlier = steps.iter().find(|step| step.name == name);
        if earlier.is_none_or(|step| kind == StepKind::Sleep && (step.value.is_none() || step.retried_at.is_some())) {
            ada.run(request).await.expect("claimed");
        }
    }
}

fn batch_entry(run: &Run<'_>, name: &str, value: &str) -> SaveStep {
    run.save_request(StepKind::Step { order: 0 }, name)
        .with_value(value.to_owned())
}

async fn list_values(run: &Run<'_>) -> Vec<String> {
    run.steps().await.into_iter().filter_map(|step| step.value).collect()
}

/// Checks a batch with steps of two tasks, which is sent twice.
pub async fn a_batch_saves_its_steps_in_order(scene: Scene) {
    let ada = scene.agent("ada").await;
    let first = ada.start_workflow().await;
    let second = ada.start_workflow().await;
    let before = scene.csn().await;

    let batch = ada.op(SaveSteps::new(vec![
        batch_entry(&first, "plan", "1"),
        batch_entry(&second, "plan", "2"),
        batch_entry(&first, "draft", "3"),
    ]));
    for _ in 0..2 {
        let replies = ada.send(&batch).await.expect("accepted");
        assert!(matches!(replies[..], [Ok(_), Ok(_), Ok(_)]), "{replies:?}");
    }

    assert_eq!(scene.events(before).await.len(), 1);
    assert_eq!(list_values(&first).await, ["1", "3"]);
    assert_eq!(list_values(&second).await, ["2"]);
    assert_eq!(scene.task(first.key()).await.note, None);
}

/// Checks a batch with a cancelled task and a name that's used twice, after an entry that has no value.
pub async fn a_refused_step_does_not_affect_its_batch(scene: Scene) {
    let ada = scene.agent("ada").await;
    let cancelled = ada.start_workflow().await;
    let running = ada.start_workflow().await;
    ada.cancel(cancelled.key(), None).await.expect("claimed");

    let batch = SaveSteps::new(vec![
        running.save_request(StepKind::Sleep, "nap"),
        batch_entry(&cancelled, "plan", "1"),
        batch_entry(&running, "plan", "2"),
        batch_entry(&running, "plan", "3"),
        batch_entry(&running, "draft", "4"),
    ]);
    let replies = ada.run(batch.clone()).await.expect("accepted");
    assert!(
        matches!(
            replies[..],
            [
                Ok(_),
                Err(Refusal::Stale { .. }),
                Ok(_),
                Err(Refusal::Policy { .. }),
                Ok(_)
            ]
        ),
        "{replies:?}"
    );

    assert_eq!(cancelled.steps().await, []);
    assert_eq!(list_values(&running).await, ["2", "4"]);
    for (blob, is_stored) in batch.blobs().iter().zip([false, true, false, true]) {
        assert_eq!(scene.has_blob(&blob.name).await, is_stored);
    }
}
