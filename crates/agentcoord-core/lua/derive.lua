-- derive: the index entries and counts that are derived from records. Mirrors src/<noun>/record.rs.

derive.agent = {
    entries = function(key, record, emit)
        emit('id', 'agent', key)
        emit('name', record.name, key)
        emit('configured', record.base, record.key, key)
    end,
}

-- Counts a record as either open or finished.
local function count_final(counts, open, final, is_final, sign)
    local counter = is_final and final or open
    counts[counter] = (counts[counter] or 0) + sign
end

derive.session = {
    scope = function(process)
        return process.boot_id .. '/' .. format_int(process.pid_namespace)
    end,
    entries = function(key, record, emit)
        if not record.ended_at then
            emit('live', record.agent, key)
            emit('tree', (record.parent or '') .. key .. '/', key)
            emit('here', 'agent:' .. record.name, key)
            if record.role then
                emit('here', 'role:' .. record.role, key)
            end
            local process = record.process
            if process then
                emit('bound', derive.session.scope(process), format_int(process.pid), format_int(process.started), key)
            end
            emit('due', pad(record.due), 'session', key)
        elseif record.settling then
            emit('due', pad(0), 'session', key)
        else
            emit('final', 'session', pad(record.ended_at), key)
        end
    end,
    count = function(record, counts, sign)
        count_final(counts, 'sessions', 'ended', record.ended_at, sign)
    end,
}

-- The index entry kinds for holders and waiters.
local HOLDER_KIND_BY_MODE = {exclusive = 'h', shared = 'hs'}
local WAITER_KIND_BY_MODE = {exclusive = 'w', shared = 'ws'}
-- The entry kind for requests that wait without taking a lock. It sorts before the others.
local WATCHER_KIND = 'f'

local function count_subtrees(paths)
    local count = 0
    for _, path in ipairs(paths) do
        if string.sub(path, -1) == '/' then
            count = count + 1
        end
    end
    return count
end

derive.lock = {
    entries = function(key, record, emit)
        for _, path in ipairs(record.paths) do
            local kind = HOLDER_KIND_BY_MODE[record.mode]
            emit('path', path, kind, pad(record.number), key)
            emit('held', record.owner, path, kind, pad(record.number), key)
        end

        emit('own', record.session, 'lock', key)
        local at = record.offer or record.deadline
        if at then
            emit('due', pad(at), 'lock', key)
        end
    end,
    count = function(record, counts, sign)
        counts.locks = counts.locks + sign * #record.paths
        counts.subtrees = counts.subtrees + sign * count_subtrees(record.paths)
    end,
}

derive.lock_ticket = {
    entries = function(key, record, emit)
        emit('own', record.session, 'lock_ticket', key)
        if record.offered then
            return
        end

        if record.look ~= 'free' then
            emit('waits', record.owner, key)
            local kind = record.look and WATCHER_KIND or WAITER_KIND_BY_MODE[record.mode]
            for _, path in ipairs(record.paths) do
                emit('path', path, kind, pad(record.seq), key)
            end
        end
        if record.deadline then
            emit('due', pad(record.deadline), 'lock_ticket', key)
        end
    end,
    count = function(record, counts, sign)
        counts.lock_waiters = counts.lock_waiters + sign
        counts.subtrees = counts.subtrees + sign * count_subtrees(record.paths)
    end,
}

derive.handover = {
    entries = function(key, _, emit)
        emit('due', pad(0), 'handover', key)
    end,
}

-- Joins sorted words into one index part. Words contain no control characters, so the separator is safe, and a list
-- sorts before any list that it's a prefix of.
local function join_words(list)
    return list[1] and table.concat(list, '\31') or ''
end

