-- dispatch: matches tasks and claims. Mirrors src/machine/task/dispatch.rs.

-- Waiting claims take turns checking for due items, this many milliseconds apart. The more claims are waiting, the less
-- often each one checks.
task.CHECKS_APART = 10

-- Assigns a task to a session. Changes the record, but doesn't put it.
function task.take(record, session, agent, name, ticket)
    record.status = 'claimed'
    record.attempt = record.attempt + 1
    record.token = next_token()
    record.session = session
    record.agent = agent
    record.name = name
    record.ticket = ticket
    record.claimed_at = wall
    record.note = nil
    record.percent = nil
    record.search = nil
    record.passed_over = nil
end

-- Stores a claimed task and returns its claim. The task is included in the reply.
function task.claimed(key, record, wish)
    local lease = wish.lease or record.lease or wish.fallback
    record.deadline = lease and now + lease
    put('task', key, record)
    claimed_tasks[#claimed_tasks + 1] = key
    return {key = key, attempt = record.attempt, token = record.token or 0}
end

-- Returns the reply to a waiting claim. An overdue claim may free up a matching task.
function task.queued(ticket, waiter)
    local at = math.max(state.next_due, now + state.counts.task_waiters * task.CHECKS_APART)
    at = math.min(at, waiter.deadline or NEVER)
    return {queued = {ticket = ticket, tick_in = at < NEVER and math.max(0, at - now) or nil}}
end

-- Assigns a task to the acting session.
function task.assign(actor, key, record, wish)
    task.take(record, actor.id, actor.session.agent, actor.session.name, ticket_of(request))
    return task.claimed(key, record, wish)
end

-- Returns the partitions of the waiting lines whose claims match a task, each as {seq, ticket, from, to} with its first
-- claim. Also returns where to resume if this step can't check them all. A partition holds the claims of agents with
-- the same capabilities.
function task.parts_of_lines(record, start)
    local found = {}
    local function parts_of(tag)
        if empty_lines[tag] then
            return
        end
        -- Every claim in a line is also listed in the partition for no capabilities.
        local all_claims, to = under('want', tag, '')
        local from = all_claims
        if #record.requires > 0 then
            from = to
            to = 'want\0' .. tag .. '\1'
        end
        if before(from, start) then
            from = start
        end
        while before(from, to) do
            if seeks_left == 0 then
                return from
            end
            seeks_left = seeks_left - 1
            local first = scan(from, to, 1)[1]
            if not first then
                empty_lines[tag] = from == all_claims
                return
            end
            local part_from, part_to = under('want', tag, first[3])
            from = part_to
            if task.covers(unwords(first[3]), record.requires) then
                found[#found + 1] = {seq = first[4], ticket = first[5], from = part_from, to = part_to}
            end
        end
    end
    local reached = parts_of('')
    for _, tag in ipairs(record.tags) do
        reached = reached or parts_of(tag)
    end
    return found, reached
end

-- Removes and returns the partition with the longest-waiting claim.
function task.oldest_of(found)
    local best
    for at, part in ipairs(found) do
        local other = found[best]
        if not other or before(part.seq, other.seq) or (part.seq == other.seq and before(part.ticket, other.ticket)) then
            best = at
        end
    end
    return best and table.remove(found, best)
end

-- Offers a task to the longest-waiting matching claim. Returns where to resume if this step can't check them all.
function task.offer(key, record, start)
    local found, reached = task.parts_of_lines(record, start)
    local part = task.oldest_of(found)
    while part do
        local waiter = edit('task_ticket', part.ticket)
        if waiter and live_session(waiter.session) then
            task.take(record, waiter.session, waiter.agent, waiter.name, part.ticket)
            record.offer = offer_until()
            waiter.offered = key
            put('task_ticket', part.ticket, waiter)
            wake(part.ticket)
            return nil
        end
        if checks_left == 0 then
            return start
        end
        checks_left = checks_left - 1
        task.drop_ticket(part.ticket)
        local first = scan(part.from, part.to, 1)[1]
        if first then
            part.seq, part.ticket = first[4], first[5]
            found[#found + 1] = part
        end
        part = task.oldest_of(found)
    end
    return reached
end

-- Continues handing over a pending task from where an earlier step left off.
function task.hand_over(key, record)
    local start = record.search or ''
    record.search = nil
    if state.counts.task_waiters > 0 then
        record.search = task.offer(key, record, start)
    end
    put('task', key, record)
end

-- Makes a task ready. It goes straight to the longest-waiting matching claim, or waits in its queues if there is none.
function task.ready(key, record)
    record.status = 'pending'
    record.search = nil
    task.hand_over(key, record)
end

-- Removes a claim from its lines because it didn't confirm its task in time. It rejoins at the back when it asks again,
-- so a sleeping waiter can't keep tasks from others.
function task.miss(ticket)
    local waiter = edit('task_ticket', ticket)
    if waiter then
        waiter.offered = nil
        waiter.away = true
        waiter.seq = next_seq()
        put('task_ticket', ticket, waiter)
    end
end

-- Takes a claim out of its lines.
function task.drop_ticket(key)
    delete('task_ticket', key)
end

-- Times out a waiting claim that has reached its deadline.
function task.give_up(key)
    wake(key)
    task.drop_ticket(key)
end

-- Notifies a claim that a person or another agent has taken its task. If the task had only been offered, the claim asks
-- again and keeps its place in line.
function task.tell(ticket, is_offer)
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
