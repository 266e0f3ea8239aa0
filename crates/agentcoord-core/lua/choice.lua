-- choice: which ready tasks a claim takes. Mirrors src/machine/task/choice.rs.

-- How many ready tasks a claim considers, how many claimed tasks it compares them with, and the maximum number of lock
-- index entries that it compares each one with.
local TASKS_COMPARED = 16
local CLAIMS_COMPARED = 64
local LOCKS_COMPARED = 256
-- How many times claims may skip the first ready task.
local PASSES = 16

-- Returns the position of the first required word that isn't among the capabilities, if any.
function task.lacking(capabilities, words_required)
    for at, word in ipairs(words_required) do
        if not contains(capabilities, word) then
            return at
        end
    end
end

function task.covers(capabilities, required)
    return task.lacking(capabilities, required) == nil
end

-- Skips the combinations that need the missing word at `at`. Returns the start of the next possible match, if any.
function task.leap(list, at, capabilities)
    for last = at, 1, -1 do
        for _, capability in ipairs(capabilities) do
            if before(list[last], capability) then
                list[last] = capability
                return table.concat(list, '\31', 1, last)
            end
        end
    end
end

-- Returns the keys of the first `most` ready tasks among these index entries, in order. A task that has several of the
-- tags appears only once.
function task.first_of(entries, most)
    table.sort(entries, function(a, b)
        return before(a[4], b[4]) or (a[4] == b[4] and before(a[5], b[5]))
    end)
    local keys = {}
    for _, entry in ipairs(entries) do
        if #keys < most and keys[#keys] ~= entry[5] then
            keys[#keys + 1] = entry[5]
        end
    end
    return keys
end

-- Returns a ready task's index entry and the following entries with the same requirements, up to `most` in total.
function task.alike(tag, entry, most)
    if most == 1 then
        return {entry}
    end
    local _, to = under('ready', tag, entry[3])
    return scan(table.concat(entry, '\0'), to, most)
end

-- Returns the keys of the first `most` ready tasks that have any of the tags and need only these capabilities, in
-- order. Returns nil if the search would be too complex.
--
-- This costs one seek per tag if no pending task has requirements. Otherwise it costs one more for each combination of
-- these capabilities that a task requires, or that's a prefix of one. Other capabilities cost nothing. When more than
-- one task is wanted, the rest of each combination is read in one scan, and each entry counts as a seek.
function task.best(tags, capabilities, most)
    local found, left = {}, SEEKS_PER_STEP
    for _, tag in ipairs(#tags > 0 and tags or {''}) do
        local from, to = under('ready', tag)
        local entry = scan(from, to, 1)[1]
        while entry do
            local list = unwords(entry[3])
            local at, beyond = task.lacking(capabilities, list), nil
            if at then
                beyond = task.leap(list, at, capabilities)
            else
                local alike = task.alike(tag, entry, most)
                left = left - (#alike - 1)
                if left < 0 then
                    return nil
                end
                for _, fitting in ipairs(alike) do
                    found[#found + 1] = fitting
                end
                if #capabilities > 0 and state.counts.demanding > 0 then
                    beyond = entry[3] .. '\1'
                end
            end
            entry = nil
            if beyond then
                if left == 0 then
                    return nil
                end
                left = left - 1
                entry = scan('ready\0' .. tag .. '\0' .. beyond, to, 1)[1]
            end
        end
    end
    return task.first_of(found, most)
end

-- Returns the paths whose locks would cover this path: its enclosing subtrees and the path itself.
function task.covering(path)
    if string.sub(path, 1, 1) == '@' then
        return {path}
    end
    local file = string.sub(path, -1) == '/' and string.sub(path, 1, -2) or path
    local covering = {path, file .. '/'}
    for at in string.gmatch(file, '()/') do
        covering[#covering + 1] = string.sub(file, 1, at)
    end
    return covering
end

-- Adds paths to a set. `named` holds the paths and `covering` those that cover them, which avoids pairwise comparisons.
function task.add_paths(others, paths)
    for _, path in ipairs(paths) do
        others.named[path] = true
        for _, covering in ipairs(task.covering(path)) do
            others.covering[covering] = true
        end
    end
end

function task.overlap(others, paths)
    for _, path in ipairs(paths) do
        if others.covering[path] then
            return true
        end
        for _, covering in ipairs(task.covering(path)) do
            if others.named[covering] then
                return true
            end
        end
    end
    return false
end

-- Returns the paths of claimed tasks. A shell agent does one thing at a time, so its own tasks don't count, whereas a
-- process may work on all of its tasks at once.
function task.claimed_by_others(actor)
    local others, left = {named = {}, covering = {}}, CLAIMS_COMPARED
    for _, status in ipairs({'claimed', 'in_progress'}) do
        local entries = scan_under(left, 'status', status)
        left = left - #entries
        for _, entry in ipairs(entries) do
            local record = get('task', entry[4])
            local is_own = record.session == actor.id and actor.session.kind == 'shell'
            if record.touches and not is_own then
                task.add_paths(others, record.touches)
            end
        end
    end
    return others
end

-- Reserves a task's files for this claim, unless others have locked them or claimed tasks that touch them. Returns
-- whether it succeeded. `taken` holds the paths of those tasks.
function task.take_files(actor, record, taken)
    if (record.passed_over or 0) < PASSES then
        local path = owner.path(actor.id, actor.session)
        if task.overlap(taken, record.touches) or lock.is_held_by_others(path, record.touches, LOCKS_COMPARED) then
            return false
        end
    end
    task.add_paths(taken, record.touches)
    return true
end

-- Records that a claim skipped this task in favor of a newer one.
function task.pass_over(key)
    local record = edit('task', key)
    record.passed_over = (record.passed_over or 0) + 1
    put('task', key, record)
end

-- Returns the keys of up to `most` ready tasks for a claim to take. Each has one of the tags and needs only these
-- capabilities. Returns nil if the search would be too complex.
function task.choose(actor, tags, capabilities, most)
    local keys = task.best(tags, capabilities, most)
    if not keys then
        return nil
    end
    local free, passed, taken, priority, at = {}, {}, nil, nil, 1
    while at <= math.min(#keys, TASKS_COMPARED) and #free < most do
        local record = get('task', keys[at])
        priority = priority or record.priority
        if record.priority ~= priority then
            break
        end
        if record.touches then
            taken = taken or task.claimed_by_others(actor)
        end
        if not record.touches or task.take_files(actor, record, taken) then
            free[#free + 1] = keys[at]
        else
            if #passed == 0 then
                keys = task.best(tags, capabilities, math.max(most, TASKS_COMPARED)) or keys
            end
            passed[#passed + 1] = keys[at]
        end
        at = at + 1
    end
    if passed[1] and #free == most then
        task.pass_over(passed[1])
    end
    for _, key in ipairs(passed) do
        free[#free + 1] = key
    end
    for rest = at, #keys do
        free[#free + 1] = keys[rest]
    end
    return {unpack(free, 1, most)}
end
