//! Tests for a line's decisions. Each call costs a second of both quotas, and there's no burst.

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const PRICE: u64 = 1_000_000;

struct TestLine {
    line: Line,
    now: Instant,
}

impl TestLine {
    fn new() -> Self {
        let now = Instant::now();
        let line = Line::new("model".to_owned(), now);
        Self { line, now }
    }

    fn join(&mut self, wait: Duration) -> u64 {
        let mut price = WaitingCall::default();
        price.requests = PRICE;
        price.tokens = PRICE;
        self.line.join(price, wait, self.now)
    }

    fn list_asking(&mut self) -> Vec<u64> {
        self.line.withdraw_old_offers(self.now);
        self.line.next_batch(self.now).numbers
    }

    /// Admits this many callers, after which the quota has been spent a second ahead.
    fn admit(&mut self, admitted: usize) {
        let batch = self.line.next_batch(self.now);
        self.line.apply(&batch, &reply(admitted), self.now);
    }

    fn poll(&mut self, number: u64) -> Poll<Result<()>> {
        self.line.come_back(number, self.now);
        self.line.poll(number, Waker::noop(), || None)
    }

    /// Returns the seconds after which a caller should try again, if it has been refused.
    fn read_refusal(&mut self, number: u64) -> Option<u64> {
        match self.poll(number) {
            Poll::Ready(Err(Error::RateLimited { retry_after, .. })) => Some(retry_after.as_secs()),
            _ => None,
        }
    }

    fn count_refunded_calls(&mut self) -> u64 {
        self.line.take_refund().map_or(0, |refund| {
            assert_eq!(refund.tokens, -refund.unused_requests.cast_signed());
            refund.unused_requests / PRICE
        })
    }
}

fn reply(admitted: usize) -> CallsAdmitted {
    let mut reply = CallsAdmitted::default();
    reply.admitted = admitted;
    reply.delay = 1_000;
    reply.requests_ahead = PRICE;
    reply.is_remembered = true;
    reply
}

#[test]
fn one_missed_offer_passes_over_every_caller_that_is_not_polled() {
    let mut test = TestLine::new();
    let [first, second, third] = [(); 3].map(|()| test.join(Duration::MAX));
    test.admit(1);

    test.now += OFFER_TTL;
    assert!(test.list_asking().is_empty());
    assert_eq!(test.count_refunded_calls(), 1);
    assert!(test.poll(third).is_pending());
    assert_eq!(test.list_asking(), [third]);

    assert!(test.poll(second).is_pending() && test.poll(first).is_pending());
    assert_eq!(test.list_asking(), [first, second, third]);
}

#[test]
fn a_caller_that_is_always_slow_gets_through_but_never_on_an_old_offer() {
    let mut test = TestLine::new();
    let caller = test.join(Duration::MAX);

    let outcomes = [(); 3].map(|()| {
        test.admit(1);
        test.now += OFFER_TTL * 3;
        test.poll(caller).is_ready()
    });

    assert_eq!(outcomes, [false, false, true]);
    assert_eq!(test.count_refunded_calls(), 2);
}

#[test]
fn a_caller_that_leaves_is_refunded_only_if_it_was_charged() {
    let mut test = TestLine::new();
    let [in_flight, offered, started, waiting] = [(); 4].map(|()| test.join(Duration::MAX));

    let batch = test.line.next_batch(test.now);
    test.line.leave(in_flight);
    test.line.apply(&batch, &reply(3), test.now);
    assert!(test.poll(started).is_ready());
    for caller in [offered, started, waiting] {
        test.line.leave(caller);
    }

    assert_eq!(test.count_refunded_calls(), 2);
    assert!(test.line.is_empty());
}

#[test]
fn the_requests_ahead_of_a_caller_get_it_refused_early() {
    let mut test = TestLine::new();
    let callers = [(); 3].map(|()| test.join(SECOND * 5 / 2));
    test.admit(0);

    assert_eq!(callers.map(|caller| test.read_refusal(caller)), [None, None, Some(3)]);
}

#[test]
fn a_caller_is_not_refused_by_a_reply_that_was_already_on_its_way() {
    let mut test = TestLine::new();
    test.join(Duration::MAX);

    let batch = test.line.next_batch(test.now);
    let late = test.join(Duration::ZERO);
    test.line.apply(&batch, &reply(0), test.now);

    assert!(test.poll(late).is_pending());
}

#[test]
fn refused_callers_are_spread_over_up_to_a_minute() {
    let mut test = TestLine::new();
    let refuse = |test: &mut TestLine| {
        let caller = test.join(Duration::ZERO);
        test.admit(0);
        test.read_refusal(caller).expect("refused")
    };

    let delays: Vec<u64> = (0..100).map(|_| refuse(&mut test)).collect();
    assert_eq!((&delays[..3], delays[99]), (&[1, 2, 3][..], 61));

    test.now += MAX_SPREAD;
    assert_eq!(refuse(&mut test), 1);
}

#[test]
fn a_caller_that_is_a_moment_too_early_is_not_sent_to_the_back() {
    let mut test = TestLine::new();
    for _ in 0..10 {
        test.join(Duration::ZERO);
    }
    test.admit(0);

    let early = test.join(Duration::ZERO);
    let mut almost = reply(0);
    almost.delay = 50;
    almost.requests_ahead = 50_000;
    test.line.apply(&test.line.next_batch(test.now), &almost, test.now);

    assert_eq!(test.read_refusal(early), Some(0));
}
