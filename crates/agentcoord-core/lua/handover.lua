-- handover: grants freed paths to their waiters, a bounded amount per transaction.
-- Mirrors src/machine/lock/handover.rs.

-- Maximum freed paths handled per transaction.
lock.PATHS_PER_TRANSACTION = 4 * limits.WORK_PER_STEP
-- The extra cost of an offer, which writes as much as three checks read.
lock.OFFER_COST = 2

-- Returns whether a waiter is still in the wait queue.
function lock.is_queued(waiter)
    return not waiter.offered and waiter.look ~= 'free'
end

-- Offers the lock to a waiter if nothing blocks it. Removes the waiter if its session has ended.
--
-- With `follow_holders`, also checks the waits of the holders that block it. This waiter doesn't block them, since it's
-- waiting for them. A waiter that's skipped here will be found when it asks again.
function lock.check_waiter(key, follow_holders)
    checks_left = math.max(0, checks_left - 1)
    local waiter = edit('lock_ticket', key)
    if not waiter or not lock.is_queued(waiter) then
        return
    end

    if not live_session(waiter.session) then
        delete('lock_ticket', key)
        return lock.free_paths(waiter.paths)
    end

    local blockers, is_clear =
        lock.find_blockers(waiter, lock.CONFLICTING_KINDS[waiter.mode], follow_holders and lock.MAX_CONFLICTS or 1)
    for _, blocker in ipairs(follow_holders and blockers or {}) do
        if blocker.is_holder then
            local from, to = owner.and_descendants('waits', blocker.record.owner)
            for _, entry in ipairs(scan(from, to, limits.WORK_PER_STEP)) do
                lock.check_waiter(entry[#entry], false)
            end
        end
    end

    if not is_clear then
        return
    end

    wake(key)
    if waiter.look then
        waiter.look = 'free'
        waiter.deadline = offer_until()
        return put('lock_ticket', key, waiter)
    end

    local owners = lineage.new(waiter.owner)
    if lineage.find_same_lock(owners, waiter) or lineage.is_upgrade(owners, waiter) then
        -- The owners have since acquired locks through other requests. The waiter gets its reply when it asks again.
        return
    end

    checks_left = math.max(0, checks_left - lock.OFFER_COST)
    waiter.offered = lock.grant_lock(key, waiter, owners, offer_until()).number
    put('lock_ticket', key, waiter)
end

-- Checks the waiters in a range, in order. Returns where it stopped if the transaction runs out of budget.
function lock.check_waiters_in(cursor, to)
    while sorts_before(cursor, to) do
        local entry = scan(cursor, to, 1)[1]
        if not entry then
            return
        end

        local raw = table.concat(entry, '\0')
        if checks_left == 0 then
            return raw
        end
        lock.check_waiter(entry[#entry], true)
        cursor = raw .. '\0'
    end
end

-- Checks the waiters that could be next for a path: those that don't take a lock, the oldest exclusive waiter, and the
-- shared waiters ahead of it. Returns where it stopped if the transaction runs out of budget.
function lock.check_queue_head(path, from)
    local watchers, after_watchers = under('path', path, WATCHER_KIND)
    local resume_at = lock.check_waiters_in(sorts_before(watchers, from) and from or watchers, after_watchers)
    if resume_at then
        return resume_at
    end

    local first_exclusive = scan_under(1, 'path', path, 'w')[1]
    local seq_bound = pad(limits.NEVER)
    if first_exclusive then
        if checks_left == 0 then
            return sorts_before(from, after_watchers) and after_watchers or from
        end
        seq_bound = first_exclusive[4]
        lock.check_waiter(first_exclusive[#first_exclusive], true)
    end

    local cursor = under('path', path, 'ws')
    if sorts_before(cursor, from) then
        cursor = from
    end
    return lock.check_waiters_in(cursor, 'path\0' .. path .. '\0ws\0' .. seq_bound)
end

-- Checks the waiters that a freed path may unblock. Returns where it stopped if the transaction runs out of budget.
function lock.check_overlapping_waiters(path, from)
    for _, region in ipairs(lock.overlapping_regions(path)) do
        local cursor, to = lock.region_range('path', region)
        if sorts_before(from, to) and not region.is_prefix then
            local resume_at = lock.check_queue_head(region.path, from)
            if resume_at then
                return resume_at
            end
        elseif sorts_before(from, to) then
            if sorts_before(cursor, from) then
                cursor = from
            end
            local entry = scan(cursor, to, 1)[1]
            while entry do
                local resume_at = lock.check_queue_head(entry[2], cursor)
                if resume_at then
                    return resume_at
                end
                checks_left = math.max(0, checks_left - 1)
                cursor = 'path\0' .. entry[2] .. '\1'
                entry = scan(cursor, to, 1)[1]
            end
        end
    end
end

-- Grants the freed paths to every waiter that's no longer blocked. Work that doesn't fit in this transaction is saved
-- in a record that's due immediately.
hand_over_paths = function()
    if state.counts.lock_waiters == 0 then
        freed_paths = {}
    end

    local paths_left = lock.PATHS_PER_TRANSACTION
    while #freed_paths > 0 do
        local freed = table.remove(freed_paths, 1)
        local resume_at = freed.from
        if paths_left > 0 then
            resume_at = lock.check_overlapping_waiters(freed.path, freed.from)
            paths_left = paths_left - 1
        end
        if resume_at then
            table.insert(freed_paths, 1, {path = freed.path, from = resume_at})
            break
        end
    end

    if #freed_paths > 0 then
        local record = {paths = {}}
        if freed_paths[1].from ~= '' then
            record.from = freed_paths[1].from
        end
        for i, freed in ipairs(freed_paths) do
            record.paths[i] = freed.path
        end
        freed_paths = {}
        put('handover', format_int(next_seq()), record)
    end
end

-- Resumes work left over from an earlier transaction.
function lock.resume_handover(key)
    local record = get('handover', key)
    if not record then
        return
    end
    delete('handover', key)

    if record.owner then
        return lock.release_owner_locks(record.owner)
    elseif record.news then
        return lock.revoke_path(record.paths[1], record.last, record.news)
    end

    for i, path in ipairs(record.paths) do
        freed_paths[#freed_paths + 1] = {path = path, from = i == 1 and record.from or ''}
    end
end
