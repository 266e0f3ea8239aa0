//! Model-checks several hosts that share one Redis, where a replica that's missing the latest changes may be promoted.
//! A proxy can hide the promotion, in which case a host only notices if it has seen one of the lost changes.
//!
//! The model uses the real [`agentcoord_core::mode`] to decide whether a host joins an epoch or starts one, and the
//! real [`Token::next`]. It makes two assumptions: a new primary isn't replaced within the second in which its epoch
//! starts, and the hosts' clocks agree to the second.

use agentcoord_core::ids::{Epoch, Token};
use agentcoord_core::mode::{Found, FoundMeta, epoch_at};
use stateright::{Checker, HasDiscoveries, Model, Property};

/// A safeguard that can be removed, to check that a property fails without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guard {
    /// The meta record names the run in which the epoch began.
    Run,
    /// A request includes the last change that its host has seen.
    LastChange,
    /// An epoch's number is derived from the second in which it starts.
    Second,
    /// Raising the epoch is a compare-and-swap on the epoch and the run that were probed.
    CompareAndSwap,
}

#[derive(Clone, Debug)]
struct HostsModel {
    /// The maximum number of promotions.
    promotions: u8,
    /// Whether a proxy hides promotions.
    is_hidden: bool,
    disabled_guard: Option<Guard>,
}

/// The data on a primary or a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Data {
    epoch: u64,
    run: u8,
    token: u64,
    changes: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Host {
    /// The epoch and run in its mode row.
    row: Option<(u64, u8)>,
    /// Whether it has a connection that was admitted.
    is_connected: bool,
    /// The result of its last probe: the data and the server's run.
    probed: Option<(Data, u8)>,
    /// The epoch and the number of the last change that it has seen.
    last_seen: (u64, u8),
    has_lost: bool,
    /// Its last token.
    token: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    second: u64,
    /// The second of the last promotion or new epoch.
    last_transition: u64,
    promotions: u8,
    run: u8,
    data: Data,
    replica: Data,
    hosts: [Host; 2],
    /// The highest token issued so far.
    highest_token: u64,
    /// Whether a token was ever issued that wasn't higher than all earlier ones.
    token_regressed: bool,
    /// The same, but only comparing the tokens of a single host.
    token_regressed_on_a_host: bool,
    /// How many epochs have begun in this run.
    epochs_started: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// One second passes.
    Tick,
    Replicate,
    /// The replica takes over.
    Promote,
    Probe(usize),
    /// A host joins the epoch that it probed, or starts a new one.
    Enter(usize),
    Lock(usize),
}

impl HostsModel {
    fn has_guard(&self, guard: Guard) -> bool {
        self.disabled_guard != Some(guard)
    }

    fn enter(&self, world: &mut World, index: usize) -> Option<()> {
        let (probed, run) = world.hosts[index].probed.take()?;
        let row = world.hosts[index].row;
        // Without the guard, the server's current run stands in for the recorded one.
        let recorded_run = |recorded: u8| if self.has_guard(Guard::Run) { recorded } else { run };

        let meta = FoundMeta {
            epoch: Epoch(probed.epoch),
            instance: String::new(),
            owner: None,
            closed: false,
            run: recorded_run(probed.run).to_string(),
            generation: 1,
        };
        let found = Found {
            run_id: run.to_string(),
            meta: Some(meta),
        };
        let known = row.map(|(epoch, run)| (Epoch(epoch), recorded_run(run).to_string()));
        let known = known.as_ref().map(|(epoch, run)| (*epoch, run.as_str()));
        let is_current = found.is_current(known, world.hosts[index].has_lost);

        let is_unchanged = world.data.epoch == probed.epoch && world.run == run;
        if !is_current && (is_unchanged || !self.has_guard(Guard::CompareAndSwap)) {
            let second = if self.has_guard(Guard::Second) { world.second } else { 0 };
            let above = known.map(|(epoch, _)| epoch).max(Some(Epoch(probed.epoch)));
            world.data.epoch = epoch_at(second, above).0;
            world.data.run = run;
            world.epochs_started += 1;
            world.last_transition = world.second;
        }

        // A host that joins an epoch doesn't probe again. One that tried to start an epoch gets the current one back.
        let entered = if is_current { &probed } else { &world.data };
        let epoch = entered.epoch;
        let run = recorded_run(entered.run);

        let host = &mut world.hosts[index];
        if host.row.is_some_and(|(own_epoch, _)| own_epoch > epoch) {
            return Some(());
        }
        host.row = Some((epoch, run));
        host.is_connected = run == world.run;
        host.has_lost = false;
        Some(())
    }

