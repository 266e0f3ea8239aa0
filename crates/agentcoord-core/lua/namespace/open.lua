#!lua
-- namespace/open: allows transactions again once the state has been copied in. Only applies if the namespace hasn't
-- been closed again and the generation is unchanged, meaning that there was no flush in between. The caller has checked
-- the server's run ID over the same connection.
-- returns {epoch, instance, generation, owner, schema, closed, run} after the call, with '' for missing fields

local META, HOT = unpack(KEYS)
local EPOCH, ATTEMPT, GENERATION, RUN_ID, BEGUN = unpack(ARGV)

local fields = {'epoch', 'instance', 'generation', 'owner', 'schema', 'closed', 'run'}
local meta = redis.call('HMGET', META, 'epoch', 'closed', 'attempt')
local is_complete = redis.call('HGET', HOT, BEGUN)

if meta[1] == EPOCH and meta[2] == '1' and meta[3] == ATTEMPT and is_complete then
    redis.call('HSET', META, 'generation', GENERATION, 'run', RUN_ID)
    redis.call('HDEL', META, 'closed', 'attempt')
    redis.call('HDEL', HOT, BEGUN)
end

meta = redis.call('HMGET', META, unpack(fields))
for i = 1, #fields do
    meta[i] = meta[i] or ''
end
return meta