local function split_words(joined)
    local list = {}
    for word in string.gmatch(joined, '[^\31]+') do
        list[#list + 1] = word
    end
    return list
end

-- What the tag that stands for a group starts with. No task stores such a tag.
task.GROUP_PREFIX = 'in-group:'

-- Returns the tags by which filters, pauses and claims find a task. The caller must not modify the list.
function task.selectors(record)
    if not record.membership then
        return record.tags
    end
    local selectors = {unpack(record.tags)}
    selectors[#selectors + 1] = task.GROUP_PREFIX .. record.membership.group
    return selectors
end

-- Returns whether claims without tags skip a task, because it's meant for its definition's handler.
function task.needs_tag(record)
    local definition = record.definition
    return definition and (record.tags[1] == definition or contains(record.tags, definition))
end

function task.is_parked(record)
    return record.status == 'blocked' and not (record.waits_for or record.is_in_line or record.paused_by)
end

task.PRIORITY_DIGITS = {'4', '3', '2', '1', '0'}

-- Returns a sort key: highest priority first, then first in, first out.
function task.rank(priority, seq)
    -- No two tasks have the same number, but most share its first digits and its last ones with others.
    local units = seq % 1000
    return task.PRIORITY_DIGITS[priority] .. memos.thousands[seq - units] .. memos.units[units]
end

function task.emit_group_entries(key, record, emit)
    local member, status = record.membership, record.status
    if not FINAL_STATUSES[status] or (member.replaces and task.has_failed(record)) then
        emit('open', member.group, pad(member.seq), key)
    end
    if record.is_in_line then
        -- A line is sorted like the queue, except that priorities mustn't change the order of ordered tasks.
        emit('line', member.group, task.rank(member.limit == 1 and limits.PRIORITY or record.priority, member.seq), key)
    end
end

derive.task = {
    tag_entries = function(key, record, emit)
        local selectors = task.selectors(record)
        for i = 1, #selectors do
            emit('tag', selectors[i], pad(record.membership and record.membership.seq or record.seq), key)
        end
    end,
    entries = function(key, record, emit)
        local status = record.status
        if record.session then
            emit('own', record.session, 'task', key)
            if record.touches then
                emit('touch', task.rank(record.priority, record.seq), key)
            end
        elseif status == 'pending' then
            local order, required = task.rank(record.priority, record.seq), join_words(record.requires)
            -- See FOR_DEFINITION in src/table/index.rs.
            emit('ready', '', task.needs_tag(record) and '\127' .. required or required, order, key)
            local selectors = task.selectors(record)
            for i = 1, #selectors do
                emit('ready', selectors[i], required, order, key)
            end
        else
            local order = task.rank(record.priority, record.seq)
            emit('status', status, order, key)
            if record.completed_at then
                emit('final', 'task', pad(record.completed_at), key)
                if record.unread then
                    emit('unread', pad(record.completed_at), key)
                end
            elseif record.paused_by then
                emit('paused', record.paused_by, order, key)
            elseif task.is_parked(record) then
                emit('parked', key)
            end
        end

        if record.is_plain then
            return
        end
        if record.membership then
            task.emit_group_entries(key, record, emit)
        end
        if record.holds_group then
            emit('cleanup', record.ending.group, key)
        end

        local at = record.search and 0 or record.offer or record.deadline
        if at then
            emit('due', pad(at), 'task', key)
        end
        if record.dependents_due then
            emit('due', pad(record.dependents_due), 'dependency', key)
        end
        if status == 'scheduled' then
            if record.retry_at then
                emit('due', pad(record.retry_at), 'task', key)
            elseif record.not_before then
                emit('cal', pad(record.not_before), 'task', key)
            end
        end
    end,
    count = function(record, counts, sign)
        local status = record.status
        counts[status] = counts[status] + sign
        if status == 'pending' and record.requires[1] then
            counts.demanding = counts.demanding + sign
        end
    end,
}

-- Returns whether a task that becomes ready may be assigned to a waiting claim.
local function is_queued(waiter)
    return not waiter.offered and not waiter.away
end

derive.task_ticket = {
    entries = function(key, record, emit)
        emit('own', record.session, 'task_ticket', key)
        if is_queued(record) then
            local capabilities = join_words(record.capabilities)
            for _, tag in ipairs(#record.tags > 0 and record.tags or {''}) do
                emit('want', tag, '', pad(record.seq), key)
                if capabilities ~= '' then
                    emit('want', tag, capabilities, pad(record.seq), key)
                end
            end
        end
        if record.deadline and not record.offered then
            emit('due', pad(record.deadline), 'task_ticket', key)
        end
    end,
    count = function(record, counts, sign)
        if is_queued(record) then
            counts.task_waiters = counts.task_waiters + sign
        end
    end,
}

derive.dependency = {
    entries = function(key, record, emit)
        emit('dep', record.dependency, record.state, key)
        emit('needs', record.dependent, key)
    end,
    count = function(record, counts, sign)
        if record.state ~= 'done' then
            counts.dependencies = counts.dependencies + sign
        end
    end,
}

derive.step = {
    entries = function(key, _, emit)
        emit('step', key)
    end,
}

derive.letter = {
    entries = function(key, record, emit)
        local id, number = string.match(key, '^([^/]*)/(.*)$')
        if record.key then
            emit('letter', record.chat and 'key:' .. record.chat or id, record.key, key)
        end
        if not record.is_read then
            local times = format_int(record.arrived) .. ' ' .. format_int(record.at)
            emit('arrival', id, pad(record.seq), pad(tonumber(number)), times, 'receive/' .. (record.topic or ''), key)
        end
    end,
}

derive.wait = {
    entries = function(key, record, emit)
        if record.check_at then
            emit('due', pad(record.check_at), 'wait', key)
        end
        local ended = record.ended
        if ended then
            local times = format_int(ended[2]) .. ' ' .. format_int(ended[3])
            emit('arrival', record.task, pad(ended[1]), pad(0), times, string.match(key, '/(.*)$'), key)
        end
    end,
}

local URGENCY = {high = 0, normal = 1, low = 2}
-- Larger than any sequence number, and used to sort newer threads first.
local NEWEST_FIRST = 1125899906842624

derive.thread = {
    entries = function(key, record, emit)
        emit('id', 'thread', key)

        local urgency = pad(URGENCY[record.priority])
        local newest = pad(NEWEST_FIRST - record.seq)
        emit('thread', record.status, urgency, newest, key)
        if record.status == 'resolved' and record.resolved_at then
            emit('final', 'thread', pad(record.resolved_at), key)
        end

        local seen = {}
        for _, tag in ipairs(record.tags) do
            if not seen[tag] then
                seen[tag] = true
                emit('tagged', tag, record.status, urgency, newest, key)
            end
        end
    end,
    count = function(record, counts, sign)
        count_final(counts, 'threads', 'resolved', record.status == 'resolved', sign)
    end,
}

derive.message = {
    entries = function(key, record, emit)
        for _, address in ipairs(record.to or {}) do
            emit('inbox', address, pad(record.seq), record.author, key)
        end
    end,
}

derive.approval = {
    entries = function(key, record, emit)
        emit('id', 'approval', key)
        emit('approval', record.status, pad(record.seq), key)
        if record.status == 'pending' then
            emit('due', pad(record.deadline), 'approval', key)
            if record.session then
                emit('asks', record.session, key)
            end
        elseif record.decided_at then
            emit('final', 'approval', pad(record.decided_at), key)
        end
    end,
    count = function(record, counts, sign)
        count_final(counts, 'approvals', 'decided', record.status ~= 'pending', sign)
    end,
}

derive.seal = {
    entries = function(key, record, emit)
        local latest = ''
        local authors = {}
        local kinds = {}
        local count = 0

        local function add_once(seen, part)
            if not seen[part] then
                seen[part], seen[#seen + 1] = true, part
            end
        end

        for time, author, kind in string.gmatch(record.labels or '', '(............)(....)(....)') do
            latest, count = time > latest and time or latest, count + 1
            add_once(authors, author)
            add_once(kinds, kind)
        end

        if count == limits.SEAL_RUN then
            emit('summary', pad(NEWEST_FIRST - key), latest, table.concat(authors, ' '), table.concat(kinds, ' '))
        end
    end,
}

derive.key = {
    entries = function(key, record, emit)
        emit('idle', pad(record.expires), 'key', key)
    end,
}

derive.client = {
    entries = function(key, record, emit)
        emit('idle', pad(record.expires), 'client', key)
    end,
}

local FINAL_COUNTERS = {thread = 'resolved', approval = 'decided', session = 'ended'}

-- Returns the number of finished records in a table.
local function finals(kind, counts)
    local count = kind == 'task' and counts.completed + counts.failed + counts.cancelled + counts.dead
    return math.max(0, count or counts[FINAL_COUNTERS[kind]] or 0)
end
