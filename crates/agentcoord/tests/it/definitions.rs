//! Typed tasks: routing, timeouts and cleanups.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use agentcoord::Error;
use agentcoord::prelude::*;
use agentcoord::task::OutcomeKind;
use agentcoord::testing::TempWorkspace;
use agentcoord_testkit::wait;
use futures_util::poll;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::limiter::{limit_tokens, wait_for_oldest_caller};
use crate::support::test_env::TestEnv;
use crate::support::{advance_timers, show_task};

/// A handler's timeout, which only passes if a test advances the timers.
const TIMEOUT: Duration = Duration::from_secs(120);

on_both_backends!(
    a_newer_push_replaces_a_running_review_once_that_is_cleaned_up,
    a_timeout_is_a_failed_attempt_that_keeps_saved_steps,
    a_cleanup_has_its_own_attempts_and_timeout,
    a_default_group_limit_only_applies_in_a_group,
    time_in_a_limiter_does_not_count_towards_a_timeout,
    replayed_timeouts_do_not_count_towards_a_timeout,
);

#[derive(Serialize, Deserialize)]
struct Push {
    commit: String,
}

fn push(commit: &str) -> Push {
    Push { commit: commit.into() }
}

const REVIEW: Definition<Push, String> = Definition::new("review").max_attempts(2).with_cleanup();
const LINT: Definition<String, usize> = Definition::new("lint");

#[derive(Default)]
struct App {
    journal: Mutex<Vec<String>>,
    has_started: Notify,
}

/// Writes to the journal when a handler is dropped.
struct OnStop(Arc<App>);

impl Drop for OnStop {
    fn drop(&mut self) {
        self.0.journal.lock().push("stopped".into());
    }
}

async fn review(task: Arc<Task>, push: Push, app: Arc<App>) -> anyhow::Result<String> {
    let linted = task.subtasks("lint", [LINT.task(&push.commit)?]).await?;
    let problems = linted[0].result()?;

    if push.commit == "old" {
        let _on_stop = OnStop(Arc::clone(&app));
        app.has_started.notify_one();
        std::future::pending::<()>().await;
    }
    task.approval("post", "Post the review").await?;
    app.journal.lock().push(format!("reviewed {}", push.commit));
    Ok(format!("{problems} problems"))
}

async fn apologize(_: Arc<Task>, push: Push, ended: TaskOutcome, app: Arc<App>) -> anyhow::Result<()> {
    app.journal
        .lock()
        .push(format!("{} {}", ended.kind.word(), push.commit));
    Ok(())
}

fn routes(app: &Arc<App>) -> Routes<Arc<App>> {
    Routes::with_state(Arc::clone(app))
        .route(REVIEW, review)
        .cleanup(REVIEW, apologize)
        .route(LINT, async |_, commit: String, _| anyhow::Ok(commit.len()))
}

