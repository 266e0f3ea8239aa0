//! Workers' tags, and what holds them back, and the tasks that they leave behind.

use agentcoord_core::agent::{
    ANY_TAG, Deregister, EndedRun, EvictAgent, HandlerReport, Heartbeat, RunEnding, TagRuns, WorkerReport,
};
use agentcoord_core::limits;
use agentcoord_core::task::{NewTask, StartTask};

use super::history::{PRUNE_ALL, prune};
use crate::actor::{Scene, TestClient, expect_claimed, strings};

async fn start_worker(scene: &Scene, name: &str, tag: &str, capabilities: &[&str]) -> TestClient {
    let worker = scene.capable_agent(name, capabilities).await;
    let mut request = Heartbeat::default();
    request.tags = strings(&[tag]);
    worker.run(request).await.expect("live");
    worker
}

async fn list_unserved(scene: &Scene) -> Vec<String> {
    let unserved = scene.store().unserved_tasks().await.expect("readable");
    unserved
        .iter()
        .map(|tasks| format!("{} for {}", tasks.count, tasks.vacancy.worker))
        .collect()
}

/// Checks that a clean exit and a tag that never had a worker don't count, and that pruning hides nothing.
pub async fn only_a_lost_worker_leaves_its_tasks_unserved(scene: Scene) {
    let mailer = start_worker(&scene, "mailer", "mail", &[]).await;
    start_worker(&scene, "idler", "nothing-ready", &[]).await;
    start_worker(&scene, "biller", "billing", &[]).await.deregister().await;
    for tag in ["mail", "mail", "billing", "never-served"] {
        mailer.create(NewTask::titled("work").tag(tag)).await;
    }
    assert!(list_unserved(&scene).await.is_empty());

    scene.expire_sessions().await;
    scene.settle().await;
    prune(&scene.system().await, PRUNE_ALL).await;
    assert_eq!(list_unserved(&scene).await, ["2 for mailer"]);
    assert!(scene.store().workers().await.expect("readable").is_empty());

    expect_claimed(scene.agent("by-hand").await.try_claim(&["mail"]).await);
    assert!(list_unserved(&scene).await.is_empty());
}

/// Checks that only a worker that can take the tasks counts, and that its own clean exit doesn't bring the vacancy back.
pub async fn a_successor_closes_a_vacancy(scene: Scene) {
    let mut task = NewTask::titled("train").tag("train");
    task.requires = strings(&["gpu"]);
    scene.agent("ada").await.create(task).await;

    for tag in ["train", ANY_TAG] {
        start_worker(&scene, "first", "train", &["gpu"]).await;
        scene.expire_sessions().await;
        scene.settle().await;
        let incapable = start_worker(&scene, "incapable", tag, &[]).await;
        assert_eq!(list_unserved(&scene).await, ["1 for first"]);
        incapable.deregister().await;

        start_worker(&scene, "second", tag, &["gpu"]).await.deregister().await;
        assert!(list_unserved(&scene).await.is_empty());
    }
}

/// Checks that an agent's times stop when its session ends.
pub async fn ended_agent_was_not_seen_after_its_end(scene: Scene) {
    scene.agent("leaves").await.deregister().await;
    scene.agent("expires").await;
    scene.expire_sessions().await;
    scene.settle().await;
    scene.advance(600_000).await;

    for name in ["leaves", "expires"] {
        let agent = scene.store().agents().find(name).await.expect("known");
        assert!(agent.heartbeat_age >= 600_000, "{agent:?}");
        assert!(agent.last_heartbeat.max(agent.last_progress) <= agent.ended.expect("ended").0);
    }
}

/// Checks that each tag remembers its last worker, and the workspace what kinds of agents it has had.
pub async fn a_clean_exit_says_whether_the_worker_was_a_service(scene: Scene) {
    let store = scene.store();
    let read_last = async || {
        let all = store
            .last_workers(&strings(&["mail", "never-served"]))
            .await
            .expect("readable");
        Vec::from_iter(
            all.into_iter()
                .map(|last| last.map(|last| (last.name, last.is_service))),
        )
    };

    start_worker(&scene, "batch", "mail", &[]).await.deregister().await;
    assert_eq!(read_last().await, [Some(("batch".to_owned(), false)), None]);
    assert!(!store.workforce().await.expect("readable").has_had_service);

    let service = start_worker(&scene, "service", "mail", &[]).await;
    let mut request = Heartbeat::default();
    request.tags = strings(&["mail"]);
    request.is_service = true;
    service.run(request).await.expect("live");
    assert!(store.workers().await.expect("readable")[0].is_service);

    service.deregister().await;
    prune(&scene.system().await, PRUNE_ALL).await;
    assert_eq!(read_last().await, [Some(("service".to_owned(), true)), None]);
    let workforce = store.workforce().await.expect("readable");
    assert!(workforce.has_had_service && !workforce.has_had_shell_agent);
}

