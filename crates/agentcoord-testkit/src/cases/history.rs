//! Pruning history: only finished records are removed, oldest first and in bounded transactions.

use agentcoord_core::approval::RequestApproval;
use agentcoord_core::audit::AppendAudit;
use agentcoord_core::board::{OpenThread, PostMessage, ReadInbox, ThreadFilter, ThreadStatus, UpdateThread};
use agentcoord_core::history::{PruneHistory, Pruned};
use agentcoord_core::ids::{Id, IdPrefix};
use agentcoord_core::op::Blob;
use agentcoord_core::record::FailedAttemptRecord;
use agentcoord_core::table::{Range, Table};
use agentcoord_core::task::{Backoff, CompleteTask, CreateTasks, CreatedTask, NewTask, TaskFilter};
use agentcoord_core::{Error, limits};

use crate::actor::{Scene, TestClient, assert_refused, id_prefix};
use crate::assert_err;

/// Removes all finished records.
pub(super) const PRUNE_ALL: PruneHistory = PruneHistory {
    older_than: 0,
    keep: u64::MAX >> 20,
};

/// Prunes until there's nothing left to remove.
pub(super) async fn prune(client: &TestClient, body: PruneHistory) -> Pruned {
    let mut pruned = Pruned::default();
    for _ in 0..1_000 {
        pruned.add(&client.run(body).await.expect("accepted"));
        if !pruned.more {
            return pruned;
        }
    }
    panic!("pruning never finished");
}

/// Creates tasks and completes them, in order. Returns their keys.
async fn create_completed(agent: &TestClient, titles: &[String]) -> Vec<String> {
    let mut keys = Vec::new();
    for chunk in titles.chunks(limits::CREATE_CHUNK) {
        let tasks = chunk.iter().map(NewTask::titled).collect();
        let created = agent.run(CreateTasks::new(tasks)).await.expect("accepted");
        for _ in chunk {
            let claim = agent.claim().await;
            agent.complete(&claim).await.expect("accepted");
        }

        keys.extend(created.items.into_iter().map(|task| task.key));
    }
    keys
}

async fn list_titles(scene: &Scene) -> Vec<String> {
    let filter = TaskFilter {
        limit: 1_000,
        ..TaskFilter::default()
    };
    let page = scene.store().tasks().list(&filter).await.expect("readable");
    page.items.into_iter().map(|task| task.record.title).collect()
}

