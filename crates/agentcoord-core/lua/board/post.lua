-- board/post: appends a message to a thread.
-- request {thread, message, to, mentions, status, key, digest}
-- returns {thread, messages, duplicate, away}

return run_transaction(function(request)
    local author = require_principal()
    local idempotency_key = request.key and key_kinds.MessageKey.prefix .. request.key
    local posted = board.find_earlier_post(idempotency_key, request.digest)
    if posted then
        return posted
    end

    local key, thread = resolve('thread', request.thread)
    local addressees = board.resolve_addressees(request.to, request.mentions)
    local away = board.append_message(key, thread, request.message, author, addressees)
    board.set_status(thread, request.status)

    put_key_record(idempotency_key, key .. '/' .. format_int(thread.count), request.digest, limits.KEY_TTL)
    return board.put_thread(key, thread, away)
end)