/// Checks that a task's wait starts over when it returns to the queue, and that a long queue hides no other.
pub async fn ready_tasks_say_when_they_last_became_ready(scene: Scene) {
    let ada = scene.agent("ada").await;
    let mail = ada.create(NewTask::titled("send").tag("mail")).await;
    let created_at = scene.task(&mail).await.created_at;
    let claim = ada.claim().await;
    ada.create_copies(NewTask::titled("index").tag("index"), 250).await;

    scene.advance(5_000).await;
    ada.release_task(&claim).await.expect("claimed");
    scene.advance(1_000).await;

    let queues = scene.store().ready_queues().await.expect("readable");
    let found = queues.iter().map(|queue| {
        let latest = queue.first.iter().map(|task| task.since - created_at).max();
        (queue.tag.as_str(), queue.count, queue.is_partial, latest)
    });
    let expected = [
        (ANY_TAG, 200, true, Some(5_000)),
        ("index", 200, true, Some(0)),
        ("mail", 1, false, Some(5_000)),
    ];
    assert_eq!(Vec::from_iter(found), expected);
}

/// Checks that a count is only compared with one that's old enough, and that an unchanged one adds no event.
pub async fn workers_sample_the_backlog_when_it_changes(scene: Scene) {
    let worker = start_worker(&scene, "worker", "mail", &[]).await;
    let mut report = Heartbeat::default();
    report.worker = Some(WorkerReport::default());

    let mut baselines = Vec::new();
    for added in [3, 1, 1, 0, 0, 0] {
        for _ in 0..added {
            worker.create_titled("send").await;
        }
        let before = scene.csn().await;
        worker.run(report.clone()).await.expect("live");

        let now = scene.store().state().await.expect("readable").clock.wall;
        let earlier = scene.store().earlier_backlog(now).await.expect("readable");
        let events = scene.events(before).await;
        let mut images = events.iter().flat_map(|event| &event.images);
        baselines.push((
            earlier.map(|(ready, _)| ready),
            images.any(|image| image.key == "backlog/"),
        ));
        scene.advance(limits::BACKLOG_SAMPLING / 2).await;
    }

    let expected = [
        (None, true),
        (None, false),
        (Some(3), true),
        (Some(3), false),
        (Some(5), false),
        (Some(5), false),
    ];
    assert_eq!(baselines, expected);
}

/// Checks that a limiter is named as a wait, until a heartbeat no longer has it.
pub async fn worker_says_what_holds_it_back(scene: Scene) {
    let worker = start_worker(&scene, "worker", "mail", &[]).await;
    let task = worker.create_titled("send").await;
    let claim = worker.claim().await;
    let read_waits = async || scene.store().agents().find("worker").await.expect("live").waiting_for;

    let mut handler = HandlerReport::new(claim.token, 0);
    handler.is_waiting = true;
    handler.limiter = Some("sonnet".to_owned());
    worker.run(Heartbeat::for_all(vec![handler])).await.expect("live");

    // Other calls leave the report alone.
    worker.create_titled("another").await;
    assert_eq!(read_waits().await.as_deref(), Some("limiter sonnet"));
    let limiter = scene.store().awaited_limiter(&scene.task(&task).await.record).await;
    assert_eq!(limiter.expect("readable").expect("waiting").0, "sonnet");

    worker.run(Heartbeat::for_all(Vec::new())).await.expect("live");
    assert_eq!(read_waits().await, None);
}

/// Checks that the first crash always counts, and so does any crash of an agent that doesn't mark its restarts.
pub async fn another_crash_only_counts_once_a_worker_has_restarted_the_task(scene: Scene) {
    let key = scene.agent("ada").await.create_titled("suspect").await;

    // Whether the agent reports as a worker, whether it starts the task, and the crashes after it has died.
    let rows = [
        (true, false, 1),
        (true, false, 1),
        (true, true, 2),
        (true, false, 2),
        (false, false, 3),
    ];
    for (is_worker, starts, crashes) in rows {
        let worker = scene.agent("worker").await;
        let mut heartbeat = Heartbeat::default();
        heartbeat.worker = is_worker.then(WorkerReport::default);
        worker.run(heartbeat).await.expect("live");

        let token = worker.claim().await.token;
        if starts {
            let key = key.clone();
            worker.run(StartTask { key, token }).await.expect("claimed");
        }
        scene.expire_sessions().await;
        scene.settle().await;

        let task = scene.task(&key).await;
        assert_eq!((task.crashes, task.failed_attempts), (crashes, Some(crashes)));
    }
}

