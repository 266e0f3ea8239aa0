-- state: the shared state and its clock. Mirrors src/record.rs and src/time.rs.

-- Advances the state's lease clock and last token to the current time. Neither ever goes backward. See src/time.rs.
local function advance()
    local clock = state.clock
    local epoch, boot = context.epoch, context.boot_ms
    local same_epoch = clock.epoch == epoch
    local same_boot = clock.boot_id == context.boot_id

    local elapsed = 0
    if same_boot and clock.epoch > 0 then
        elapsed = math.max(0, boot - clock.boot)
    elseif clock.epoch > 0 then
        local max_elapsed = math.max(context.own_wall - clock.wall, limits.WALL_STEP_LIMIT)
        elapsed = math.min(math.max(0, wall - clock.wall), max_elapsed)
    end

    state.token = math.max(state.token, clock.epoch * limits.TOKENS_OF_EPOCH)
    local leap = math.min(elapsed, limits.TOKEN_LEAP)
    local time_token = (math.floor(state.token / limits.TOKENS_OF_MS) + leap) * limits.TOKENS_OF_MS
    state.token = math.max(state.token, math.min(time_token, limits.TOKENS_OF_TIME))

    local elapsed_in_epoch = same_epoch and elapsed or 0
    local time = clock.now + elapsed_in_epoch
    local max_gap = same_epoch and same_boot and limits.WALL_STEP_LIMIT or limits.WALL_GAP_LIMIT
    clock.sure = clock.sure == 0 and wall or math.min(wall, clock.sure + elapsed_in_epoch + max_gap)
    if not same_epoch and clock.epoch > 0 then
        clock.reconnect_until = time + limits.RECONNECT
    end
    if not same_boot or boot > clock.boot then
        clock.boot = boot
    end
    clock.now, clock.wall, clock.boot_id, clock.epoch = time, wall, context.boot_id, epoch
end

-- Returns the deadline for an offer made now.
local function offer_until()
    return math.max(now + limits.OFFER, state.clock.reconnect_until)
end

-- Extends a lock or task offer while clients may be reconnecting. Returns whether it did.
local function extend_offer(record)
    local should_extend = record.offer and state.clock.reconnect_until > now
    if should_extend then
        record.offer = state.clock.reconnect_until
    end
    return should_extend
end

-- Builds the counters from their array, in the order of src/table.rs. Like the rest of the state, they're spelled out
-- for speed.
local function build_counters(
    blocked, scheduled, pending, claimed, in_progress, completed, failed, cancelled, dead, sessions, locks,
    lock_waiters, subtrees, task_waiters, dependencies, threads, approvals, demanding, resolved, decided, ended
)
    return {
        blocked = blocked or 0, scheduled = scheduled or 0, pending = pending or 0, claimed = claimed or 0,
        in_progress = in_progress or 0, completed = completed or 0, failed = failed or 0, cancelled = cancelled or 0,
        dead = dead or 0, sessions = sessions or 0, locks = locks or 0, lock_waiters = lock_waiters or 0,
        subtrees = subtrees or 0, task_waiters = task_waiters or 0, dependencies = dependencies or 0,
        threads = threads or 0, approvals = approvals or 0, demanding = demanding or 0,
        resolved = resolved or 0, decided = decided or 0, ended = ended or 0,
    }
end

local function unpack_state(bytes)
    local fields = unpack_table(bytes, HOT)
    local csn, token, seq, audit, sealed, clock, next_due, next_calendar, counts = unpack(fields)
    local clock_now, clock_wall, boot_id, boot, sure, epoch, reconnect_until = unpack(clock)
    return {
        csn = csn, token = token, seq = seq, audit = audit, sealed = sealed, next_due = next_due,
        next_calendar = next_calendar, counts = build_counters(unpack(counts)),
        clock = {
            now = clock_now, wall = clock_wall, boot_id = boot_id, boot = boot, sure = sure, epoch = epoch,
            reconnect_until = reconnect_until,
        },
    }
end

local function pack_state()
    local clock = state.clock
    local counts = state.counts
    return cmsgpack.pack({
        state.csn, state.token, state.seq, state.audit, state.sealed,
        {clock.now, clock.wall, clock.boot_id, clock.boot, clock.sure, clock.epoch, clock.reconnect_until},
        state.next_due, state.next_calendar,
        {
            counts.blocked, counts.scheduled, counts.pending, counts.claimed, counts.in_progress, counts.completed,
            counts.failed, counts.cancelled, counts.dead, counts.sessions, counts.locks, counts.lock_waiters,
            counts.subtrees, counts.task_waiters, counts.dependencies, counts.threads, counts.approvals,
            counts.demanding, counts.resolved, counts.decided, counts.ended,
        },
    })
end

local function initial_state()
    return {
        csn = 0, token = 0, seq = 0, audit = 0, sealed = 0, next_due = limits.NEVER, next_calendar = limits.NEVER,
        counts = build_counters(),
        clock = {now = 0, wall = 0, boot_id = '', boot = 0, sure = 0, epoch = 0, reconnect_until = 0},
    }
end