/// Checks that finished records are removed along with their texts. The audit log is kept, and a task's idempotency key
/// lasts until its own expiry. An approval's key is removed with the approval.
pub async fn finished_records_are_pruned_with_their_blobs(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    let system = scene.system().await;
    let new = || {
        let mut task = NewTask::titled("ship it");
        task.description = Some("with care".to_owned());
        task.payload = Some("[1]".to_owned());
        task.arguments = Some(r#"{"to":"eu"}"#.to_owned());
        task.key = Some("release".to_owned());
        task
    };
    let task = new();
    let key = ada.create(task.clone()).await;
    let claim = ada.claim().await;
    let completion = CompleteTask::new(key.clone(), task.id.clone(), claim.token, Some("{}".to_owned()));
    ada.run(completion).await.expect("done");

    let opened = OpenThread::new("how?", Some("like this".to_owned()));
    let message = opened.message.clone().expect("a first message");
    let thread = ada.run(opened).await.expect("accepted").thread;
    let resolve = UpdateThread::to(&thread, ThreadStatus::Resolved);
    ada.run(resolve).await.expect("accepted");

    let mut request = RequestApproval::new("deploy", "2.0");
    request.payload = Some("{}".to_owned());
    request.diff = Some("+1".to_owned());
    request.key = Some("release".to_owned());
    let request_id = request.id.clone();
    let approval = ada.request(request.clone()).await;
    grace.reject(&approval).await.expect("accepted");

    ada.run(AppendAudit::new("{}".to_owned())).await.expect("accepted");

    let blobs = [
        Blob::name("task", &task.id, "description"),
        Blob::name("task", &task.id, "input"),
        Blob::name("task", &task.id, "result"),
        Blob::name("message", &message, "text"),
        Blob::name("approval", &request_id, "payload"),
        Blob::name("approval", &request_id, "diff"),
    ];
    let texts = async || {
        let stored = scene.store().engine().blobs(&blobs).await.expect("readable");
        stored.into_iter().flatten().count()
    };
    assert_eq!(texts().await, blobs.len());
    let log = scene.store().audit().read(0, 100).await.expect("readable").items;
    assert!(!log.is_empty());

    let pruned = prune(&system, PRUNE_ALL).await;
    assert_eq!(
        pruned,
        Pruned {
            tasks: 1,
            threads: 1,
            approvals: 1,
            ..Pruned::default()
        }
    );
    assert_err!(
        scene.store().tasks().find(&id_prefix(&key)).await,
        Error::NotFound { .. }
    );
    assert_err!(
        scene.store().board().find(&id_prefix(&thread)).await,
        Error::NotFound { .. }
    );
    assert_err!(
        scene.store().approvals().find(&id_prefix(&approval)).await,
        Error::NotFound { .. }
    );
    assert_eq!(texts().await, 0);
    assert_eq!(scene.store().audit().read(0, 100).await.expect("readable").items, log);
    let (counts, _) = scene.store().now().await.expect("readable");
    assert_eq!((counts.completed, counts.resolved, counts.decided), (0, 0, 0));

    let again = async || {
        let created = grace.run(CreateTasks::new(vec![new()])).await;
        created.expect("accepted").items.remove(0)
    };
    assert_eq!(
        again().await,
        CreatedTask::new(key, true),
        "the key still prevents a duplicate after the task is pruned"
    );

    let repeated = RequestApproval {
        id: Id::random(),
        ..request
    };
    assert!(
        !ada.run(repeated.seal()).await.expect("accepted").duplicate,
        "people are asked again"
    );

    scene.advance(limits::KEY_TTL).await;
    assert!(!again().await.duplicate);
}

/// Checks that unfinished records are never removed, however old they are.
pub async fn work_in_progress_is_never_deleted(scene: Scene) {
    let ada = scene.agent("ada").await;
    let grace = scene.human("grace").await;
    ada.create_titled("claimed").await;
    let claim = ada.claim().await;
    ada.create_titled("pending").await;
    let thread = ada.run(OpenThread::new("open", None)).await.expect("accepted").thread;
    let approval = ada.request(RequestApproval::new("deploy", "2.0")).await;
    scene.advance(1_000).await;

    assert_eq!(
        prune(&grace, PruneHistory { older_than: 0, keep: 0 }).await,
        Pruned::default()
    );

    assert_eq!(list_titles(&scene).await, ["pending", "claimed"]);
    ada.complete(&claim).await.expect("its claimer is still here");
    scene.store().board().find(&id_prefix(&thread)).await.expect("there");
    scene
        .store()
        .approvals()
        .find(&id_prefix(&approval))
        .await
        .expect("there");
}

/// Checks that a record's age for pruning is measured from when it finished.
pub async fn records_are_pruned_by_age(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    create_completed(&ada, &["old".to_owned()]).await;
    scene.advance(5_000).await;
    create_completed(&ada, &["young".to_owned()]).await;
    scene.advance(5_000).await;

    let body = PruneHistory {
        older_than: 10_001,
        ..PruneHistory::default()
    };
    assert_eq!(prune(&system, body).await.tasks, 0);

    let body = PruneHistory {
        older_than: 10_000,
        ..PruneHistory::default()
    };
    assert_eq!(prune(&system, body).await.tasks, 1);
    assert_eq!(list_titles(&scene).await, ["young"]);

    // The default is a week.
    scene.advance(limits::RETENTION).await;
    assert_eq!(prune(&system, PruneHistory::default()).await.tasks, 1);
}

/// Checks that a caller with a wrong wall clock can't make records look old.
pub async fn clock_jump_does_not_prune_history(scene: Scene) {
    const FOUR_YEARS_MS: i64 = 4 * 365 * 86_400_000;
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    create_completed(&ada, &["today".to_owned()]).await;

    scene.set_wall_by(FOUR_YEARS_MS).await;
    for _ in 0..3 {
        assert_eq!(prune(&system, PruneHistory::default()).await.tasks, 0);
    }

    scene.set_wall_by(-FOUR_YEARS_MS).await;
    assert_eq!(prune(&system, PruneHistory::default()).await.tasks, 0);
}

/// Checks that records in excess of the retention count are removed regardless of age. Each kind is counted separately.
pub async fn records_are_pruned_by_count(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    for number in 1..=5 {
        create_completed(&ada, &[format!("task {number}")]).await;
        scene.advance(1).await;
        let open = OpenThread::new(format!("thread {number}"), None);
        let thread = ada.run(open).await.expect("accepted").thread;
        let resolve = UpdateThread::to(thread, ThreadStatus::Resolved);
        ada.run(resolve).await.expect("accepted");
    }

    let body = PruneHistory {
        keep: 2,
        ..PruneHistory::default()
    };
    let pruned = prune(&system, body).await;
    assert_eq!((pruned.tasks, pruned.threads), (3, 3));
    assert_eq!(list_titles(&scene).await, ["task 4", "task 5"]);

    let filter = ThreadFilter {
        statuses: vec![ThreadStatus::Resolved],
        limit: 10,
        ..ThreadFilter::default()
    };
    assert_eq!(
        scene.store().board().list(&filter).await.expect("readable").items.len(),
        2
    );
}

/// Checks that one transaction removes a bounded number of records and reports whether there are more.
pub async fn prune_transaction_is_bounded(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let names: Vec<String> = (0..150).map(|number| format!("task {number:03}")).collect();
    create_completed(&ada, &names).await;

    let first = system.run(PRUNE_ALL).await.expect("accepted");
    assert_eq!(
        first,
        Pruned {
            tasks: limits::WORK_PER_STEP as u64,
            more: true,
            ..Pruned::default()
        }
    );
    assert_eq!(list_titles(&scene).await.len(), 150 - limits::WORK_PER_STEP);

    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 150 - first.tasks);
    assert_eq!(system.run(PRUNE_ALL).await.expect("accepted"), Pruned::default());
}

