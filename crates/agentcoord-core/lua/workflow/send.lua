-- workflow/send: sends a message to an unfinished task, or to the one that has a key, which it creates if need be.
-- request {id, key, blob, trace_context, topic, start}
-- returns {key, duplicate}

local function refuse_blobs(first)
    for number = first, (#call_arguments - 3) / 2 do
        refused_blobs[number] = true
    end
end

-- Returns the short ID of the task that has been sent a message with this idempotency key, if any.
local function find_recipient(record, chat, used)
    chat = chat or (record.is_chat and record.key)
    local letter = record and list_keys(1, 'letter', record.id, used)[1]
        or chat and list_keys(1, 'letter', 'key:' .. chat, used)[1]
    return letter and resolve('task', string.match(letter, '^[^/]*'))
end

-- Returns the short ID of the key's task, or starts a new task if it can't receive a message.
local function find_or_start(key, holder, start, by)
    local options = start.options and start.options[1] or {}
    if not holder or not workflow.may_receive(holder) then
        options.rerun = true
        local created, is_repeat = task.create(start.tasks[1], by, options, false)
        if not is_repeat then
            return created.key
        end
        key = created.key
    elseif holder.definition ~= options.definition then
        refuse_policy('key_reused', key_kinds.TaskKey.prefix .. holder.key)
    end

    -- The message's blob comes first.
    refuse_blobs(2)
    return key
end

return run_transaction(function(request)
    local by = require_principal()
    local chat = request.start and request.start.tasks[1].key
    local key, record
    if chat then
        key, record = task.find_holder(chat)
    else
        key, record = resolve('task', request.id)
    end

    local recipient = request.key and find_recipient(record, chat, request.key)
    if recipient then
        refuse_blobs(1)
        return {key = recipient, duplicate = true}
    end

    if chat then
        key = find_or_start(key, record, request.start, by)
        record = edit('task', key)
        record.is_chat = true
    end
    if FINAL_STATUSES[record.status] then
        task.wrong_state(key, record, 'unfinished')
    elseif workflow.count_room(record) <= 0 then
        task.wrong_state(key, {status = 'full'}, 'below its limit of ' .. format_int(limits.TASK_MESSAGES) .. ' messages')
    end

    workflow.deliver(key, record, {{
        blob = request.blob, owner = request.id, by = by, at = wall, arrived = now, seq = next_seq(), key = request.key,
        trace_context = request.trace_context, topic = request.topic,
    }})
    return {key = key, duplicate = false}
end)
