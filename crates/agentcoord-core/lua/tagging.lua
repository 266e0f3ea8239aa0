-- tagging: the tags' lists, which are stored as src/task/tag_list.rs describes. Mirrors src/machine/task/tagging.rs.

-- Adds a task to the lists of these tags, or removes it. `seq` is the sequence number that it was created with.
function task.set_listed(key, tags, seq, is_listed)
    for i = 1, #tags do
        local tag = tags[i]
        if not groups.parse_tag(tag) then
            local number = format_int(math.floor(seq / limits.TAG_PAGE_SEQS))
            local name = key_kinds.TagPage.prefix .. format_int(#tag) .. ':' .. tag .. '/' .. number
            local page = get('key', name)
            local listed = page and page.key or ','
            local first, last = listed:find(',' .. key .. ',', 1, true)

            if (first ~= nil) ~= is_listed then
                listed = is_listed and listed .. key .. ',' or listed:sub(1, first) .. listed:sub(last + 1)
                if listed == ',' then
                    delete('key', name)
                else
                    put('key', name, {key = listed, digest = '', expires = limits.NEVER})
                end
            end
        end
    end
end
