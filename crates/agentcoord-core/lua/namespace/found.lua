#!lua
-- namespace/found: writes a namespace's meta record if it doesn't have one, and returns the current record.
-- returns {epoch, instance, generation, owner, schema, closed, run}, with '' for missing fields

local META = unpack(KEYS)
local EPOCH, INSTANCE, GENERATION, OWNER, SCHEMA, RUN = unpack(ARGV)

if redis.call('EXISTS', META) == 0 then
    redis.call('HSET', META, 'epoch', EPOCH, 'instance', INSTANCE, 'generation', GENERATION, 'owner', OWNER,
        'schema', SCHEMA, 'run', RUN)
end

local meta = redis.call('HMGET', META, 'epoch', 'instance', 'generation', 'owner', 'schema', 'closed', 'run')
for i = 1, 7 do
    meta[i] = meta[i] or ''
end
return meta
