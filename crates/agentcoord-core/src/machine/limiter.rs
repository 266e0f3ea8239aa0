//! The rules for [rate limits](crate::limiter).

use crate::limiter::{
    ASKING_DELAY, AdjustQuota, AdmitCalls, CallsAdmitted, ChargeCorrected, CorrectCharge, LimiterRecord, MAX_PRICE,
    MICROS_PER_MS, OLDEST_CALLER_TTL, QuotaAdjusted, SURPLUS_TTL, WaitingCall,
};
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::time::LeaseMs;

pub(super) fn admit(txn: &mut Transaction<'_>, request: AdmitCalls) -> TransactionResult<CallsAdmitted> {
    // A line has to be able to leave after its session has ended.
    if !request.calls.is_empty() {
        txn.require_principal()?;
    }
    let now = txn.now;
    let mut limiter = load(txn, &request.name)?;
    let has_rival = limiter.oldest_until > now && limiter.oldest_line != request.line;

    let mut reply = CallsAdmitted::default();
    let mut waiting_since = None;
    for call in &request.calls {
        let since = now.saturating_sub(call.waited);
        let start = find_start(&limiter, call, now);
        reply.delay = start.div_ceil(MICROS_PER_MS).saturating_sub(now);
        reply.is_behind = has_rival && limiter.oldest_since <= since;

        if reply.delay > 0 || reply.is_behind {
            if !reply.is_behind && reply.delay <= call.wait {
                waiting_since = Some(since);
            }
            break;
        }

        limiter.requests = limiter.requests.max(start) + call.requests;
        charge_tokens(&mut limiter, start, call.tokens);
        reply.admitted += 1;
    }

    let has_new_oldest = match waiting_since {
        Some(since) => remember_oldest(&mut limiter, request.line, since, now),
        None if limiter.oldest_line == request.line => {
            limiter.oldest_line.clear();
            limiter.oldest_since = 0;
            limiter.oldest_until = 0;
            true
        }
        None => false,
    };
    if has_new_oldest || reply.admitted > 0 {
        save(txn, &request.name, &limiter)?;
    }

    reply.is_remembered = waiting_since.is_some();
    reply.requests_ahead = limiter.requests.saturating_sub(now * MICROS_PER_MS);
    Ok(reply)
}

/// Returns the time from which the quotas have allowed a call, or will, in microseconds.
fn find_start(limiter: &LimiterRecord, call: &WaitingCall, now: LeaseMs) -> u64 {
    let asked_at = now.saturating_sub(call.waited.min(ASKING_DELAY));
    // A request that's larger than the burst would never fit, so it starts once the earlier ones are paid for.
    let request_fits_at = limiter
        .requests
        .saturating_sub(call.burst.saturating_sub(call.requests));
    // Tokens only have to be out of debt, so a long call needs no more room than a short one.
    let debt_ends_at = limiter.tokens.saturating_sub(call.burst);

    (asked_at.max(limiter.paused_until) * MICROS_PER_MS)
        .max(request_fits_at)
        .max(debt_ends_at)
}

/// Remembers the oldest caller, and returns whether that has to be saved. Asking again usually changes nothing.
fn remember_oldest(limiter: &mut LimiterRecord, line: String, since: LeaseMs, now: LeaseMs) -> bool {
    let is_known = limiter.oldest_line == line && since.abs_diff(limiter.oldest_since) <= ASKING_DELAY;
    if is_known && limiter.oldest_until > now + OLDEST_CALLER_TTL / 2 {
        return false;
    }

    limiter.oldest_line = line;
    limiter.oldest_since = since;
    limiter.oldest_until = now + OLDEST_CALLER_TTL;
    true
}

/// This needs no live session, because the provider has counted the call either way.
pub(super) fn correct(txn: &mut Transaction<'_>, request: CorrectCharge) -> TransactionResult<ChargeCorrected> {
    let mut limiter = load(txn, &request.name)?;
    let now = txn.now * MICROS_PER_MS;
    limiter.requests = limiter.requests.saturating_sub(request.unused_requests);

    let difference = request.tokens.unsigned_abs();
    if request.tokens >= 0 {
        charge_tokens(&mut limiter, now, difference);
        limiter.tokens = limiter.tokens.min(now + MAX_PRICE);
    } else {
        let repaid = difference.min(limiter.tokens.saturating_sub(now));
        limiter.tokens -= repaid;
        if limiter.paused_until <= txn.now {
            limiter.surplus = (limiter.surplus + difference - repaid).min(MAX_PRICE);
            limiter.refunded_at = txn.now;
        }
    }

    save(txn, &request.name, &limiter)?;
    Ok(ChargeCorrected {
        surplus: limiter.surplus,
    })
}

/// This needs no live session, because the provider has counted the call either way.
pub(super) fn adjust(txn: &mut Transaction<'_>, request: AdjustQuota) -> TransactionResult<QuotaAdjusted> {
    let mut limiter = load(txn, &request.name)?;

    let now = txn.now * MICROS_PER_MS;
    let charge = |spent: u64, price| spent.max(now).saturating_add_signed(price).clamp(now, now + MAX_PRICE);
    limiter.requests = charge(limiter.requests, request.requests);
    limiter.tokens = charge(limiter.tokens, request.tokens);
    let earlier_pause = if request.replaces_pause {
        0
    } else {
        limiter.paused_until
    };
    limiter.paused_until = earlier_pause.max(txn.now + request.pause);

    save(txn, &request.name, &limiter)?;
    Ok(QuotaAdjusted {
        paused_for: limiter.paused_until - txn.now,
    })
}

/// Reads a limiter, without any surplus that has lapsed.
fn load(txn: &mut Transaction<'_>, name: &str) -> TransactionResult<LimiterRecord> {
    let mut limiter: LimiterRecord = txn.get_typed(name)?.unwrap_or_default();
    if txn.now >= limiter.refunded_at + SURPLUS_TTL || limiter.paused_until > limiter.refunded_at {
        limiter.surplus = 0;
    }
    Ok(limiter)
}

/// Charges for tokens from `start` on, after using up the surplus.
fn charge_tokens(limiter: &mut LimiterRecord, start: u64, price: u64) {
    let covered = price.min(limiter.surplus);
    limiter.surplus -= covered;
    limiter.tokens = limiter.tokens.max(start) + price - covered;
}

/// Stores a limiter for as long as it can affect a call.
fn save(txn: &mut Transaction<'_>, name: &str, limiter: &LimiterRecord) -> TransactionResult<()> {
    let paid_at = limiter.requests.max(limiter.tokens).div_ceil(MICROS_PER_MS);
    // A waiting call may be charged from a moment ago, which mustn't overlap with what has been spent already.
    let busy_until = paid_at.max(limiter.paused_until) + ASKING_DELAY;
    let surplus_until = if limiter.surplus > 0 {
        limiter.refunded_at + SURPLUS_TTL
    } else {
        0
    };
    txn.put_typed(name, limiter, busy_until.max(surplus_until).max(limiter.oldest_until))
}
