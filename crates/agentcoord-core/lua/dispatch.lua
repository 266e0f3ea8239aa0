-- dispatch: matches tasks and claims. Mirrors src/machine/task/dispatch.rs.

-- Waiting claims take turns checking for due items, this many milliseconds apart. The more claims are waiting, the less
-- often each one checks.
task.CHECK_INTERVAL_MS = 10

-- Assigns a task to a session. Changes the record, but doesn't put it.
function task.begin_claim(record, session, agent, name, ticket)
    record.status = 'claimed'
    record.attempt = record.attempt + 1
    -- These are usual fields, so the record's guard needn't see them.
    rawset(record, 'token', next_token())
    rawset(record, 'session', session)
    rawset(record, 'agent', agent)
    rawset(record, 'name', name)
    rawset(record, 'ticket', ticket)
    rawset(record, 'claimed_at', wall)

    if not record.is_plain then
        task.set_note(record, nil)
        record.search, record.passed_over, record.is_unclaimed = nil, nil, nil
    end
end

-- Stores a claimed task, which is then included in the reply.
function task.store_claim(key, record, request)
    local lease = request.lease or record.lease or request.fallback
    if lease then
        record.deadline = now + lease
    end
    if record.has_default_attempts then
        record.max_attempts = request.default_attempts or limits.MAX_ATTEMPTS
    end
    put('task', key, record)
    claimed_tasks[#claimed_tasks + 1] = key
    if not record.has_history or not workflow.has_history(record.id) then
        workflow.new_claims[#workflow.new_claims + 1] = record.token
    end
end

-- Returns the reply to a request that has claimed one task.
function task.claimed_reply(key)
    local record = get('task', key)
    return {claimed = {key = key, attempt = record.attempt, token = record.token}}
end

-- Returns the reply to a waiting claim. An overdue claim may free up a matching task.
function task.queued_reply(ticket, waiter)
    local tick_at = math.max(state.next_due, now + state.counts.task_waiters * task.CHECK_INTERVAL_MS)
    tick_at = math.min(tick_at, waiter.deadline or limits.NEVER)
    return {queued = {ticket = ticket, tick_in = tick_at < limits.NEVER and math.max(0, tick_at - now) or nil}}
end

-- Assigns a task to the acting session.
function task.assign_to_actor(actor, key, record, request)
    own_ticket = own_ticket or ticket_for(request_number)
    task.begin_claim(record, actor.id, actor.session.agent, actor.session.name, own_ticket)
    task.store_claim(key, record, request)
end

-- Returns the wait queue partitions whose claims match a task, each as {seq, ticket, from, to} with its first claim.
-- Also returns where to resume if this transaction can't check them all. A partition holds the claims of agents with
-- the same capabilities.
function task.find_matching_partitions(record, start)
    local partitions = {}

    local function scan_queue(tag)
        if task.empty_queues[tag] then
            return
        end

        -- Every claim in a wait queue is also listed in the partition for no capabilities.
        local all_claims, to = under('want', tag, '')
        local from = all_claims
        if #record.requires > 0 then
            from = to
            to = 'want\0' .. tag .. '\1'
        end
        if sorts_before(from, start) then
            from = start
        end

        while sorts_before(from, to) do
            if seeks_left == 0 then
                return from
            end
            seeks_left = seeks_left - 1

            local first = scan(from, to, 1)[1]
            if not first then
                task.empty_queues[tag] = from == all_claims
                return
            end

            local partition_from, partition_to = under('want', tag, first[3])
            from = partition_to
            if task.has_capabilities(split_words(first[3]), record.requires) then
                partitions[#partitions + 1] = {
                    seq = first[4], ticket = first[5], from = partition_from, to = partition_to,
                }
            end
        end
    end

    local resume_at = not task.needs_tag(record) and scan_queue('') or nil
    for _, tag in ipairs(task.selectors(record)) do
        resume_at = resume_at or scan_queue(tag)
    end
    return partitions, resume_at
end

-- Removes and returns the partition with the longest-waiting claim.
function task.pop_oldest(partitions)
    local oldest
    for i, partition in ipairs(partitions) do
        local other = partitions[oldest]
        if not other or sorts_before(partition.seq, other.seq)
            or (partition.seq == other.seq and sorts_before(partition.ticket, other.ticket)) then
            oldest = i
        end
    end
    return oldest and table.remove(partitions, oldest)
end

-- Offers a task to the longest-waiting matching claim. Returns where to resume if this transaction can't check them
-- all.
function task.offer_to_oldest_waiter(key, record, start)
    local partitions, resume_at = task.find_matching_partitions(record, start)
    local partition = task.pop_oldest(partitions)

    while partition do
        local waiter = edit('task_ticket', partition.ticket)
        if waiter and live_session(waiter.session) then
            task.begin_claim(record, waiter.session, waiter.agent, waiter.name, partition.ticket)
            record.offer = offer_until()
            waiter.offered = key
            put('task_ticket', partition.ticket, waiter)
            wake(partition.ticket)
            return nil
        end

        if checks_left == 0 then
            return start
        end
        checks_left = checks_left - 1
        task.remove_waiter(partition.ticket)

        local first = scan(partition.from, partition.to, 1)[1]
        if first then
            partition.seq, partition.ticket = first[4], first[5]
            partitions[#partitions + 1] = partition
        end
        partition = task.pop_oldest(partitions)
    end
    return resume_at
end

-- Continues handing over a pending task from where an earlier transaction left off.
function task.hand_over_task(key, record)
    local paused_tag = pauses.find(record)
    if paused_tag then
        pauses.set_aside(paused_tag, key, record)
        return 'blocked'
    end

    if record.search or state.counts.task_waiters > 0 then
        local start = record.search or ''
        record.search = nil
        record.search = state.counts.task_waiters > 0 and task.offer_to_oldest_waiter(key, record, start) or nil
    end
    if record.status == 'pending' and wall > record.created_at then
        record.ready_since = wall
    end
    put('task', key, record)
    return 'pending'
end

-- Makes a task ready. It goes straight to the longest-waiting matching claim, or waits in its queues if there is none.
-- Returns 'pending' either way, or 'blocked' if it's paused.
function task.make_ready(key, record)
    record.status = 'pending'
    if record.search then
        record.search = nil
    end
    return task.hand_over_task(key, record)
end

-- Puts a task that was claimed under this ticket back into its queue, as if it had not been claimed.
function task.return_to_queue(key, ticket)
    local record = key and edit('task', key)
    if not record or record.ticket ~= ticket then
        return nil
    end

    task.end_claim(key, record)
    record.attempt = math.max(0, record.attempt - 1)
    task.make_ready(key, record)
    return key
end

-- Removes a claim from its wait queues because it didn't confirm its task in time. It rejoins at the back when it asks
-- again, so a sleeping waiter can't keep tasks from others.
function task.suspend_waiter(ticket)
    local waiter = edit('task_ticket', ticket)
    if waiter then
        waiter.offered = nil
        waiter.away = true
        waiter.seq = next_seq()
        put('task_ticket', ticket, waiter)
    end
end

-- Takes a claim out of its wait queues.
function task.remove_waiter(key)
    delete('task_ticket', key)
end

-- Times out a waiting claim that has reached its deadline.
function task.time_out_waiter(key)
    wake(key)
    task.remove_waiter(key)
end

-- Notifies a claim that a person or another agent has taken its task. If the task had only been offered, the claim asks
-- again and keeps its place in the queue.
function task.notify_claim(ticket, is_offer)
    if not ticket then
        return
    end

    local waiter = is_offer and edit('task_ticket', ticket)
    if waiter then
        waiter.offered = nil
        waiter.away = true
        put('task_ticket', ticket, waiter)
    end
    wake(ticket)
end
