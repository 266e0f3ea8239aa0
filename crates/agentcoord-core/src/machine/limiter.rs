//! The rules for [rate limits](crate::limiter).

use crate::limiter::{AdjustQuota, LimiterRecord, MAX_PRICE, MICROS_PER_MS, QuotaAdjusted, QuotaTaken, TakeQuota};
use crate::machine::transaction::{Transaction, TransactionResult};

pub(super) fn take(txn: &mut Transaction<'_>, request: TakeQuota) -> TransactionResult<QuotaTaken> {
    txn.require_principal()?;
    let mut limiter: LimiterRecord = txn.get_typed(&request.name)?.unwrap_or_default();

    // A call that's larger than the burst would never fit, so it starts once the earlier ones have been paid for.
    let fits_at = |spent: u64, price: u64| spent.saturating_sub(request.burst.saturating_sub(price));
    let start = (txn.now.max(limiter.paused_until) * MICROS_PER_MS)
        .max(fits_at(limiter.requests, request.requests))
        .max(fits_at(limiter.tokens, request.tokens));

    let delay = start.div_ceil(MICROS_PER_MS) - txn.now;
    let is_reserved = delay <= request.wait;
    if is_reserved {
        // Charge from the start rather than from now. Otherwise, calls that wait for one quota could overrun the other.
        limiter.requests = limiter.requests.max(start) + request.requests;
        limiter.tokens = limiter.tokens.max(start) + request.tokens;
        save(txn, &request.name, &limiter)?;
    }
    Ok(QuotaTaken { is_reserved, delay })
}

/// This needs no live session, because the provider has counted the call either way.
pub(super) fn adjust(txn: &mut Transaction<'_>, request: AdjustQuota) -> TransactionResult<QuotaAdjusted> {
    let mut limiter: LimiterRecord = txn.get_typed(&request.name)?.unwrap_or_default();

    let now = txn.now * MICROS_PER_MS;
    let charge = |spent: u64, price| spent.max(now).saturating_add_signed(price).clamp(now, now + MAX_PRICE);
    limiter.requests = charge(limiter.requests, request.requests);
    limiter.tokens = charge(limiter.tokens, request.tokens);
    limiter.paused_until = limiter.paused_until.max(txn.now + request.pause);

    save(txn, &request.name, &limiter)?;
    Ok(QuotaAdjusted {
        paused_for: limiter.paused_until - txn.now,
    })
}

/// Stores a limiter for as long as it can delay a call.
fn save(txn: &mut Transaction<'_>, name: &str, limiter: &LimiterRecord) -> TransactionResult<()> {
    let paid_at = limiter.requests.max(limiter.tokens).div_ceil(MICROS_PER_MS);
    txn.put_typed(name, limiter, paid_at.max(limiter.paused_until))
}