/// Checks that a task is only charged for a lost worker whose last heartbeat didn't say that it was stopping.
pub async fn losing_a_worker_that_was_stopping_is_not_a_crash(scene: Scene) {
    let key = scene.agent("ada").await.create_titled("deployed").await;

    for (reports, crashes) in [([false, true], 0), ([true, false], 1)] {
        let worker = scene.agent("worker").await;
        worker.claim().await;
        for is_stopping in reports {
            let mut report = WorkerReport::default();
            report.is_stopping = is_stopping;
            let mut heartbeat = Heartbeat::default();
            heartbeat.worker = Some(report);
            worker.run(heartbeat).await.expect("live");
        }
        scene.expire_sessions().await;
        scene.settle().await;

        let task = scene.task(&key).await;
        assert_eq!((task.crashes, task.attempt), (crashes, 0));
        assert_eq!(task.session, None);
    }
}

async fn read_stored_runs(scene: &Scene) -> Option<TagRuns> {
    scene.store().stored_runs().await.expect("readable").pop()
}

/// Checks that a report is stored however the session ends, that only the last runs are kept, and that they expire.
pub async fn a_tags_runs_outlast_its_workers(scene: Scene) {
    for (at, is_lost) in [(1_000, false), (2_000, true)] {
        let mut report = TagRuns::default();
        "mail".clone_into(&mut report.tag);
        report.failing_since = Some(at);
        report.runs = vec![EndedRun::from((at, RunEnding::TimedOut, "3fa85f64".to_owned(), 5)); 15];
        let mut request = Heartbeat::default();
        request.runs = vec![report.clone()];

        let worker = start_worker(&scene, "mailer", "mail", &[]).await;
        worker.run(request).await.expect("live");
        worker.run(Heartbeat::default()).await.expect("live");
        let workers = scene.store().workers().await.expect("readable");
        let live = scene.store().reported_runs(&workers).await.expect("readable");
        assert_eq!(live, [[report]]);

        if is_lost {
            scene.expire_sessions().await;
            scene.settle().await;
        } else {
            worker.deregister().await;
        }
        let live = scene.store().reported_runs(&workers).await.expect("readable");
        assert_eq!(live, [[]]);
    }

    let week = 7 * 24 * 3_600_000;
    scene.advance(week).await;
    let stored = read_stored_runs(&scene).await.expect("stored");
    let times = Vec::from_iter(stored.runs.iter().map(|run| run.at));
    assert_eq!(times, [[1_000; 5].as_slice(), &[2_000; 15]].concat());
    assert_eq!((stored.failing_since, stored.crashes.len()), (Some(1_000), 1));

    scene.advance(week).await;
    assert_eq!(read_stored_runs(&scene).await, None);
}

/// Checks that only a worker that has started since the last crash counts, and that an eviction never does.
pub async fn workers_that_are_lost_together_count_as_one_crash(scene: Scene) {
    let count_crashes = async || read_stored_runs(&scene).await.map_or(0, |runs| runs.crashes.len());
    let crash = async |worker: &TestClient| {
        let reason = Some("it panicked".to_owned());
        worker.run(Deregister { reason }).await.expect("live");
    };

    let mut fleet = Vec::new();
    for name in ["first", "second", "third"] {
        fleet.push(start_worker(&scene, name, "mail", &[]).await);
    }
    for worker in &fleet {
        scene.advance(1_000).await;
        crash(worker).await;
    }
    assert_eq!(count_crashes().await, 1);

    start_worker(&scene, "leaves", "mail", &[]).await.deregister().await;
    start_worker(&scene, "evicted", "mail", &[]).await;
    let eviction = EvictAgent {
        agent: Some(scene.store().agents().find("evicted").await.expect("live").key),
        session: None,
        audit: "{}".to_owned(),
        reason: "no longer needed".to_owned(),
    };
    scene.human("ada").await.run(eviction).await.expect("live");
    assert_eq!(count_crashes().await, 1);

    for name in ["fourth", "fifth"] {
        start_worker(&scene, name, "mail", &[]).await;
    }
    scene.expire_sessions().await;
    scene.settle().await;
    assert_eq!(count_crashes().await, 2);
}

/// Checks that this holds even if an idle worker's crash is noticed first, and that it's charged only once.
pub async fn a_crash_is_only_charged_to_the_tags_that_were_running(scene: Scene) {
    let mut fleet = Vec::new();
    for name in ["idle", "first", "second"] {
        let worker = start_worker(&scene, name, "billing", &[]).await;
        let mut request = Heartbeat::default();
        request.tags = strings(&["mail"]);
        worker.run(request).await.expect("live");
        fleet.push(worker);
    }
    for worker in &fleet[1..] {
        worker.create(NewTask::titled("work").tag("mail")).await;
        expect_claimed(worker.try_claim(&["mail"]).await);
    }

    for worker in &fleet {
        scene.advance(1_000).await;
        let reason = Some("it panicked".to_owned());
        worker.run(Deregister { reason }).await.expect("live");
    }

    let stored = scene.store().stored_runs().await.expect("readable");
    let count = |tag: &str| {
        let runs = stored.iter().find(|runs| runs.tag == tag).expect("stored");
        (runs.crashes.len(), runs.run_crashes.len())
    };
    assert_eq!([count("billing"), count("mail")], [(1, 0), (1, 1)]);
}
