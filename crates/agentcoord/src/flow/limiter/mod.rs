//! A rate limiter that's shared by every process and machine in a workspace.
//!
//! Nothing is reserved. Each session keeps a [line](line::Line) of its callers, and a [background task](asking) asks
//! the backend to admit the first of them. A call is charged at that moment.

mod asking;
mod line;

use std::future::IntoFuture;
use std::time::Duration;

use agentcoord_core::limiter::{AdjustQuota, CorrectCharge, MAX_PRICE, WaitingCall};
use agentcoord_core::op::Verb;
use agentcoord_core::time::millis;
use agentcoord_core::{Error, Result};
use tokio::time::Instant;

use crate::session::handlers::Mark;
use crate::session::{BuilderFuture, CoordinationClient};

const MAX_PERIOD: Duration = Duration::from_secs(31 * 86_400);
/// Only a person can end a pause early, so a timestamp mustn't pass for one.
const MAX_PAUSE: Duration = Duration::from_secs(86_400);

impl CoordinationClient {
    /// Returns the rate limiter called `name`. Give it a quota of [requests](Limiter::requests),
    /// [tokens](Limiter::tokens) or both for each period of length `per`.
    ///
    /// There's nothing to create or delete. Each call is charged by its own caller's quotas.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
    /// let claude = coord.limiter("claude", Duration::from_secs(60)).requests(1_000).tokens(450_000);
    ///
    /// let mut call = claude.take(5_000).await?;
    /// // Call the model here.
    /// call.used(1_234).await;
    /// # Ok(coord.close().await?) }
    /// ```
    pub fn limiter(&self, name: impl Into<String>, per: Duration) -> Limiter {
        Limiter {
            client: self.clone(),
            name: name.into(),
            per,
            burst: per / 60,
            requests: None,
            tokens: None,
        }
    }
}

/// Spaces out calls to keep them within a quota. See [`CoordinationClient::limiter`].
#[derive(Clone, Debug)]
#[must_use = "a limiter only limits the callers of `take`"]
pub struct Limiter {
    client: CoordinationClient,
    name: String,
    per: Duration,
    burst: Duration,
    requests: Option<u64>,
    tokens: Option<u64>,
}

impl Limiter {
    /// Sets how many calls may start in each period.
    pub fn requests(mut self, quota: u64) -> Self {
        self.requests = Some(quota);
        self
    }

    /// Sets how many tokens may be used in each period.
    pub fn tokens(mut self, quota: u64) -> Self {
        self.tokens = Some(quota);
        self
    }

    /// Sets how much unused quota can be spent at once, expressed as a duration, such as five seconds' worth. The
    /// default is a sixtieth of the period, because providers often enforce a limit per minute second by second.
    pub fn burst(mut self, burst: Duration) -> Self {
        self.burst = burst;
        self
    }

    /// Asks to make one call that will use about this many tokens. Await the builder to wait for its turn.
    pub fn take(&self, tokens: u64) -> TakeBuilder {
        TakeBuilder {
            limiter: self.clone(),
            tokens,
            wait: Duration::MAX,
        }
    }

    /// Holds up all callers, including those that are already waiting. Use this when the provider responds with a 429.
    ///
    /// # Errors
    /// `Invalid` if `duration` is more than a day.
    pub async fn pause(&self, duration: Duration) -> Result<()> {
        if duration > MAX_PAUSE {
            return Err(Error::invalid(
                "duration",
                format!("{duration:?}"),
                "at most a day, such as 30 seconds",
            ));
        }

        let mut request = AdjustQuota::new(&self.name);
        request.pause = millis(duration);
        self.client.run(request).await.map(drop)
    }

    /// Returns the same limiter in another session.
    #[doc(hidden)]
    pub fn with_client(self, client: CoordinationClient) -> Self {
        Self { client, ..self }
    }

