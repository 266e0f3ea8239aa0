-- board/open: opens a thread, optionally with a first message.
-- request {id, title, priority, tags, link, message, to, mentions, key, digest}
-- returns {thread, messages, duplicate, away}

return run_transaction(function(request)
    local author = require_principal()
    local idempotency_key = request.key and key_kinds.ThreadKey.prefix .. request.key
    local posted = board.find_earlier_post(idempotency_key, request.digest)
    if posted then
        return posted
    end

    local addressees = board.resolve_addressees(request.to, request.mentions)
    local key = allocate_key('thread', request.id)
    local thread = {
        id = request.id, seq = next_seq(), title = request.title, status = 'active', priority = request.priority,
        tags = request.tags, posted_by = author, posted_at = wall, count = 0, link = request.link,
        audience = board.has_inbox(author) and {author} or nil,
    }

    local away = {}
    if request.message then
        away = board.append_message(key, thread, request.message, author, addressees)
    end

    put_key_record(idempotency_key, key .. '/' .. format_int(thread.count), request.digest, limits.KEY_TTL)
    return board.put_thread(key, thread, away)
end)
