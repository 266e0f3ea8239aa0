-- order: bytewise string comparison, which is how the index is sorted.

-- Returns whether a sorts before b bytewise, regardless of the server's locale.
local function sorts_before_bytewise(a, b)
    for i = 1, math.min(#a, #b) do
        local x = string.byte(a, i)
        local y = string.byte(b, i)
        if x ~= y then
            return x < y
        end
    end
    return #a < #b
end

local function sorts_before_in_locale(a, b)
    return a < b
end

-- Returns whether the server's locale sorts bytewise, as C and POSIX do. Lua's built-in comparison is fast, but it
-- follows the locale.
local function is_locale_bytewise()
    for byte = 1, 254 do
        local char = string.char(byte)
        local next_char = string.char(byte + 1)
        if not (char < next_char and char .. next_char < next_char and next_char .. char < next_char .. next_char) then
            return false
        end
    end
    return 'aB' < 'aa' and 'B' < 'a'
end

-- Returns whether a sorts before b bytewise. Set on the first call.
local sorts_before