/// Checks that a task's failed attempts and dependencies are removed with it, once its dependents are done.
pub async fn task_is_pruned_after_its_dependents_finish(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let mut first = NewTask::titled("first");
    first.priority = 5;
    first.max_attempts = Some(2);
    first.backoff = Some(Backoff {
        first: 0,
        most: 0,
        jitter: 0,
    });
    let key = ada.create(first).await;

    let waiting = |number: usize| NewTask::titled(format!("{number:03}")).depends_on(key.clone());
    for chunk in [0..100, 100..200] {
        ada.run(CreateTasks::new(chunk.map(waiting).collect()))
            .await
            .expect("accepted");
        scene.settle().await;
    }

    let claim = ada.claim().await;
    ada.fail(&claim, "no luck", true).await.expect("accepted");
    scene.advance(1).await;
    scene.settle().await;

    let claim = ada.claim().await;
    ada.complete(&claim).await.expect("accepted");

    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 0);
    scene.settle().await;
    let (counts, _) = scene.store().now().await.expect("readable");
    assert_eq!((counts.pending, counts.blocked, counts.dependencies), (200, 0, 0));

    for _ in 0..200 {
        let claim = ada.claim().await;
        ada.complete(&claim).await.expect("accepted");
    }
    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 201);

    for range in [
        Range::under(&["dep"]),
        Range::under(&["needs"]),
        Range::under(&["final"]),
    ] {
        assert_eq!(scene.store().engine().scan(&range, 10).await.expect("readable"), []);
    }
    let failed_attempts = [FailedAttemptRecord::key(&key, 1)];
    let fetched = scene
        .store()
        .engine()
        .fetch(Table::FailedAttempt, &failed_attempts)
        .await;
    assert_eq!(fetched.expect("readable"), [None]);
}

