//! Processes killed by `kill -9` at every failpoint.

use std::fmt::Debug;

use agentcoord::core::agent::Tick;
use agentcoord::core::engine::EngineKind;
use agentcoord::core::failpoint;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, NewTask};
use futures_util::StreamExt;

use super::process::{End, Fall, READY};
use super::scene::Scene;

/// How many cases run at the same time.
const AT_ONCE: usize = 2;

/// A place, how often it is reached until the process is killed there, and the place after which the count begins.
#[derive(Clone, Copy, Debug)]
pub(super) struct Case {
    pub(super) place: &'static str,
    pub(super) nth: u32,
    pub(super) after: &'static str,
    /// Whether the killed process is the leader.
    pub(super) is_leader: bool,
}

const fn at(place: &'static str, nth: u32, after: &'static str, is_leader: bool) -> Case {
    Case {
        place,
        nth,
        after,
        is_leader,
    }
}

impl Case {
    pub(super) fn end(&self) -> End {
        let (place, after) = (self.place.to_owned(), self.after.to_owned());
        End {
            place,
            nth: self.nth,
            after,
            fall: Fall::Killed,
            kills_redis: false,
        }
    }
}

const REQUESTS: [Case; 9] = [
    at("request/intended", 1, "", false),
    at("request/intended", 3, READY, false),
    at("request/intended", 7, READY, true),
    at("request/answered", 1, READY, true),
    at("request/answered", 4, READY, false),
    at("request/noted", 1, READY, false),
    at("request/noted", 5, READY, true),
    at("request/confirmed", 1, READY, true),
    at("request/confirmed", 6, READY, false),
];

const REPLICA: [Case; 4] = [
    at("replica/read", 1, READY, true),
    at("replica/read", 3, READY, true),
    at("replica/applied", 1, READY, true),
    at("replica/applied", 3, READY, true),
];

const FAILOVER: [Case; 6] = [
    at("failover/preparing", 1, READY, true),
    at("failover/preparing", 2, READY, true),
    at("failover/read", 1, READY, true),
    at("failover/read", 2, READY, true),
    at("failover/installed", 1, READY, true),
    at("failover/installed", 2, READY, true),
];

const FAILBACK: [Case; 12] = [
    at("failback/copied", 1, READY, true),
    at("failback/leaving", 1, READY, true),
    at("failback/closed", 1, READY, true),
    at("failback/written", 1, READY, true),
    at("failback/opened", 1, READY, true),
    at("failback/arrived", 1, READY, true),
    at("failback/copied", 2, READY, true),
    at("failback/leaving", 2, READY, true),
    at("failback/closed", 2, READY, true),
    at("failback/written", 2, READY, true),
    at("failback/opened", 2, READY, true),
    at("failback/arrived", 2, READY, true),
];

/// Changes of the mode row while Redis goes and comes: the failover; then the withdrawn report, or the start of the
/// failback; the start of the failback; and its end.
const MODE_ROW: [Case; 4] = [
    at("mode/row", 1, READY, true),
    at("mode/row", 1, "failover/installed", true),
    at("mode/row", 1, "failback/copied", true),
    at("mode/row", 1, "failback/opened", true),
];

/// Runs several cases at the same time, because most of each is waiting. A failure names its case.
pub(super) async fn each<C: Debug + Clone, F: Future<Output = ()> + Send + 'static>(
    cases: impl IntoIterator<Item = C>,
    play: impl Fn(C) -> F,
) {
    let played = cases.into_iter().map(|case| {
        let played = tokio::spawn(play(case.clone()));
        async move { played.await.unwrap_or_else(|failure| panic!("{case:?}: {failure}")) }
    });
    futures_util::stream::iter(played)
        .for_each_concurrent(AT_ONCE, |played| played)
        .await;
}

/// Kills in the first decision of a workspace: when the namespace exists in Redis, and when the row exists too.
const FOUNDING: [Case; 2] = [at("mode/founded", 1, "", true), at("mode/row", 1, "", true)];

