-- task/withdraw: undoes a claim that its caller has abandoned, or voids one that arrives late.
-- request {request, confirm}
-- returns {key?}

-- Returns the task that a claim or confirm request was granted.
local function find_claimed_key(number)
    local reply = find_reply_or_void(number)
    local claim = reply and reply.claimed
    return claim and claim.key
end

return run_transaction(function(request)
    local ticket = ticket_for(request.request)

    local returned_key = nil
    if request.confirm then
        returned_key = task.return_to_queue(find_claimed_key(request.confirm), ticket)
    end
    returned_key = task.return_to_queue(find_claimed_key(request.request), ticket) or returned_key

    local waiter = get('task_ticket', ticket)
    if waiter then
        delete('task_ticket', ticket)
        returned_key = task.return_to_queue(waiter.offered, ticket) or returned_key
    end
    return {key = returned_key}
end)