async fn a_newer_push_replaces_a_running_review_once_that_is_cleaned_up(env: &TestEnv) {
    let coord = env.session("reviewer").await.unwrap();
    let app = Arc::<App>::default();
    let deliver = |commit| coord.create_task(REVIEW.task(push(commit)).unwrap().key(commit).group("pr/7").replace());
    let old = deliver("old").await.unwrap();
    let worker = coord.worker([]).concurrency(3).until_empty().run_routes(routes(&app));

    let webhooks = async {
        app.has_started.notified().await;
        let before = coord.store().await.unwrap().state().await.unwrap().csn;
        deliver("newer").await.unwrap();
        assert_eq!(
            deliver("old").await.unwrap().key,
            old.key,
            "a redelivery cancels nothing"
        );

        let id = coord.find_task("newer").await.unwrap();
        let request = wait::until_ok_async("the request", async || {
            match show_task(&coord, &id).await.task.facts().wait() {
                Some(agentcoord::core::workflow::Wait {
                    cause: agentcoord::workflow::WaitCause::Approval(request),
                    ..
                }) => Ok(request),
                other => Err(format!("{other:?}")),
            }
        });
        let request = coord.approval(request.await).look().await.unwrap();
        coord
            .connection()
            .vote("ada", &request, agentcoord::approval::Ballot::approve())
            .await
            .unwrap();

        // The worker has woken the cleanup, which didn't have to wait for its ten seconds.
        let events = coord.store().await.unwrap().events(before, 1_000).await.unwrap();
        assert!(events.iter().any(|event| event.verb == "task/vacate"));
        coord.wait_task(&id).await.unwrap()
    };
    let (summary, outcome) = tokio::join!(worker, webhooks);

    assert_eq!(summary.unwrap().lost, 1);
    assert_eq!(REVIEW.result(&outcome).unwrap(), "5 problems");
    assert_eq!(*app.journal.lock(), ["stopped", "cancelled old", "reviewed newer"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_waits_for_a_timed_out_handler_that_blocks_its_thread() {
    const PARSE: Definition = Definition::new("parse")
        .timeout(Duration::from_millis(200))
        .max_attempts(100)
        .backoff(Duration::ZERO);
    static JOURNAL: Mutex<Vec<usize>> = Mutex::new(Vec::new());
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    let env = TestEnv::sqlite();
    let coord = env.session("parser").await.unwrap();
    coord.create_task(PARSE.task(()).unwrap()).await.unwrap();

    let routes = Routes::new().route(PARSE, async |_, ()| {
        // On a slow machine, an attempt can time out before its handler is called.
        let call = CALLS.fetch_add(1, Ordering::SeqCst);
        if call == 0 {
            // The worker only tries to drop a handler for a second.
            tokio::task::block_in_place(|| std::thread::sleep(Duration::from_secs(2)));
        }
        JOURNAL.lock().push(call);
        Ok::<_, Failure>(())
    });
    coord.worker([]).until_empty().run_routes(routes).await.unwrap();

    assert_eq!(JOURNAL.lock().first(), Some(&0));
}

/// Never returns, and makes it look as if this much time had passed.
async fn hang_for(duration: Duration) -> anyhow::Result<()> {
    advance_timers(duration);
    std::future::pending().await
}

async fn a_timeout_is_a_failed_attempt_that_keeps_saved_steps(env: &TestEnv) {
    const PARSE: Definition = Definition::new("parse")
        .timeout(TIMEOUT)
        .max_attempts(2)
        .backoff(Duration::ZERO);
    let coord = env.session("parser").await.unwrap();
    let created = coord.create_task(PARSE.task(()).unwrap()).await.unwrap();

    let routes = Routes::new().route(PARSE, async |task, ()| {
        let attempt = task.step("download", async || anyhow::Ok(task.attempt())).await?;
        assert_eq!(attempt, 1);
        task.step("parse", || hang_for(TIMEOUT)).await
    });
    let summary = coord.worker([]).until_empty().run_routes(routes).await.unwrap();

    let task = show_task(&coord, created.id()).await.task;
    assert_eq!((summary.retried, summary.failed), (1, 1));
    assert_eq!((task.status, task.crashes), (TaskStatus::Dead, 0));
    assert_eq!(task.error.as_deref(), Some("timed out after 120s, in step `parse`"));
}

async fn a_cleanup_has_its_own_attempts_and_timeout(env: &TestEnv) {
    const INDEX: Definition = Definition::new("index")
        .cleanup_attempts(1)
        .cleanup_timeout(Duration::from_millis(50));
    let coord = env.session("indexer").await.unwrap();
    coord.create_task(INDEX.task(()).unwrap()).await.unwrap();

    let routes = Routes::new()
        .route(INDEX, async |_, ()| Err(Failure::fatal("the database is down")))
        .cleanup(INDEX, |_, (), _| std::future::pending::<anyhow::Result<()>>());
    let summary = coord.worker([]).until_empty().run_routes(routes).await.unwrap();
    assert_eq!((summary.retried, summary.failed), (0, 2));
}

async fn a_default_group_limit_only_applies_in_a_group(env: &TestEnv) {
    const INDEX: Definition = Definition::new("index").group_limit(8);
    let coord = env.session("indexer").await.unwrap();
    let index = || INDEX.task(()).unwrap();

    for (task, expected) in [
        (index(), None),
        (index().group("acme"), Some(8)),
        (index().group("acme").group_limit(2), Some(2)),
        (index().group_limit(2).group("acme"), Some(2)),
    ] {
        let created = coord.create_task(task).await.unwrap();
        let task = show_task(&coord, created.id()).await.task;
        let member = task.membership.clone();
        assert_eq!(member.map(|member| member.limit), expected);
    }
}

async fn time_in_a_limiter_does_not_count_towards_a_timeout(env: &TestEnv) {
    const ASK: Definition = Definition::new("ask").timeout(TIMEOUT).max_attempts(1);
    let coord = env.session("asker").await.unwrap();
    coord.create_task(ASK.task(()).unwrap()).await.unwrap();
    let mut earlier_call = limit_tokens(&coord).take(10).await.unwrap();

    let routes = Routes::new().route(ASK, async |task, ()| {
        limit_tokens(task.client()).take(10).await.map(drop)
    });
    let holding_up = async {
        wait_for_oldest_caller(&coord).await;
        advance_timers(2 * TIMEOUT);
        earlier_call.used(0).await;
    };

    let (summary, ()) = tokio::join!(coord.worker([]).until_empty().run_routes(routes), holding_up);
    assert_eq!(summary.unwrap().completed, 1);
}

async fn replayed_timeouts_do_not_count_towards_a_timeout(env: &TestEnv) {
    const CHAT: Definition = Definition::new("chat").timeout(TIMEOUT).max_attempts(1);
    const STEP_TIMEOUT: Duration = Duration::from_secs(TIMEOUT.as_secs() * 2 / 5);
    let coord = env.session("chatter").await.unwrap();
    coord.create_task(CHAT.task(()).unwrap()).await.unwrap();
    let turns_begun = Arc::new(AtomicUsize::new(0));

    // The last run waits out all three timeouts again.
    let routes = Routes::new().route(CHAT, move |task, ()| {
        let turns_begun = Arc::clone(&turns_begun);
        async move {
            // This loads the history, so a single poll takes a replayed step to where it waits.
            task.step("greet", async || anyhow::Ok(())).await?;

            for turn in 0..3 {
                let is_replay = turns_begun.fetch_max(turn + 1, Ordering::SeqCst) > turn;
                let slow = task.step(format!("ask-{turn}"), || hang_for(STEP_TIMEOUT));
                let mut slow = Box::pin(tokio::time::timeout(STEP_TIMEOUT, slow));
                if is_replay {
                    assert!(poll!(&mut slow).is_pending());
                    advance_timers(STEP_TIMEOUT);
                }
                assert!(slow.await.is_err());
                task.sleep(format!("rest-{turn}"), Duration::from_millis(50)).await?;
            }
            anyhow::Ok(())
        }
    });
    let summary = coord.worker([]).until_empty().run_routes(routes).await.unwrap();
    assert_eq!(summary.completed, 1);
}

/// A result type with no more traits than it needs.
#[derive(Serialize, Deserialize)]
struct Total {
    words: usize,
}

#[tokio::test]
async fn results_keep_their_types_through_subtasks_and_merged_routes() -> anyhow::Result<()> {
    const COUNT: Definition<String, usize> = Definition::new("count");
    const SUM: Definition<Vec<String>, Total> = Definition::new("sum");

    let counting = Routes::with_state(Arc::new(' '));
    let counting = counting.route(COUNT, async |_, text, separator| {
        anyhow::Ok(text.split(*separator).count())
    });
    let summing = Routes::new().route(SUM, async |task, texts| {
        let parts = texts.iter().map(|text| COUNT.task(text));
        let parts = parts.collect::<Result<Vec<_>, _>>()?;
        let mut words = 0;
        for part in task.subtasks("parts", parts).await? {
            words += part.result()?;
        }
        anyhow::Ok(Total { words })
    });

    let coord = TempWorkspace::new()?.session("counter").await?;
    let texts = vec!["one fish".to_owned(), "two fish too".to_owned()];
    let sum = coord.create_task(SUM.task(&texts)?.priority(5)).await?;
    let counts = coord.create_tasks(vec![COUNT.task(&texts[0])?]).await?;
    let mixed = vec![SUM.task(&texts)?.untyped(), COUNT.task(&texts[1])?.untyped()];
    let mixed = coord.create_tasks(mixed).await?;
    coord
        .worker([])
        .until_empty()
        .run_routes(summing.merge(counting))
        .await?;

    // No type is named here, so these only compile if the outcomes know theirs.
    assert_eq!(coord.wait_task(&sum).await?.result()?.words, 5);
    assert_eq!(coord.wait_tasks(&counts).await?[0].result()?.pow(2), 4);

    assert_eq!(SUM.result(&coord.wait_task(&sum).await?)?.words, 5);
    assert_eq!(SUM.result(&coord.wait_task(sum.id()).await?)?.words, 5);
    assert_eq!(coord.wait_task(&mixed[1]).await?.result::<u8>()?, 3);
    Ok(())
}

#[tokio::test]
async fn merged_routes_may_not_share_a_definition() {
    let coord = TempWorkspace::new().unwrap().session("linter").await.unwrap();
    let lint = Routes::new().route(LINT, async |_, _| anyhow::Ok(0));

    let refused = coord.worker([]).run_routes(lint.clone().merge(lint)).await.unwrap_err();
    assert!(refused.to_string().contains("this one has two"), "{refused}");
}

#[tokio::test]
async fn the_test_helper_runs_subtasks_and_cleanups() {
    let app = Arc::<App>::default();
    let task = REVIEW.task(push("new")).unwrap();
    let mut test = TempWorkspace::new()
        .unwrap()
        .run_routes(task, routes(&app))
        .await
        .unwrap();

    test.reject("too harsh").await.unwrap();
    assert_eq!(*app.journal.lock(), ["failed new"]);
}

#[tokio::test]
async fn a_task_that_does_not_fit_its_definition_fails_without_a_retry() {
    let coord = TempWorkspace::new().unwrap().session("linter").await.unwrap();
    let tasks = [
        (
            NewTask::titled("Lint").tag("lint").payload(7).unwrap(),
            "doesn't fit `lint`",
        ),
        (NewTask::titled("Both").tag("lint").tag("review"), "exactly one of"),
        (NewTask::titled("By hand").tag("review.cleanup"), "no task's ending"),
    ];

    for (task, expected) in tasks {
        let created = coord.create_task(task).await.unwrap();
        coord
            .worker([])
            .limit(1)
            .run_routes(routes(&Arc::default()))
            .await
            .unwrap();

        let kind = coord.wait_task(&created).await.unwrap().kind;
        let is_fatal = matches!(
            kind,
            OutcomeKind::Failed {
                status: TaskStatus::Failed,
                ..
            }
        );
        assert!(is_fatal && kind.to_string().contains(expected), "{kind}");
    }
}

#[tokio::test]
async fn a_handler_never_runs_a_task_without_its_arguments() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Arguments {
        strict: bool,
    }

    let coord = TempWorkspace::new().unwrap().session("linter").await.unwrap();
    let new = NewTask::titled("Lint").tag("lint").backoff(Duration::ZERO);
    let new = new.payload("a1").unwrap().arguments(Arguments { strict: true });
    coord.create_task(new.unwrap()).await.unwrap();

    let worker = coord.worker([]).limit(1);
    worker.run_routes(routes(&Arc::default())).await.unwrap();

    let worker = coord.worker("lint").until_empty();
    let summary = worker.run(async |task| {
        assert_eq!(task.attempt(), 2);
        assert!(task.payload::<String>().is_err());
        let (commit, arguments): (String, Arguments) = task.payload_and_arguments()?;
        assert_eq!((commit.as_str(), arguments), ("a1", Arguments { strict: true }));
        Ok(())
    });
    assert_eq!(summary.await.unwrap().completed, 1);
}

#[tokio::test]
async fn incomplete_or_ambiguous_routes_are_refused() {
    let coord = TempWorkspace::new().unwrap().session("worker").await.unwrap();
    let app = Arc::<App>::default();
    let empty = || Routes::with_state(Arc::clone(&app));

    for (tags, routes, expected) in [
        (vec![], empty(), "at least one"),
        (vec![], empty().route(REVIEW, review), "cleanups too"),
        (vec![], routes(&app).route(REVIEW, review), "has two"),
        (vec!["lint"], routes(&app), "routes supply them"),
    ] {
        let error = coord.worker(tags).run_routes(routes).await.unwrap_err();
        assert!(
            matches!(&error, Error::Invalid { allowed, .. } if allowed.contains(expected)),
            "{error}"
        );
    }
}

#[tokio::test]
async fn a_worker_can_name_as_many_tags_as_the_limit_allows() {
    let env = TestEnv::redis();
    let coord = env.session("worker").await.unwrap();
    let tags = Vec::from_iter((0..agentcoord::core::limits::CLAIM_TAGS).map(|n| format!("{n}.cleanup")));

    let worker = coord.worker(tags.clone()).limit(1).run(async |_| Ok(()));
    let (summary, ()) = tokio::join!(worker, async {
        crate::support::wait_for_claimant(&coord).await;
        assert_eq!(
            coord.store().await.unwrap().workers().await.unwrap()[0].tags.len(),
            tags.len()
        );
        coord
            .create_task(NewTask::titled("Last").tag(&tags[tags.len() - 1]))
            .await
            .unwrap();
    });
    assert_eq!(summary.unwrap().completed, 1);
}
