-- choice: which ready tasks a claim takes. Mirrors src/machine/task/choice.rs.

-- Returns the position of the first required word that isn't among the capabilities, if any.
function task.find_missing_capability(capabilities, required)
    for position, word in ipairs(required) do
        if not contains(capabilities, word) then
            return position
        end
    end
end

function task.has_capabilities(capabilities, required)
    return task.find_missing_capability(capabilities, required) == nil
end

-- Skips the combinations that need the missing word at `position`. Returns where the next possible match starts.
function task.next_combination(required, position, capabilities)
    for last = position, 1, -1 do
        for _, capability in ipairs(capabilities) do
            if sorts_before(required[last], capability) then
                required[last] = capability
                return table.concat(required, '\31', 1, last)
            end
        end
    end
end

-- A ready task's rank is the end of its index entry: the priority's digit, the padded sequence number, a separator and
-- the key. Tasks are claimed in the order of their ranks.
task.KEY_POSITION_IN_RANK = PADDED_WIDTH + 3

-- Merges two sorted lists of ranks, and returns the first `limit`. A task that's in both appears only once.
function task.merge_ranks(ranks, others, limit)
    if #ranks == 0 then
        return others
    end

    local merged = {}
    local position, other_position = 1, 1
    while #merged < limit and (ranks[position] or others[other_position]) do
        local rank, other = ranks[position], others[other_position]
        local first = (not rank or other and sorts_before(other, rank)) and other or rank
        merged[#merged + 1] = first

        if rank == first then
            position = position + 1
        end
        if other == first then
            other_position = other_position + 1
        end
    end
    return merged
end

-- Returns the ranks of a ready task and the following tasks with the same requirements, up to `limit` in total.
function task.scan_combination(tag, entry, limit)
    local first_rank = join(entry[4], entry[5])
    if limit == 1 then
        return {first_rank}
    end

    local prefix, to = under('ready', tag, entry[3])
    local ranks = scan_unsplit(prefix .. first_rank, to, limit)
    for i = 1, #ranks do
        ranks[i] = ranks[i]:sub(#prefix + 1)
    end
    return ranks
end

-- Returns the keys of the first `limit` ready tasks that have any of the tags and need only these capabilities, in
-- order. Returns nil if the search would be too complex.
--
-- This costs one seek per tag if no pending task has requirements. Otherwise it costs one more for each combination of
-- these capabilities that a task requires, or that's a prefix of one. Other capabilities cost nothing. When more than
-- one task is wanted, the rest of each combination is read in one scan, and each entry counts as a seek.
function task.find_best_tasks(tags, capabilities, limit)
    local ranks = {}
    local seek_budget = limits.SEEKS_PER_STEP

    for _, tag in ipairs(#tags > 0 and tags or {''}) do
        local from, to = under('ready', tag)
        local entry = scan(from, to, 1)[1]
        while entry do
            local required = split_words(entry[3])
            local position = task.find_missing_capability(capabilities, required)
            local seek_to
            if position then
                seek_to = task.next_combination(required, position, capabilities)
            else
                local matching = task.scan_combination(tag, entry, limit)
                seek_budget = seek_budget - (#matching - 1)
                if seek_budget < 0 then
                    return nil
                end
                ranks = task.merge_ranks(ranks, matching, limit)
                if #capabilities > 0 and state.counts.demanding > 0 then
                    seek_to = entry[3] .. '\1'
                end
            end

            if not seek_to then
                entry = nil
            else
                if seek_budget == 0 then
                    return nil
                end
                seek_budget = seek_budget - 1
                entry = scan('ready\0' .. tag .. '\0' .. seek_to, to, 1)[1]
            end
        end
    end

    local keys = {}
    for i = 1, #ranks do
        keys[i] = ranks[i]:sub(task.KEY_POSITION_IN_RANK)
    end
    return keys
end

-- Returns the paths whose locks would cover this path: its enclosing subtrees and the path itself.
function task.covering(path)
    if string.sub(path, 1, 1) == '@' then
        return {path}
    end

    local file = string.sub(path, -1) == '/' and string.sub(path, 1, -2) or path
    local covering = {path, file .. '/'}
    for slash in string.gmatch(file, '()/') do
        covering[#covering + 1] = string.sub(file, 1, slash)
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

function task.overlaps(others, paths)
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
function task.paths_claimed_by_others(actor)
    local others = {named = {}, covering = {}}
    for _, key in ipairs(list_keys(limits.CLAIMS_COMPARED, 'touch')) do
        local record = get('task', key)
        if record.session ~= actor.id or actor.session.kind ~= 'shell' then
            task.add_paths(others, record.touches)
        end
    end
    return others
end

-- Reserves a task's files for this claim, unless others have locked them or claimed tasks that touch them. Returns
-- whether it succeeded. `reserved` holds the paths of those tasks.
function task.reserve_files(actor, record, reserved)
    if (record.passed_over or 0) < limits.PASSES then
        local path = owner.path(actor.id, actor.session)
        local is_reserved = task.overlaps(reserved, record.touches)
        if is_reserved or lock.is_held_by_others(path, record.touches, limits.LOCKS_COMPARED) then
            return false
        end
    end
    task.add_paths(reserved, record.touches)
    return true
end

-- Records that a claim skipped this task in favor of a newer one.
function task.record_skip(key)
    local record = edit('task', key)
    record.passed_over = (record.passed_over or 0) + 1
    put('task', key, record)
end

-- Moves any paused tasks aside, and skips those that are being cancelled. Returns the keys of the others, and whether
-- any were in the way.
function task.keep_startable(keys)
    local startable = {}
    for _, key in ipairs(keys) do
        local tag = pauses.find(get('task', key))
        if tag then
            pauses.set_aside(tag, key, edit('task', key))
            lines.sweep_later(tag)
        elseif not task.is_being_cancelled(key) then
            startable[#startable + 1] = key
        end
    end
    return startable, #startable < #keys
end

-- Returns the keys of up to `limit` ready tasks for a claim to take. Each has one of the tags and needs only these
-- capabilities. Also returns whether any others were in the way. Returns nil if the search would be too complex.
function task.choose_tasks(actor, tags, capabilities, limit)
    local keys = task.find_best_tasks(tags, capabilities, limit)
    if not keys then
        return nil
    end

    prefetch('task', keys)
    local uncontended = new_list()
    local skipped = {}
    local reserved
    local priority
    local position = 1

    while keys[position] and position <= limits.TASKS_COMPARED and #uncontended < limit do
        local record = get('task', keys[position])
        priority = priority or record.priority
        if record.priority ~= priority then
            break
        end

        if record.touches then
            reserved = reserved or task.paths_claimed_by_others(actor)
        end
        if not record.touches or task.reserve_files(actor, record, reserved) then
            uncontended[#uncontended + 1] = keys[position]
        else
            if #skipped == 0 then
                local longer_limit = math.max(limit, limits.TASKS_COMPARED)
                keys = task.find_best_tasks(tags, capabilities, longer_limit) or keys
            end
            skipped[#skipped + 1] = keys[position]
        end
        position = position + 1
    end

    if skipped[1] and #uncontended == limit then
        task.record_skip(skipped[1])
    end

    for _, key in ipairs(skipped) do
        uncontended[#uncontended + 1] = key
    end
    for rest = position, #keys do
        uncontended[#uncontended + 1] = keys[rest]
    end

    local chosen = {unpack(uncontended, 1, limit)}
    if chosen[1] and (pauses.exist() or state.next_due == 0) then
        return task.keep_startable(chosen)
    end
    return chosen, false
end