#[test]
fn every_place_has_its_case() {
    let cases = [&REQUESTS[..], &REPLICA, &FAILOVER, &FAILBACK, &MODE_ROW, &FOUNDING].concat();
    for place in failpoint::ALL {
        assert!(cases.iter().any(|case| case.place == place), "{place}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_is_killed_on_the_way_of_a_request_is_survived() {
    each(REQUESTS, at_work).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_killed_on_the_way_of_the_replica_is_survived() {
    each(REPLICA, at_work).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_is_killed_in_a_failover_is_survived() {
    each(FAILOVER, failing_over).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_killed_in_its_first_return_is_survived() {
    each(FAILBACK[..6].to_vec(), failing_back).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_killed_in_its_second_return_is_survived() {
    each(FAILBACK[6..].to_vec(), failing_back).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_is_killed_between_row_and_word_of_the_mode_is_survived() {
    each(MODE_ROW[..2].to_vec(), failing_over_and_back).await;
    each(MODE_ROW[2..].to_vec(), failing_back).await;
}

/// Checks a kill while Redis serves.
async fn at_work(case: Case) {
    let mut scene = Scene::new(false);
    scene.both_work(case.end(), case.is_leader, false).await;
    scene.falling().falls().await;
    scene.all_is_well(true).await;
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

/// Checks a kill during the n-th failover. The other process is stopped meanwhile, so that the killed one must take
/// over.
async fn failing_over(case: Case) {
    let mut scene = Scene::new(case.nth > 1);
    scene.both_work(case.end(), case.is_leader, false).await;
    for turn in 1..=case.nth {
        scene.falling().gets_on().await;
        scene.other().stop().await;
        scene.server.kill9();
        if turn < case.nth {
            scene.served_by("files").await;
            scene.other().go_on();
            scene.redis_comes();
            scene.served_by("redis").await;
        }
    }
    scene.falling().falls().await;
    scene.other().go_on();
    scene.all_is_well(true).await;
    assert_eq!(scene.condition().await.engine, "files");
    scene.redis_comes();
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

/// Checks a kill during a failover when Redis is back before any other process looks.
async fn failing_over_and_back(case: Case) {
    let mut scene = Scene::new(false);
    scene.both_work(case.end(), case.is_leader, false).await;
    scene.falling().gets_on().await;
    scene.other().stop().await;
    scene.server.kill9();
    if case.after == READY {
        scene.falling().falls().await;
        scene.redis_comes();
    } else {
        scene.served_by("files").await;
        scene.redis_comes();
        scene.falling().falls().await;
    }
    scene.other().go_on();
    scene.all_is_well(true).await;
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

/// Checks a kill during the n-th return.
async fn failing_back(case: Case) {
    let mut scene = Scene::new(case.nth > 1);
    scene.both_work(case.end(), case.is_leader, false).await;
    for turn in 1..=case.nth {
        scene.other().gets_on().await;
        scene.redis_goes().await;
        scene.other().gets_on().await;
        scene.redis_comes();
        if turn < case.nth {
            scene.served_by("redis").await;
        }
    }
    scene.falling().falls().await;
    scene.all_is_well(true).await;
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

/// Kills during the first copy of a state to Redis.
const FIRST_FAILBACK: [Case; 3] = [
    at("failback/closed", 1, READY, true),
    at("failback/written", 1, READY, true),
    at("failback/opened", 1, READY, true),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_killed_in_the_return_of_a_workspace_begun_on_files_is_survived() {
    each(FIRST_FAILBACK, failing_back_what_began_on_files).await;
}

async fn failing_back_what_began_on_files(case: Case) {
    let mut scene = Scene::new(true);
    scene.server.kill9();
    scene.both_work(case.end(), case.is_leader, false).await;
    scene.other().gets_on().await;
    scene.redis_comes();
    scene.falling().falls().await;
    scene.all_is_well(true).await;
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_is_killed_in_the_first_decision_is_survived() {
    each(FOUNDING, founding).await;
}

async fn founding(case: Case) {
    let mut scene = Scene::new(false);
    scene.start_falling(case.end(), false);
    scene.falling().falls().await;
    scene.is_protected_at_once().await;
    scene.start_other();
    scene.go();
    scene.all_is_well(true).await;
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

/// Checks a kill while a namespace is founded anew, because Redis has lost it before the files had a copy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_is_killed_while_it_founds_a_lost_namespace_anew_is_survived() {
    let mut scene = Scene::new(false);
    let tasks = vec![NewTask::titled("lost")];
    scene
        .watch
        .run(&Actor::Human("eve".into()), CreateTasks { tasks })
        .await
        .unwrap();
    scene.loses_its_files();
    scene.watch.run(&Actor::System, Tick { most: 1 }).await.unwrap();
    assert!(!scene.condition().await.protected, "no process has copied the data");
    scene.server.command(&["FLUSHALL"]);
    scene.start_falling(FOUNDING[0].end(), false);
    scene.falling().falls().await;
    scene.is_protected_at_once().await;
    scene.start_other();
    scene.go();
    scene.all_is_well(true).await;
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

/// Kills while the state of Redis is copied to empty files: at the row of the first decision, after the copy, after the
/// remaining events, and at the row that says that the files have everything.
const FILLING: [Case; 4] = [
    at("mode/row", 1, "", true),
    at("replica/applied", 1, "", true),
    at("replica/applied", 2, "", true),
    at("mode/row", 2, "", true),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_killed_while_it_fills_files_that_were_lost_is_survived() {
    each(FILLING, filling_files).await;
}

async fn filling_files(case: Case) {
    let mut scene = Scene::that_has_lost_its_files().await;
    scene.start_falling(case.end(), false);
    scene.falling().falls().await;
    scene.start_other();
    scene.all_is_well(true).await;
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_process_that_is_killed_in_a_move_by_hand_is_survived() {
    each(
        ["mode/row", "failover/preparing", "failover/read", "failover/installed"],
        moving_by_hand,
    )
    .await;
}

/// Checks a kill during a failover by hand while Redis is healthy. The other processes are not notified, and the
/// leader completes the failover.
async fn moving_by_hand(place: &'static str) {
    let mut scene = Scene::new(false);
    scene.start_other();
    scene.go();
    // It has opened all its connections and sent its first heartbeat.
    scene.other().has_done(60).await;
    scene.start_falling(at(place, 1, READY, false).end(), true);
    scene.falling().falls().await;
    scene.served_by("files").await;
    scene.all_is_well(true).await;
    scene.watch.switch(EngineKind::Redis, "human:eve").await.unwrap();
    scene.all_is_well(true).await;
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}

/// Checks a kill at the end of a failback that failed because Redis died during it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_killed_while_it_gives_up_a_failback_is_survived() {
    let mut scene = Scene::new(false);
    let end = End {
        kills_redis: true,
        ..at("mode/row", 1, "failback/closed", true).end()
    };
    scene.both_work(end, true, false).await;
    scene.redis_goes().await;
    scene.redis_comes();
    scene.falling().falls().await;
    scene.all_is_well(true).await;
    scene.redis_comes();
    scene.an_outage_later(true).await;
    scene.ends(true).await;
}
