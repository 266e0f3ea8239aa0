//! Agents work at random, and the report has to agree with a tally that's kept along the way.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::core::ids::{Ticket, Token};
use agentcoord::core::lock::Acquire;
use agentcoord::core::task::ClaimRef;
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::activity::Activity;
use agentcoord::monitoring::outcome::LandingResult;
use agentcoord_testkit::actor::{TestClient, expect_claimed, expect_granted, strings};
use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;

use super::team::{Team, landed, landing, landing_result, record, refusal, set_activity};
use crate::report::{CollisionKind, Report};

const FILES: [&str; 2] = ["a.rs", "b.rs"];

/// What an agent is doing right now.
struct Agent {
    player: TestClient,
    claim: Option<(ClaimRef, WallMs)>,
    lock: Option<(&'static str, Token)>,
    queued: Option<(&'static str, Ticket)>,
    refused_by: Option<Token>,
    activity: Option<Activity<'static>>,
}

/// The figures that the report should have.
#[derive(Debug, Default, PartialEq, Eq)]
struct Tally {
    finished: Vec<(String, Option<u64>)>,
    landed: usize,
    failures: usize,
    refusals: usize,
    attempts: u32,
    lock_waits: usize,
    working: BTreeMap<String, u64>,
    waiting: BTreeMap<String, u64>,
}

impl Tally {
    fn from_report(report: &Report) -> Self {
        let mut tally = Self {
            finished: report
                .finished
                .iter()
                .map(|task| (task.id.clone(), task.millis))
                .collect(),
            landed: report.landed.len(),
            failures: report.failures.len(),
            ..Self::default()
        };

        for collision in &report.collisions {
            match collision.kind {
                CollisionKind::Waited { .. } => tally.lock_waits += 1,
                CollisionKind::Refused { attempts, .. } => {
                    tally.refusals += 1;
                    tally.attempts += attempts;
                }
            }
        }
        for time in &report.agents {
            assert!(time.working + time.waiting() <= report.until - report.since);
            tally.add_time(&time.who, time.working, time.waiting());
        }
        tally
    }

    fn add_time(&mut self, who: &str, working: u64, waiting: u64) {
        for (totals, millis) in [(&mut self.working, working), (&mut self.waiting, waiting)] {
            if millis > 0 {
                *totals.entry(who.to_owned()).or_default() += millis;
            }
        }
    }
}

struct Simulation {
    team: Team,
    agents: Vec<Agent>,
    random: Random,
    tally: Tally,
    refusals: BTreeSet<(usize, Token)>,
}

impl Simulation {
    async fn new(seed: u64) -> Self {
        let team = Team::new().await;
        let mut agents = Vec::new();
        for name in ["ada", "ben", "cy", "di"] {
            agents.push(Agent {
                player: team.join(name).await,
                claim: None,
                lock: None,
                queued: None,
                refused_by: None,
                activity: None,
            });
        }

        Self {
            team,
            agents,
            random: Random::new(seed),
            tally: Tally::default(),
            refusals: BTreeSet::new(),
        }
    }

    async fn step(&mut self) {
        let index = self.random.below(self.agents.len());
        if self.agents[index].queued.is_none() {
            match self.random.below(6) {
                0 | 1 => self.work_on_task(index).await,
                2 | 3 => self.use_lock(index).await,
                4 => self.change_activity(index).await,
                _ => self.land(index).await,
            }
        }

        // Several things often happen within one millisecond.
        if !self.random.one_in(3) {
            let millis = self.random.below(2_000) as u64;
            self.pass(millis).await;
        }
    }

    async fn pass(&mut self, millis: u64) {
        self.team.advance(millis).await;

        for agent in &self.agents {
            let who = format!("agent:{}", agent.player.name());
            let is_asking = matches!(agent.activity, Some(Activity::Asking(_)));
            let has_work = agent.claim.is_some() || agent.lock.is_some() || agent.activity.is_some();

            if is_asking || agent.queued.is_some() || agent.refused_by.is_some() {
                self.tally.add_time(&who, 0, millis);
            } else if has_work && agent.activity != Some(Activity::Idle) {
                self.tally.add_time(&who, millis, 0);
            }
        }
    }

    async fn work_on_task(&mut self, index: usize) {
        let now = self.team.now();
        let agent = &mut self.agents[index];
        let player = &agent.player;
        agent.refused_by = None;

        let Some((claim, claimed_at)) = agent.claim.take() else {
            let id = player.create_titled("Work").await;
            agent.claim = Some((expect_claimed(player.claim_id(&id).await.expect("claimed")), now));
            return;
        };

        let choice = self.random.below(6);
        let ended = match choice {
            0 => player.fail(&claim, "broken", self.random.one_in(2)).await,
            1 => player.cancel(&claim.key, None).await,
            2 => player.release_task(&claim).await,
            _ => player.complete(&claim).await,
        };
        ended.expect("it holds the claim");

        match choice {
            0 | 1 => self.tally.failures += 1,
            2 => {}
            _ => self.tally.finished.push((claim.key, Some(now - claimed_at))),
        }
    }

    async fn use_lock(&mut self, index: usize) {
        if let Some((file, lock)) = self.agents[index].lock.take() {
            self.agents[index].player.release(lock).await.expect("released");
            return self.hand_over(file, lock).await;
        }

        let file = FILES[self.random.below(FILES.len())];
        let holder = self.agents.iter().find_map(|agent| {
            let (_, lock) = agent.lock.filter(|&(held, _)| held == file)?;
            Some((agent.player.name().to_owned(), lock))
        });
        let is_queue_empty = self.waiter_for(file).is_none();
        let agent = &mut self.agents[index];

        match holder {
            Some((holder, lock)) if !is_queue_empty || self.random.one_in(2) => {
                record(&agent.player, refusal(file, &holder, lock)).await;
                agent.refused_by = Some(lock);
                self.tally.attempts += 1;
                self.tally.refusals += usize::from(self.refusals.insert((index, lock)));
            }
            _ => {
                agent.refused_by = None;
                match agent.player.lock(&[file]).await {
                    Acquire::Queued { ticket, .. } => {
                        agent.queued = Some((file, ticket));
                        self.tally.lock_waits += 1;
                    }
                    other => agent.lock = Some((file, expect_granted(other).number)),
                }
            }
        }
    }

    fn waiter_for(&self, file: &str) -> Option<usize> {
        let is_waiting = |agent: &Agent| agent.queued.as_ref().is_some_and(|(wanted, _)| *wanted == file);
        self.agents.iter().position(is_waiting)
    }

    async fn hand_over(&mut self, file: &'static str, released: Token) {
        for agent in &mut self.agents {
            agent.refused_by.take_if(|lock| *lock == released);
        }

        if let Some(index) = self.waiter_for(file) {
            let agent = &mut self.agents[index];
            let (_, ticket) = agent.queued.take().expect("it's waiting");
            agent.lock = Some((file, expect_granted(agent.player.confirm_lock(&ticket).await).number));
        }
    }

    async fn change_activity(&mut self, index: usize) {
        let activities = [
            Activity::Working,
            Activity::Running("make"),
            Activity::Idle,
            Activity::Asking("rm"),
        ];
        let activity = activities[self.random.below(activities.len())];

        set_activity(&self.agents[index].player, activity).await;
        self.agents[index].activity = Some(activity);
    }

    async fn land(&mut self, index: usize) {
        let result = if self.random.one_in(3) {
            self.tally.failures += 1;
            LandingResult::Conflict { paths: strings(&FILES) }
        } else {
            self.tally.landed += 1;
            landed()
        };
        record(
            &self.agents[index].player,
            landing_result(landing("work", None), result, 0),
        )
        .await;
    }
}

#[tokio::test]
async fn report_agrees_with_an_independent_tally_however_the_log_is_read() {
    for seed in size::seeds(8, 60) {
        let mut simulation = Simulation::new(seed).await;
        let start = simulation.team.start;
        let middle = start + 50_000;
        let mut histories = [
            simulation.team.history_since(start).await,
            simulation.team.history_since(middle).await,
        ];

        for _ in 0..200 {
            simulation.step().await;
            if simulation.random.one_in(7) {
                for history in &mut histories {
                    history.catch_up(simulation.team.store()).await.expect("readable");
                }
            }
        }

        let team = &simulation.team;
        assert_eq!(
            Tally::from_report(&team.report().await),
            simulation.tally,
            "seed {seed}"
        );
        for history in &mut histories {
            history.catch_up(team.store()).await.expect("readable");
            let at_once = team.history_since(history.since()).await;
            assert_eq!(history.timeline(), at_once.timeline(), "seed {seed}");
        }
    }
}
