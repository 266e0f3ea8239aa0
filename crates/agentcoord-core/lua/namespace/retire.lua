#!lua flags=allow-oom
-- namespace/retire: permanently closes a namespace so that it can be deleted, if it's still the one that the caller
-- saw. Unless it's only a copy, its shared state must also be unchanged, meaning that no transaction has run since. The
-- keys that clients look for are deleted immediately, so that no client mistakes the leftovers for a complete
-- namespace.
-- returns the number of keys deleted, or -1 if the namespace wasn't closed

local META, HOT = unpack(KEYS)
local INSTANCE, COPY, SEEN = unpack(ARGV)

local instance, leaving = unpack(redis.call('HMGET', META, 'instance', 'leaving'))
if instance ~= INSTANCE then
    return -1
end

if leaving ~= '1' then
    if COPY ~= '1' and (redis.call('HGET', HOT, 'state') or '') ~= SEEN then
        return -1
    end
    redis.call('HSET', META, 'closed', '1', 'leaving', '1')
end
return redis.call('UNLINK', unpack(KEYS, 2))
