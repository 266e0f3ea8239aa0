#!lua flags=allow-oom
-- namespace/abandon: undoes the close of a conversion that has failed, so that the release that stored the data can use
-- it again. Only applies if the namespace hasn't been opened or closed again since.
-- returns 1 if it has opened the namespace, and otherwise 0

local META = unpack(KEYS)
local EPOCH = unpack(ARGV)

local epoch, closed, attempt, leaving, generation, earlier, earlier_schema =
    unpack(redis.call('HMGET', META, 'epoch', 'closed', 'attempt', 'leaving', 'generation', 'earlier', 'earlier_schema'))
-- A conversion uses its epoch as the number of its attempt.
if epoch ~= EPOCH or closed ~= '1' or attempt ~= EPOCH or leaving then
    return 0
end

if generation == earlier then
    redis.call('HSET', META, 'schema', earlier_schema)
    redis.call('HDEL', META, 'earlier', 'earlier_schema')
end
redis.call('HDEL', META, 'closed', 'attempt')
return 1
