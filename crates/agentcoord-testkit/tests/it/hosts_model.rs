//! The model of several hosts that share one Redis, in every order of steps: replicas are promoted without the last
//! changes. A proxy can hide a promotion; a host then notices it only if it has seen one of the lost changes.
//!
//! Whether a host enters an epoch or begins one is decided by the functions of [`agentcoord_core::mode`], and tokens are
//! those of [`Token::next`], as in the program. The model relies on two facts: a new primary is not replaced within the
//! second in which its epoch begins, and the clocks of the hosts agree to the second.

use agentcoord_core::ids::{Epoch, Token};
use agentcoord_core::mode::{Found, FoundMeta, epoch_at};
use stateright::{Checker, HasDiscoveries, Model, Property};

/// A safeguard that can be removed, to check that a property fails without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guard {
    /// The meta record names the run in which the epoch began.
    Run,
    /// A request names the last change that its host has seen.
    LastChange,
    /// An epoch is named after the second in which it begins.
    Second,
    /// An epoch is raised only from the one that was looked at, in the same run.
    Comparison,
}

#[derive(Clone, Debug)]
struct Hosts {
    /// How often a replica is promoted.
    promotions: u8,
    /// Whether a proxy hides that.
    is_hidden: bool,
    without: Option<Guard>,
}

/// What Redis stores, and what a replica has of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Data {
    epoch: u64,
    run: u8,
    token: u64,
    changes: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Host {
    /// The epoch and the run of its row.
    row: Option<(u64, u8)>,
    /// Whether it has a connection that was admitted.
    is_connected: bool,
    /// What it has found, and the run that the server has named.
    looked: Option<(Data, u8)>,
    /// The epoch and the number of the last change that it has seen.
    seen: (u64, u8),
    has_lost: bool,
    /// Its last token.
    token: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    second: u64,
    /// The second of the last promotion or new epoch.
    moved: u64,
    promotions: u8,
    run: u8,
    data: Data,
    replica: Data,
    hosts: [Host; 2],
    /// The highest token of all.
    highest: u64,
    /// Whether a token was not higher than all before, and whether one was not higher than those of the same host.
    has_gone_back: bool,
    has_gone_back_on_a_host: bool,
    /// How many epochs have begun in this run.
    begun: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Second,
    Replicate,
    /// The replica takes over.
    Promote,
    Look(usize),
    /// A host enters the epoch that it has found, or begins a new one.
    Enter(usize),
    Lock(usize),
}

impl Hosts {
    fn has(&self, guard: Guard) -> bool {
        self.without != Some(guard)
    }

    fn enter(&self, world: &mut World, at: usize) -> Option<()> {
        let (found, run) = world.hosts[at].looked.take()?;
        let row = world.hosts[at].row.map(|(epoch, run)| (Epoch(epoch), run.to_string()));
        let meta = FoundMeta {
            epoch: Epoch(found.epoch),
            instance: String::new(),
            owner: None,
            closed: false,
            run: if self.has(Guard::Run) { found.run } else { run }.to_string(),
            generation: 1,
        };
        let look = Found {
            run_id: run.to_string(),
            meta: Some(meta),
        };
        let known = row.as_ref().map(|(epoch, of)| {
            (
                *epoch,
                if self.has(Guard::Run) {
                    of.as_str()
                } else {
                    &look.run_id
                },
            )
        });
        let is_same = world.data.epoch == found.epoch && world.run == run || !self.has(Guard::Comparison);
        let is_current = look.is_current(known, world.hosts[at].has_lost);
        if !is_current && is_same {
            let second = if self.has(Guard::Second) { world.second } else { 0 };
            let above = row.map(|(epoch, _)| epoch).max(Some(Epoch(found.epoch)));
            (world.data.epoch, world.data.run) = (epoch_at(second, above).0, run);
            (world.begun, world.moved) = (world.begun + 1, world.second);
        }
        // A host that enters an epoch does not ask again. One that has tried to begin an epoch gets the one in force.
        let entered = if is_current { &found } else { &world.data };
        let (epoch, run) = (entered.epoch, if self.has(Guard::Run) { entered.run } else { run });
        let host = &mut world.hosts[at];
        if host.row.is_some_and(|row| row.0 > epoch) {
            return Some(());
        }
        host.row = Some((epoch, run));
        host.is_connected = run == world.run;
        host.has_lost = false;
        Some(())
    }

