#!lua flags=allow-oom
-- namespace/trim: deletes a batch of the events before a given one, if the namespace is still the one that the caller
-- saw. In another instance or epoch, the same numbers may belong to other events.
-- returns the number of events deleted, or -1 if the namespace has changed

local META, EVENTS = unpack(KEYS)
local INSTANCE, EPOCH, FIRST_KEPT = unpack(ARGV)
local BATCH_SIZE = 10000

local instance, epoch = unpack(redis.call('HMGET', META, 'instance', 'epoch'))
if instance ~= INSTANCE or epoch ~= EPOCH then
    return -1
end

-- Redis can only limit an approximate trim, which leaves a few events for an exact one.
local deleted = redis.call('XTRIM', EVENTS, 'MINID', '~', FIRST_KEPT, 'LIMIT', BATCH_SIZE)
if deleted > 0 then
    return deleted
end
return redis.call('XTRIM', EVENTS, 'MINID', FIRST_KEPT)
