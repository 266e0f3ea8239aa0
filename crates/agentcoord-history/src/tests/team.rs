//! A workspace with a manual clock, and shorthands for what its agents do.

use std::ops::Deref;

use agentcoord::core::agent::{Register, SessionKind, UpdateAgent};
use agentcoord::core::history::RecordOutcome;
use agentcoord::core::ids::Token;
use agentcoord::core::limits;
use agentcoord::core::time::{Clock, WallMs};
use agentcoord::monitoring::activity::Activity;
use agentcoord::monitoring::outcome::{Landing, LandingResult, Outcome, Record, Refusal};
use agentcoord_testkit::actor::{Scene, TestClient, registration, strings};
use agentcoord_testkit::harness::{Harness, MemoryHarness};

use crate::History;
use crate::report::{Report, WaitCause};

pub(super) const MINUTE: u64 = 60_000;

pub(super) struct Team {
    scene: Scene,
    pub(super) start: WallMs,
}

impl Deref for Team {
    type Target = Scene;

    fn deref(&self) -> &Scene {
        &self.scene
    }
}

impl Team {
    pub(super) async fn new() -> Self {
        let scene = Scene::new(MemoryHarness::start("").await);
        let start = scene.clock().read().wall;
        Self { scene, start }
    }

    pub(super) fn now(&self) -> WallMs {
        self.clock().read().wall
    }

    pub(super) async fn minutes(&self, minutes: u64) {
        self.advance(minutes * MINUTE).await;
    }

    /// Registers an agent that works from a shell, as coding agents do.
    pub(super) async fn join(&self, name: &str) -> TestClient {
        self.agent_as(shell(name)).await
    }

    pub(super) async fn history_since(&self, since: WallMs) -> History {
        History::read(self.store(), since).await.expect("readable")
    }

    pub(super) async fn report_since(&self, since: WallMs) -> Report {
        Report::new(&self.history_since(since).await.timeline())
    }

    pub(super) async fn report(&self) -> Report {
        self.report_since(self.start).await
    }

    /// Logs events that mean nothing to a timeline.
    pub(super) async fn log_noise(&self, events: usize) {
        let system = self.system().await;
        for _ in 0..events {
            send(&system, r#"{"outcome":"from a later version"}"#.to_owned()).await;
        }
    }
}

pub(super) fn shell(name: &str) -> Register {
    Register {
        kind: SessionKind::Shell,
        ttl: limits::SHELL_SESSION_TTL,
        ..registration(name)
    }
}

pub(super) async fn set_activity(agent: &TestClient, activity: Activity<'_>) {
    let update = UpdateAgent {
        status: Some(activity.to_status()),
        ..UpdateAgent::default()
    };
    agent.run(update).await.expect("accepted");
}

pub(super) async fn record(agent: &TestClient, outcome: Outcome) {
    let who = format!("agent:{}", agent.name());
    send(agent, serde_json::to_string(&Record { who, outcome }).expect("encodes")).await;
}

async fn send(player: &TestClient, text: String) {
    let request = RecordOutcome {
        subject: player.name().to_owned(),
        text,
        fold: false,
    };
    player.run(request).await.expect("accepted");
}

pub(super) fn refusal(path: &str, holder: &str, lock: Token) -> Outcome {
    Outcome::Refused(Refusal {
        paths: strings(&[path]),
        holder: holder.to_owned(),
        lock: Some(lock),
        command: None,
    })
}

pub(super) fn landing(branch: &str, task: Option<&str>) -> Landing {
    Landing {
        branch: branch.to_owned(),
        target: "main".to_owned(),
        task: task.map(str::to_owned),
    }
}

pub(super) fn landing_result(landing: Landing, result: LandingResult, millis: u64) -> Outcome {
    Outcome::LandingFinished {
        landing,
        result,
        millis,
        evidence: agentcoord::monitoring::outcome::Evidence::default(),
    }
}

pub(super) fn landed() -> LandingResult {
    LandingResult::Landed {
        commit: "c0ffee".to_owned(),
    }
}

/// Checks an agent's working and waiting time, in minutes.
#[track_caller]
pub(super) fn assert_time(report: &Report, name: &str, working: u64, waits: &[(WaitCause, u64)]) {
    let time = report.agents.iter().find(|time| time.who == format!("agent:{name}"));
    let actual = time.map(|time| (time.working, time.waits.clone())).unwrap_or_default();

    let waits = waits.iter().map(|&(cause, minutes)| (cause, minutes * MINUTE));
    assert_eq!(actual, (working * MINUTE, waits.collect()), "{name}");
}