/// Checks that a thread that's too long to remove in one transaction loses its messages first, and stays readable in
/// the meantime.
pub async fn long_thread_is_pruned_incrementally(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let thread = ada.run(OpenThread::new("long", None)).await.expect("accepted").thread;
    for number in 0..100 {
        let body = PostMessage::new(&thread, format!("{number}"));
        ada.run(body).await.expect("accepted");
    }
    ada.run(UpdateThread::to(&thread, ThreadStatus::Resolved))
        .await
        .expect("accepted");

    let first = system.run(PRUNE_ALL).await.expect("accepted");
    assert_eq!(
        first,
        Pruned {
            more: true,
            ..Pruned::default()
        }
    );

    let found = scene.store().board().find(&id_prefix(&thread)).await.expect("there");
    let board = scene.store().board();
    let left = board.messages(&found, 0, 1_000).await.expect("readable");
    assert_eq!(left.len() as u64, found.count);
    assert!(!left.is_empty() && left.len() < 100, "{} are left", left.len());

    assert_eq!(prune(&system, PRUNE_ALL).await.threads, 1);
    assert_err!(
        scene.store().board().find(&id_prefix(&thread)).await,
        Error::NotFound { .. }
    );
}

/// Checks that ended sessions are removed. An agent is removed with its last session, and its name is then free.
pub async fn agent_is_pruned_with_its_last_session(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let system = scene.system().await;
    let key = ada.agent().to_owned();
    let name = ada.name().to_owned();
    ada.deregister().await;

    let pruned = prune(&system, PRUNE_ALL).await;
    assert_eq!(
        pruned,
        Pruned {
            sessions: 1,
            agents: 1,
            ..Pruned::default()
        }
    );

    let prefix = IdPrefix::parse("agent", &key).expect("a key");
    assert_err!(
        scene.store().agents().find(prefix.as_str()).await,
        Error::NotFound { .. }
    );
    let all = scene.store().agents().list(true).await.expect("readable");
    assert_eq!(
        all.iter().map(|agent| agent.name.as_str()).collect::<Vec<_>>(),
        [bob.name()]
    );

    let newcomer = scene.agent("ada").await;
    assert_eq!(newcomer.name(), name);
    assert_ne!(newcomer.agent(), key);

    // An agent with a newer session is kept.
    newcomer.deregister().await;
    let next = scene.agent("ada").await;
    let pruned = prune(&system, PRUNE_ALL).await;
    assert_eq!(
        pruned,
        Pruned {
            sessions: 1,
            ..Pruned::default()
        }
    );

    next.create_titled("still at work").await;
}

/// Checks that an agent that returns after being pruned picks up its inbox where it left off. The read marker is
/// removed with the last message it covers.
pub async fn read_marker_is_pruned_with_its_messages(scene: Scene) {
    let ada = scene.agent("ada").await;
    let bob = scene.agent("bob").await;
    let system = scene.system().await;
    let board = scene.store().board();
    let engine = scene.store().engine();
    let keys = ["agent:ada".to_owned()];
    let unread = async || board.inbox("agent:ada", None, 10).await.expect("readable");
    let read_marker = async || engine.fetch(Table::Inbox, &keys).await.expect("readable");

    let request = OpenThread {
        to: vec!["ada".to_owned()],
        ..OpenThread::new("a letter", Some("read".to_owned()))
    };
    let thread = bob.run(request).await.expect("accepted").thread;
    let up_to = unread().await.up_to;
    ada.run(ReadInbox { up_to }).await.expect("accepted");

    ada.deregister().await;
    bob.run(PostMessage::new(&thread, "while she was away"))
        .await
        .expect("accepted");
    assert_eq!(prune(&system, PRUNE_ALL).await.agents, 1);

    let ada = scene.agent("ada").await;
    let inbox = unread().await;
    let texts: Vec<String> = inbox.items.into_iter().map(|mail| mail.message.content).collect();
    assert_eq!(texts, ["while she was away"]);

    ada.deregister().await;
    assert_eq!(prune(&system, PRUNE_ALL).await.agents, 1);
    assert!(read_marker().await[0].is_some());

    bob.run(UpdateThread::to(&thread, ThreadStatus::Resolved))
        .await
        .expect("accepted");
    assert_eq!(prune(&system, PRUNE_ALL).await.threads, 1);
    assert!(read_marker().await[0].is_none());
}

/// Checks that an agent cannot prune history, which could hide its actions.
pub async fn agents_do_not_prune_history(scene: Scene) {
    let ada = scene.agent("ada").await;
    create_completed(&ada, &["done".to_owned()]).await;
    let csn = scene.csn().await;

    assert_refused(ada.run(PRUNE_ALL).await, "humans_only");
    assert_eq!(scene.csn().await, csn);
    assert_eq!(list_titles(&scene).await, ["done"]);
}