    fn lock(&self, world: &mut World, at: usize) -> Option<()> {
        let (data, host) = (&mut world.data, &mut world.hosts[at]);
        let (epoch, _) = host.row.filter(|_| host.is_connected)?;
        host.has_lost = self.has(Guard::LastChange) && host.seen.0 == epoch && host.seen.1 > data.changes;
        if epoch != data.epoch || host.has_lost {
            host.is_connected = false;
            return Some(());
        }
        data.token = Token(data.token).next(Epoch(epoch))?.0;
        data.changes += 1;
        host.seen = (epoch, data.changes);
        world.has_gone_back |= data.token <= world.highest;
        world.has_gone_back_on_a_host |= data.token <= host.token;
        host.token = data.token;
        world.highest = world.highest.max(data.token);
        Some(())
    }
}

impl Model for Hosts {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let data = Data {
            epoch: 1,
            ..Data::default()
        };
        vec![World {
            second: 1,
            moved: 1,
            data: data.clone(),
            replica: data,
            ..World::default()
        }]
    }

    fn actions(&self, _: &World, actions: &mut Vec<Action>) {
        actions.extend([Action::Second, Action::Replicate, Action::Promote]);
        actions.extend((0..2).flat_map(|host| [Action::Look(host), Action::Enter(host), Action::Lock(host)]));
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        match action {
            Action::Second => world.second += 1,
            Action::Replicate => world.replica = world.data.clone(),
            Action::Promote => {
                if world.promotions == self.promotions || world.moved == world.second {
                    return None;
                }
                (world.promotions, world.moved) = (world.promotions + 1, world.second);
                world.data = world.replica.clone();
                if !self.is_hidden {
                    (world.run, world.begun) = (world.run + 1, 0);
                    world.hosts.iter_mut().for_each(|host| host.is_connected = false);
                }
            }
            Action::Look(at) => world.hosts[at].looked = Some((world.data.clone(), world.run)),
            Action::Enter(at) => self.enter(&mut world, at)?,
            Action::Lock(at) => self.lock(&mut world, at)?,
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(RISING_ON_A_HOST, |_, world: &World| !world.has_gone_back_on_a_host),
            Property::sometimes("both hosts lock after a promotion", |_, world: &World| {
                world.promotions > 0 && world.hosts.iter().all(|host| host.token >= Token::first(Epoch(2)).0)
            }),
        ];
        if !self.is_hidden {
            properties.push(Property::always(RISING, |_, world: &World| !world.has_gone_back));
            properties.push(Property::always(ONE_EPOCH, |_, world: &World| world.begun <= 1));
        }
        properties
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.second <= 3 && world.data.changes <= 2
    }
}

const RISING: &str = "tokens rise";
const RISING_ON_A_HOST: &str = "the tokens of a host rise";
const ONE_EPOCH: &str = "one epoch begins in a run";

const VISIBLE: Hosts = Hosts {
    promotions: 2,
    is_hidden: false,
    without: None,
};
const HIDDEN: Hosts = Hosts {
    is_hidden: true,
    ..VISIBLE
};

#[test]
fn tokens_rise_and_one_epoch_begins_for_all_hosts() {
    VISIBLE.checker().spawn_bfs().join().assert_properties();
}

#[test]
fn tokens_of_a_host_rise_even_when_a_promotion_is_hidden() {
    HIDDEN.checker().spawn_bfs().join().assert_properties();
}

#[test]
fn each_guard_is_needed() {
    for (guard, hosts, broken) in [
        (Guard::Run, VISIBLE, RISING),
        (Guard::Second, VISIBLE, RISING),
        (Guard::Comparison, VISIBLE, ONE_EPOCH),
        (Guard::LastChange, HIDDEN, RISING_ON_A_HOST),
    ] {
        let found = HasDiscoveries::AnyOf([broken].into());
        let checker = Hosts {
            without: Some(guard),
            ..hosts
        }
        .checker()
        .finish_when(found)
        .spawn_bfs()
        .join();
        assert!(
            checker.discovery(broken).is_some(),
            "without {guard:?} this still holds: {broken}"
        );
    }
}
