-- order: bytewise string comparison, which is how the index is sorted.

-- Returns whether a sorts before b bytewise, regardless of the server's locale.
local function before_by_bytes(a, b)
    for i = 1, math.min(#a, #b) do
        local x, y = string.byte(a, i), string.byte(b, i)
        if x ~= y then
            return x < y
        end
    end
    return #a < #b
end

local function before_by_locale(a, b)
    return a < b
end

-- Returns whether the server's locale sorts bytewise, as C and POSIX do. Lua's built-in comparison is fast, but it
-- follows the locale.
local function locale_is_bytewise()
    for byte = 1, 254 do
        local one, next_one = string.char(byte), string.char(byte + 1)
        if not (one < next_one and one .. next_one < next_one and next_one .. one < next_one .. next_one) then
            return false
        end
    end
    return 'aB' < 'aa' and 'B' < 'a'
end

-- Returns whether a sorts before b bytewise. Set on the first call.
local before
