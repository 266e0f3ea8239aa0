//! How much of a provider's quota does the limiter use?
//!
//! Three hosts, with eight callers each and Redis 10 ms away, share a simulated provider. Every call reserves its
//! prompt and a generous `max_tokens`, and one prompt in five is long.
//!
//! Three hosts, simulated in one process, share a limiter for a minute, with Redis 10 ms away. One prompt in five is
//! long.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use agentcoord::backend::BackendChoice;
use agentcoord::flow::Limiter;
use agentcoord_testkit::fault_proxy::FaultProxy;
use futures_util::future::try_join_all;
use tokio::time::sleep;

use crate::bench::Bench;
use crate::place::{Place, session, start_redis};
use crate::table::Table;
use crate::table::Unit::Share;
use crate::{Outcome, Rounds};

const TABLE: Table = Table::new(
    "limiter",
    ["1,000 requests and 450,000 tokens a minute", "AgentCoord", "Allowed"],
);

const MINUTE: Duration = Duration::from_secs(60);
/// Requests and tokens.
const QUOTAS: [u64; 2] = [1_000, 450_000];
const LONG_PROMPT: u64 = 8_000;
const MAX_TOKENS: u64 = 4_096;

pub(super) async fn measure(bench: &mut Bench) {
    let row = |label| TABLE.row(label, Share).goal(1.0);
    let rows = [
        ("unused", row("Unused tokens")),
        ("refused", row("Refused calls")),
        ("long", row("Refused calls with long prompts")),
    ];
    bench.rows("limiter-quota", rows, share_quota).await;
}

/// Refills each quota continuously, and saves up at most five seconds' worth.
struct Provider {
    levels: [f64; 2],
    refilled: Instant,
    /// Each call's prompt, and how many tokens it used unless it was refused.
    calls: Vec<(u64, Option<u64>)>,
}

impl Provider {
    fn call(&mut self, prompt: u64) -> Option<u64> {
        let elapsed = std::mem::replace(&mut self.refilled, Instant::now()).elapsed();
        for (level, quota) in self.levels.iter_mut().zip(QUOTAS) {
            let rate = quota as f64 / 60.0;
            *level = (*level + rate * elapsed.as_secs_f64()).min(5.0 * rate);
        }

        let [requests, tokens] = self.levels;
        let output = 100 + self.calls.len() as u64 % 7 * 100;
        let used = (requests >= 1.0 && tokens >= prompt as f64).then_some(prompt + output);
        if let Some(used) = used {
            self.levels = [requests - 1.0, tokens - used as f64];
        }
        self.calls.push((prompt, used));
        used
    }
}

async fn keep_calling(limiter: &Limiter, provider: &RefCell<Provider>, first: usize) -> Outcome<()> {
    for prompt in [LONG_PROMPT, 500, 500, 500, 500].into_iter().cycle().skip(first) {
        let mut call = limiter.take(prompt + MAX_TOKENS).await?;
        let used = provider.borrow_mut().call(prompt);
        sleep(Duration::from_millis(200)).await;
        call.used(used.unwrap_or(0)).await;
    }
    Ok(())
}

async fn share_quota(place: &Place) -> Outcome<[Rounds; 3]> {
    let server = start_redis();
    let proxy = FaultProxy::start(server.port());
    proxy.delay(Duration::from_millis(5));

    let mut limiters = Vec::new();
    for host in ["one", "two", "three"] {
        let builder = session(place.workspace(host)?, host).redis_url(proxy.url());
        let client = builder.backend(BackendChoice::Redis).namespace("bench").await?;
        limiters.push(client.limiter("model", MINUTE).requests(QUOTAS[0]).tokens(QUOTAS[1]));
    }

    let provider = RefCell::new(Provider {
        levels: [f64::INFINITY; 2],
        refilled: Instant::now(),
        calls: Vec::new(),
    });
    let callers = (0..24).map(|index| keep_calling(&limiters[index % 3], &provider, index));
    let sample = async {
        // The first calls are spaced by their estimates, because there have been no refunds yet.
        sleep(MINUTE / 2).await;
        provider.borrow_mut().calls.clear();
        sleep(MINUTE).await;
    };
    tokio::select! {
        () = sample => {}
        Err(error) = try_join_all(callers) => return Err(error),
    }

    let calls = provider.into_inner().calls;
    let used: u64 = calls.iter().filter_map(|(_, used)| *used).sum();
    let unused = QUOTAS[1].saturating_sub(used) as f64 / QUOTAS[1] as f64;
    let refused = |min_prompt| {
        let matching = calls.iter().filter(|(prompt, _)| *prompt >= min_prompt);
        matching.clone().filter(|(_, used)| used.is_none()).count() as f64 / matching.count() as f64
    };
    Ok([[unused, 0.05], [refused(0), 0.01], [refused(LONG_PROMPT), 0.01]].map(|round| vec![round]))
}