    fn lock(&self, world: &mut World, index: usize) -> Option<()> {
        let data = &mut world.data;
        let host = &mut world.hosts[index];
        let (epoch, _) = host.row.filter(|_| host.is_connected)?;

        host.has_lost =
            self.has_guard(Guard::LastChange) && host.last_seen.0 == epoch && host.last_seen.1 > data.changes;
        if epoch != data.epoch || host.has_lost {
            host.is_connected = false;
            return Some(());
        }

        data.token = Token(data.token).next(Epoch(epoch))?.0;
        data.changes += 1;
        host.last_seen = (epoch, data.changes);

        world.token_regressed |= data.token <= world.highest_token;
        world.token_regressed_on_a_host |= data.token <= host.token;
        host.token = data.token;
        world.highest_token = world.highest_token.max(data.token);
        Some(())
    }
}

impl Model for HostsModel {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let data = Data {
            epoch: 1,
            ..Data::default()
        };
        vec![World {
            second: 1,
            last_transition: 1,
            data: data.clone(),
            replica: data,
            ..World::default()
        }]
    }

    fn actions(&self, _: &World, actions: &mut Vec<Action>) {
        actions.extend([Action::Tick, Action::Replicate, Action::Promote]);
        actions.extend((0..2).flat_map(|host| [Action::Probe(host), Action::Enter(host), Action::Lock(host)]));
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        match action {
            Action::Tick => world.second += 1,
            Action::Replicate => world.replica = world.data.clone(),
            Action::Promote => {
                if world.promotions == self.promotions || world.last_transition == world.second {
                    return None;
                }

                world.promotions += 1;
                world.last_transition = world.second;
                world.data = world.replica.clone();
                if !self.is_hidden {
                    world.run += 1;
                    world.epochs_started = 0;
                    for host in &mut world.hosts {
                        host.is_connected = false;
                    }
                }
            }
            Action::Probe(index) => world.hosts[index].probed = Some((world.data.clone(), world.run)),
            Action::Enter(index) => self.enter(&mut world, index)?,
            Action::Lock(index) => self.lock(&mut world, index)?,
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(TOKENS_RISE_PER_HOST, |_, world: &World| {
                !world.token_regressed_on_a_host
            }),
            Property::sometimes("both hosts lock after a promotion", |_, world: &World| {
                world.promotions > 0 && world.hosts.iter().all(|host| host.token >= Token::first(Epoch(2)).0)
            }),
        ];
        if !self.is_hidden {
            properties.push(Property::always(TOKENS_RISE, |_, world: &World| !world.token_regressed));
            properties.push(Property::always(ONE_EPOCH_PER_RUN, |_, world: &World| {
                world.epochs_started <= 1
            }));
        }
        properties
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.second <= 3 && world.data.changes <= 2
    }
}

const TOKENS_RISE: &str = "tokens rise";
const TOKENS_RISE_PER_HOST: &str = "the tokens of a host rise";
const ONE_EPOCH_PER_RUN: &str = "one epoch begins in a run";

const VISIBLE: HostsModel = HostsModel {
    promotions: 2,
    is_hidden: false,
    disabled_guard: None,
};
const HIDDEN: HostsModel = HostsModel {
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
    for (guard, hosts, property) in [
        (Guard::Run, VISIBLE, TOKENS_RISE),
        (Guard::Second, VISIBLE, TOKENS_RISE),
        (Guard::CompareAndSwap, VISIBLE, ONE_EPOCH_PER_RUN),
        (Guard::LastChange, HIDDEN, TOKENS_RISE_PER_HOST),
    ] {
        let model = HostsModel {
            disabled_guard: Some(guard),
            ..hosts
        };
        let finish = HasDiscoveries::AnyOf([property].into());
        let checker = model.checker().finish_when(finish).spawn_bfs().join();

        assert!(
            checker.discovery(property).is_some(),
            "without {guard:?} this still holds: {property}"
        );
    }
}