    /// Checks the name and the limits, which otherwise happens on each [`Limiter::take`].
    ///
    /// # Errors
    /// `Invalid`, with what's allowed.
    #[doc(hidden)]
    pub fn validate(&self) -> Result<()> {
        AdjustQuota::new(&self.name).validate()?;

        if self.per.is_zero() || self.per > MAX_PERIOD {
            let allowed = "a period above zero and up to 31 days, such as 60 seconds";
            return Err(Error::invalid("per", format!("{:?}", self.per), allowed));
        }
        if self.burst > self.per {
            let allowed = format!(
                "a duration up to the period of {:?}, such as {:?}",
                self.per,
                self.per / 10
            );
            return Err(Error::invalid("burst", format!("{:?}", self.burst), allowed));
        }

        match (self.requests, self.tokens) {
            (None, None) => Err(Error::missing(
                "quota",
                "`requests`, `tokens` or both, such as 1000 requests",
            )),
            (Some(0), _) => Err(Error::invalid("requests", "0", "a quota above zero, such as 1000")),
            (_, Some(0)) => Err(Error::invalid("tokens", "0", "a quota above zero, such as 450000")),
            _ => Ok(()),
        }
    }

    /// Returns how many microseconds a quota takes to earn `amount`.
    fn price(&self, amount: u64, quota: Option<u64>) -> u64 {
        let Some(quota) = quota else { return 0 };
        let price = (self.per.as_micros() * u128::from(amount)).div_ceil(quota.into());
        price.min(MAX_PRICE.into()) as u64
    }
}

/// Builds a request to make a call. Await it to wait until the call may start.
///
/// It fails with `Invalid` for a bad limit, or for more tokens than a whole period allows. In a worker's handler, the
/// wait doesn't use up the task's lease.
///
/// # Cancel safety
/// If you drop the future, it loses its place in line and costs nothing. If you stop polling it, later callers go
/// ahead, and it gets its place back when you poll it again.
#[derive(Clone, Debug)]
#[must_use = "quota is taken when the request is awaited"]
pub struct TakeBuilder {
    limiter: Limiter,
    tokens: u64,
    wait: Duration,
}

impl TakeBuilder {
    /// Fails with [`Error::RateLimited`] instead of waiting for longer than this. That happens at once if the wait
    /// would clearly be longer. By default, there's no limit.
    pub fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    fn price_call(&self) -> Result<WaitingCall> {
        let limiter = &self.limiter;
        limiter.validate()?;
        if let Some(quota) = limiter.tokens
            && self.tokens > quota
        {
            let allowed = format!("at most {quota}, which is the whole quota for {:?}", limiter.per);
            return Err(Error::invalid("tokens", self.tokens.to_string(), allowed));
        }

        let mut call = WaitingCall::default();
        call.requests = limiter.price(1, limiter.requests);
        call.tokens = limiter.price(self.tokens, limiter.tokens);
        call.burst = limiter.burst.as_micros() as u64;
        Ok(call)
    }

    async fn wait_for_turn(&self) -> Result<()> {
        let price = self.price_call()?;
        let client = &self.limiter.client;

        let _call = client.begin_call();
        let _wait = client.mark(Mark::Limiter(self.limiter.name.clone(), Instant::now()));
        asking::wait_for_turn(client, &self.limiter.name, price, self.wait).await
    }
}

impl IntoFuture for TakeBuilder {
    type Output = Result<Reservation>;
    type IntoFuture = BuilderFuture<'static, Reservation>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let mut signal = self.limiter.client.close_signal();
            let outcome = signal.run_until_closed(self.wait_for_turn()).await;
            outcome.unwrap_or_else(|| Err(signal.error()))?;

            Ok(Reservation {
                limiter: self.limiter,
                tokens: self.tokens,
            })
        })
    }
}

/// The quota that was taken for one call. The estimate stands unless you correct it.
#[derive(Debug)]
pub struct Reservation {
    limiter: Limiter,
    tokens: u64,
}

impl Reservation {
    /// Reports how many tokens the call used in all, which refunds or charges the difference.
    ///
    /// If the backend is unreachable, this only logs a warning, so that you don't lose a reply that you've paid for.
    pub async fn used(&mut self, tokens: u64) {
        let limiter = &self.limiter;
        let price = |tokens| limiter.price(tokens, limiter.tokens).cast_signed();

        let difference = price(tokens) - price(self.tokens);
        self.tokens = tokens;
        if difference == 0 {
            return;
        }

        match limiter.client.run(CorrectCharge::new(&limiter.name, difference)).await {
            Ok(_) if difference < 0 => asking::announce_refund(&limiter.client, &limiter.name),
            Ok(_) => {}
            Err(error) => tracing::warn!(%error, "could not correct an estimate for the limiter {}", limiter.name),
        }
    }
}
