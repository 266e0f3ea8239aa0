-- board/update: changes a thread's state, priority or tags.
-- request {thread, status, priority, tags}
-- returns {thread, messages, duplicate, away}

return run_transaction(function(request)
    require_principal()
    local key, thread = resolve('thread', request.thread)

    board.set_status(thread, request.status)
    thread.priority = request.priority or thread.priority
    thread.tags = request.tags or thread.tags
    return board.put_thread(key, thread, {})
end)
