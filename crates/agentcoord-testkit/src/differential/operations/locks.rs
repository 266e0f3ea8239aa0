//! Random operations on locks.

use agentcoord_core::ids::{RequestNo, Ticket};
use agentcoord_core::lock::{
    AcquireLock, ConfirmLock, LockMode, LockPath, ReleaseLock, RenewLock, RevokeLock, WaitLock, WithdrawLock,
};
use agentcoord_core::op::Actor;
use agentcoord_core::owner::Lane;

use super::{Generator, PATHS, Request};
use crate::differential::known::{Claimed, PendingRequest};

/// Checkouts that automatic locks protect.
const CHECKOUTS: [&str; 2] = ["c0000000000040008000000000000001", "c0000000000040008000000000000002"];

impl Generator {
    pub(super) fn lock_request(&mut self) -> Request {
        match self.random.below(30) {
            29 => {
                let actor = self.mostly_human(4);
                let path = LockPath::parse(&self.pick_string(&PATHS)).expect("a valid lock path");
                let number = self.known.locks.pick(&mut self.random).map(|(number, _)| number);
                let body = RevokeLock {
                    path,
                    number: number.filter(|_| self.random.one_in(2)),
                    reason: "urgent".to_owned(),
                    audit: "{}".to_owned(),
                };
                self.encode(actor, body)
            }
            0..13 => {
                let mut actor = self.pick_actor();
                let mut body = AcquireLock::new(self.pick_paths(1));
                body.lane = self.pick_lane();
                if self.random.one_in(4)
                    && let Some(Claimed { key, token, session }) = self.known.claims.pick(&mut self.random)
                {
                    actor = self.pick_owner(session);
                    body.lane = Lane::of_claim(&key, token);
                }

                body.mode = if self.random.one_in(3) {
                    LockMode::Shared
                } else {
                    LockMode::Exclusive
                };
                body.intent = self.maybe(3, "refactoring".to_owned());
                let ttl = 1 + self.random.number() % 5_000;
                let wait = self.random.number() % 8_000;
                body.ttl = self.maybe(3, ttl);
                body.wait = if self.random.one_in(4) {
                    Some(0)
                } else {
                    self.maybe(3, wait)
                };

                if self.random.one_in(5) {
                    return self.encode(actor, WaitLock::from(body));
                }
                if body.wait == Some(0) && self.random.one_in(2) {
                    body.checkout = Some(self.pick_string(&CHECKOUTS).parse().expect("an id"));
                }
                self.encode(actor, body)
            }
            13..19 => match self.known.lock_requests.pick(&mut self.random) {
                Some(PendingRequest {
                    ticket: Some(ticket),
                    session,
                    ..
                }) => {
                    let actor = self.pick_owner(session);
                    self.encode(actor, ConfirmLock { ticket })
                }
                _ => {
                    let actor = self.pick_actor();
                    let ticket = Ticket::of(&self.random.id(), RequestNo(1));
                    self.encode(actor, ConfirmLock { ticket })
                }
            },
            19..21 => {
                let (number, session) = self.pick_token();
                let actor = self.pick_owner(session);
                let ttl = 1 + self.random.number() % 5_000;
                let ttl = self.maybe(2, ttl);
                self.encode(actor, RenewLock { number, ttl })
            }
            21..26 => {
                let (number, session) = self.pick_token();
                let actor = if self.random.one_in(5) {
                    Actor::System
                } else {
                    self.pick_owner(session)
                };
                let paths = if self.random.one_in(3) {
                    self.pick_paths(0)
                } else {
                    Vec::new()
                };
                self.encode(actor, ReleaseLock { number, paths })
            }
            _ => {
                let pending = self.known.lock_requests.pick(&mut self.random);
                let (client, request, confirm) = self.pick_withdrawal(pending);
                let (_, number) = self.next_request_id_for(&client);
                let actor = self.pick_actor();
                self.encode_as(client, number, actor, WithdrawLock { request, confirm })
            }
        }
    }

    fn pick_paths(&mut self, min: usize) -> Vec<LockPath> {
        let mut list = self.pick_strings(&PATHS, 3);
        while list.len() < min {
            list.push(self.pick_string(&PATHS));
        }
        list.iter().map(|p| LockPath::parse(p).expect("a path")).collect()
    }
}
