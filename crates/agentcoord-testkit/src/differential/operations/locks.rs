//! Random operations on locks.

use agentcoord_core::ids::{RequestNo, Ticket};
use agentcoord_core::lock::{
    AcquireLock, ConfirmLock, LockMode, LockPath, ReleaseLock, RenewLock, RevokeLock, WaitLock, WithdrawLock,
};
use agentcoord_core::op::Actor;
use agentcoord_core::owner::Lane;

use super::{Asked, Generator, PATHS};
use crate::differential::known::{Asking, Claimed};

/// Checkouts that automatic locks protect.
const CHECKOUTS: [&str; 2] = ["c0000000000040008000000000000001", "c0000000000040008000000000000002"];

impl Generator {
    pub(super) fn locks(&mut self) -> Asked {
        match self.random.below(30) {
            29 => {
                let actor = if self.random.one_in(4) {
                    self.actor()
                } else {
                    self.human()
                };
                let path = LockPath::parse(&self.one(&PATHS)).expect("a valid lock path");
                self.ask(
                    actor,
                    RevokeLock {
                        path,
                        reason: "urgent".to_owned(),
                        audit: "{}".to_owned(),
                    },
                )
            }
            0..13 => {
                let (mut actor, mut body) = (self.actor(), AcquireLock::new(self.paths(1)));
                body.lane = self.lane();
                if self.random.one_in(4)
                    && let Some(Claimed { key, token, session }) = self.known.claims.pick(&mut self.random)
                {
                    actor = self.owner(session);
                    body.lane = Lane::of_claim(&key, token);
                }
                body.mode = if self.random.one_in(3) {
                    LockMode::Shared
                } else {
                    LockMode::Exclusive
                };
                body.intent = self.maybe(3, "refactoring".to_owned());
                let (ttl, wait) = (1 + self.random.number() % 5_000, self.random.number() % 8_000);
                body.ttl = self.maybe(3, ttl);
                body.wait = if self.random.one_in(4) {
                    Some(0)
                } else {
                    self.maybe(3, wait)
                };
                if self.random.one_in(5) {
                    return self.ask(actor, WaitLock::from(body));
                }
                if body.wait == Some(0) && self.random.one_in(2) {
                    body.checkout = Some(self.one(&CHECKOUTS).parse().expect("an id"));
                }
                self.ask(actor, body)
            }
            13..19 => match self.known.lock_requests.pick(&mut self.random) {
                Some(Asking {
                    ticket: Some(ticket),
                    session,
                    ..
                }) => {
                    let actor = self.owner(session);
                    self.ask(actor, ConfirmLock { ticket })
                }
                _ => {
                    let (actor, ticket) = (self.actor(), Ticket::of(&self.random.id(), RequestNo(1)));
                    self.ask(actor, ConfirmLock { ticket })
                }
            },
            19..21 => {
                let (number, session) = self.token();
                let actor = self.owner(session);
                let ttl = 1 + self.random.number() % 5_000;
                let ttl = self.maybe(2, ttl);
                self.ask(actor, RenewLock { number, ttl })
            }
            21..26 => {
                let (number, session) = self.token();
                let actor = if self.random.one_in(5) {
                    Actor::System
                } else {
                    self.owner(session)
                };
                let paths = if self.random.one_in(3) {
                    self.paths(0)
                } else {
                    Vec::new()
                };
                self.ask(actor, ReleaseLock { number, paths })
            }
            _ => {
                let asking = self.known.lock_requests.pick(&mut self.random);
                let (client, request, confirm) = self.withdrawn(asking);
                let (_, number) = self.number_of(&client);
                let actor = self.actor();
                self.ask_as(client, number, actor, WithdrawLock { request, confirm })
            }
        }
    }

    fn paths(&mut self, least: usize) -> Vec<LockPath> {
        let mut list = self.some(&PATHS, 3);
        while list.len() < least {
            list.push(self.one(&PATHS));
        }
        list.iter().map(|p| LockPath::parse(p).expect("a path")).collect()
    }
}
