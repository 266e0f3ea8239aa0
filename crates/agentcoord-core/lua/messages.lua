-- messages: the messages to a task, and those that a chat hasn't read. Mirrors src/machine/workflow/messages.rs.

-- What a chat's successor takes over from it.
workflow.COPIED_FIELDS = {
    'title', 'priority', 'tags', 'requires', 'max_attempts', 'has_default_attempts', 'created_by', 'definition',
    'input_size', 'has_description', 'lease', 'backoff', 'touches', 'key', 'cleanup', 'cleanup_attempts',
}

function workflow.letter_name(id, number)
    return id .. '/' .. format_int(number)
end

function workflow.count_room(record)
    return limits.TASK_MESSAGES - (record.messages_sent or 0)
end

-- A task that's stuck behind a lost dependency is as good as finished.
function workflow.may_receive(record)
    return not FINAL_STATUSES[record.status] and not record.lost
end

-- Adds messages to an unfinished task, and puts the task.
function workflow.deliver(key, record, letters)
    local id, sent, chat = record.id, record.messages_sent or 0, record.is_chat and record.key
    record.messages_sent = sent + #letters
    put('task', key, record)

    for i, letter in ipairs(letters) do
        letter.chat = chat
        put('letter', workflow.letter_name(id, sent + i), letter)
        workflow.announce(key, letter.topic or '')
    end
end

function workflow.mark_read(id, number, is_read)
    local name = workflow.letter_name(id, number)
    local letter = edit('letter', name)
    if letter then
        letter.is_read = is_read
        put('letter', name, letter)
    end
end

-- Returns the short ID of the task that continues a completed chat. That's a new one, unless a rerun has taken the key.
function workflow.find_successor(key, chat)
    local other, holder = task.find_holder(chat.key)
    if other and other ~= key then
        return workflow.may_receive(holder) and holder.definition == chat.definition and other
    end

    local next_key, seq = cleanups.choose_key(chat.id)
    local id, member = next_key .. string.sub(chat.id, limits.SHORT_ID + 1), chat.membership
    local fields = {
        id = id, seq = seq, created_at = wall, status = 'pending', attempt = 0, crashes = 0,
        membership = member and {group = member.group, limit = member.limit, seq = seq},
    }
    for _, field in ipairs(workflow.COPIED_FIELDS) do
        fields[field] = chat[field]
    end

    local source, target = 'task/' .. (chat.input_id or chat.id), 'task/' .. id
    if chat.input_size then
        workflow.copy_blob(source .. '/input', target .. '/input')
    end
    if chat.has_description then
        local description = chat.text and 'task/' .. chat.id .. '/' .. chat.text or source .. '/description'
        workflow.copy_blob(description, target .. '/description')
    end

    local digest = ''
    for _, kind in ipairs({key_kinds.TaskKey, key_kinds.KeptTaskKey}) do
        local used = get('key', kind.prefix .. chat.key)
        if used then
            digest = used.digest
            delete('key', kind.prefix .. chat.key)
        end
    end
    put_key_record(key_kinds.TaskKey.prefix .. chat.key, next_key, digest, limits.KEY_TTL)

    task.enqueue(next_key, copy('task', fields))
    return next_key
end

-- Gives a finished chat's unread messages to the next task with its key, or else lists it for a person.
function workflow.pass_on_unread(key)
    local chat, unread = get('task', key), {}
    for _, entry in ipairs(chat and workflow.list_arrivals(chat.id) or {}) do
        if tonumber(entry[4]) > 0 then
            unread[#unread + 1] = entry[7]
        end
    end
    if not unread[1] or not FINAL_STATUSES[chat.status] then
        return
    end

    -- A handler that never reads a message would start successors forever.
    local next_key = chat.status == 'completed' and #unread < chat.messages_sent and workflow.find_successor(key, chat)
    local successor = next_key and edit('task', next_key)
    if not successor or workflow.count_room(successor) < #unread then
        return update_task(key, 'unread', #unread)
    end

    local letters = {}
    for i, name in ipairs(unread) do
        letters[i] = edit('letter', name)
        delete('letter', name)
    end
    successor.is_chat = true
    workflow.deliver(next_key, successor, letters)
end

function workflow.delete_messages(record)
    for number = 1, record.messages_sent do
        local name = workflow.letter_name(record.id, number)
        local letter = get('letter', name)
        if letter then
            delete_blob('task', letter.owner, letter.blob)
            delete('letter', name)
        end
    end
end
