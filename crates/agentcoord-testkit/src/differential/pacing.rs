//! Random requests for limiters and schedules.

use agentcoord_core::limiter::{AdjustQuota, AdmitCalls, CorrectCharge, MAX_PRICE, WaitingCall};
use agentcoord_core::limits;
use agentcoord_core::schedule::{BidForSchedule, RemoveSchedule, RunSchedule, SetSchedule};

use super::operations::{Generator, Request};

impl Generator {
    pub(super) fn pacing_request(&mut self) -> Request {
        let actor = self.pick_actor();
        let name = self.pick(&["model", "model", "zoë/\"eu\""]);

        match self.random.below(20) {
            0..3 | 12..17 => {
                let line = self.pick(&["one", "two"]);
                let calls = (0..self.random.below(4)).map(|_| self.pick_call()).collect();
                let name = self.pick(&[name, "admitted"]);
                self.encode(actor, AdmitCalls::new(name, line, calls))
            }
            17..20 => {
                let tokens = self.pick_price().cast_signed() / 2 - self.pick_price().cast_signed();
                let mut body = CorrectCharge::new(self.pick(&[name, "admitted"]), tokens);
                body.unused_requests = self.pick_price();
                self.encode(actor, body)
            }
            3..5 => {
                let mut body = AdjustQuota::new(name);
                body.requests = -self.pick_price().cast_signed();
                body.tokens = self.pick_price().cast_signed() - self.pick_price().cast_signed();
                let pause = self.random.below(4);
                body.pause = [0, 40_000][pause % 2];
                body.replaces_pause = pause == 0;
                self.encode(actor, body)
            }
            5..7 => {
                let body = self.pick_times(name);
                self.encode(actor, body)
            }
            7 => self.encode(actor, RemoveSchedule::new(name)),
            8 => {
                let body = BidForSchedule::new(self.pick_times(name), self.random.number() % 2);
                self.encode(actor, body)
            }
            _ => {
                let mut task = self.new_task();
                task.key = None;
                task.not_before = None;
                task.delay = None;
                let spec = if self.random.one_in(3) {
                    task.group("scheduled")
                } else {
                    task
                };
                let mut body = RunSchedule::new(self.pick_times(name), spec);
                body.skip_if_unfinished = self.random.one_in(2);
                self.encode(actor, body)
            }
        }
    }

    fn pick_call(&mut self) -> WaitingCall {
        let mut call = WaitingCall::default();
        call.requests = self.pick_price() / 10;
        call.tokens = self.pick_price() / 10;
        call.burst = self.pick_price() / 10;
        call.waited = [0, 50, 3_000, limits::DURATION][self.random.below(4)];
        call.wait = [0, 2_000, limits::DURATION][self.random.below(3)];
        call
    }

    fn pick_price(&mut self) -> u64 {
        match self.random.below(100) {
            0 => MAX_PRICE,
            1..20 => 0,
            _ => self.random.number() % 60_000_000,
        }
    }

    fn pick_times(&mut self, name: &str) -> SetSchedule {
        let cron = if self.random.one_in(8) { "@daily" } else { "* * * * *" };
        let zone = if self.random.one_in(8) { "Asia/Tokyo" } else { "UTC" };
        SetSchedule::new(name, cron, zone, self.wall + self.random.number() % 6 * 2_000)
    }
}