/// Creates a task that depends on others, and returns its key.
async fn create_after(client: &TestClient, title: &str, dependencies: &[String]) -> String {
    let mut task = NewTask::titled(title);
    task.depends_on = dependencies.to_vec();
    client.create(task).await
}

/// Checks that a dependency and its result outlive their retention until nothing that may still run depends on them.
pub async fn a_task_is_kept_while_its_dependents_need_it(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let done = ada.create_titled("done").await;
    let claim = ada.claim().await;
    let done_id = scene.task(&done).await.record.id;
    let completion = CompleteTask::new(done.clone(), done_id, claim.token, Some("42".to_owned()));
    ada.run(completion).await.expect("claimed");

    let cancelled = ada.create_titled("cancelled").await;
    let join = create_after(&ada, "join", &[done.clone(), cancelled.clone()]).await;
    ada.cancel(&cancelled, None).await.expect("pending");
    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 0);

    ada.redrive(&cancelled).await.expect("still there");
    ada.complete(&ada.claim().await).await.expect("claimed");
    let claim = ada.claim().await;
    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 0);

    // A failed task can be retried, so it still needs its inputs.
    scene.advance(1_000).await;
    ada.fail(&claim, "no luck", false).await.expect("claimed");
    let all_but_join = PruneHistory {
        older_than: 500,
        ..PRUNE_ALL
    };
    assert_eq!(prune(&system, all_but_join).await.tasks, 0);
    assert_eq!(scene.detail(&done).await.result.as_deref(), Some("42"));

    ada.redrive(&join).await.expect("failed");
    ada.complete(&ada.claim().await).await.expect("claimed");
    assert_eq!(prune(&system, all_but_join).await.tasks, 2);
    assert_eq!(list_titles(&scene).await, ["join"]);
}

/// Checks that a prune gets past more retained tasks than one transaction can examine, and leaves no bookkeeping
/// behind.
pub async fn kept_tasks_do_not_hold_up_the_rest(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let names: Vec<String> = (0..130).map(|number| format!("needed {number}")).collect();
    let needed = create_completed(&ada, &names).await;
    scene.advance(1).await;
    create_completed(&ada, &["unneeded".to_owned()]).await;

    // Each kept task costs one read for itself, and one for each dependent.
    for _ in 0..limits::PRUNE_READS / needed.len() {
        create_after(&ada, "join", &needed).await;
    }

    let first = system.run(PRUNE_ALL).await.expect("accepted");
    assert_eq!((first.tasks, first.more), (0, true));

    // Another process can pick up where that one left off.
    assert_eq!(prune(&scene.system().await, PRUNE_ALL).await.tasks, 1);

    assert!(!list_titles(&scene).await.contains(&"unneeded".to_owned()));
    let saved = scene.store().engine().scan(&Range::under(&["idle"]), 100).await;
    let saved = saved.expect("readable");
    assert!(saved.iter().all(|entry| !entry.key().starts_with("history/")));
}

/// Checks that the newest tasks stay, however many older ones have to be kept.
pub async fn kept_tasks_do_not_push_out_younger_ones(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let mut keys = Vec::new();
    for title in ["needed 1", "needed 2", "old", "young"] {
        keys.extend(create_completed(&ada, &[title.to_owned()]).await);
        scene.advance(1).await;
    }
    create_after(&ada, "join", &keys[..2]).await;

    let body = PruneHistory {
        keep: 1,
        ..PruneHistory::default()
    };
    assert_eq!(prune(&system, body).await.tasks, 1);
    assert_eq!(list_titles(&scene).await, ["join", "needed 1", "needed 2", "young"]);
}

/// Checks that deleting a task also lets go of the older ones that were only kept for it.
pub async fn a_chain_of_cancelled_tasks_is_deleted_in_one_prune(scene: Scene) {
    let ada = scene.agent("ada").await;
    let system = scene.system().await;
    let mut previous = Vec::new();
    for _ in 0..5 {
        let key = create_after(&ada, "link", &previous).await;
        ada.cancel(&key, None).await.expect("not completed");
        scene.advance(1).await;
        previous = vec![key];
    }

    assert_eq!(prune(&system, PRUNE_ALL).await.tasks, 5);
}
