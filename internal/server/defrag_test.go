package server

import "testing"

// Goal: the defragmenter follows its switch, returns the holes, and changes no data.
func TestDefragmenter(t *testing.T) {
	start(t, serverCommand, "--activedefrag", "no", "--active-defrag-ignore-bytes", "1mb", "--active-defrag-cycle-min", "99",
		"--active-defrag-cycle-max", "99").expect(t, `
		DBSIZE ~> :0
		EVAL 'for i = 1, 20000 do redis.call("SET", i, string.rep("s", 500) .. i) redis.call("HSET", "h", i, string.rep("h", 900) .. i) end' 0
		EVAL 'for i = 1, 20000 do if i % 10 ~= 0 then redis.call("DEL", i) redis.call("HDEL", "h", i) end end' 0
		INFO memory => allocator_frag_ratio:([5-9]|[1-9][0-9])\.
		INFO stats => active_defrag_hits:0\b
		CONFIG SET activedefrag yes => OK
		INFO memory ~> allocator_frag_ratio:1\.
		INFO stats => active_defrag_key_hits:[1-9]
		EVAL 'local n = 0 for i = 10, 20000, 10 do if redis.call("GET", i) == string.rep("s", 500) .. i and redis.call("HGET", "h", i) == string.rep("h", 900) .. i then n = n + 1 end end return n' 0 => ^:2000`)
}

// Goal: the documents that outlast the others of their size do not keep the holes around them.
func TestDefragmenterMovesIndexes(t *testing.T) {
	start(t, serverCommand, "--activedefrag", "no", "--active-defrag-ignore-bytes", "1mb", "--active-defrag-cycle-min", "99",
		"--active-defrag-cycle-max", "99").expect(t, `
		DBSIZE ~> :0
		FT.CREATE i SCHEMA text TEXT SORTABLE => OK
		EVAL 'for i = 1, 10000 do redis.call("HSET", i, "text", string.rep("s", 2000)) end' 0
		FT.SEARCH i * LIMIT 0 0 => :10000
		EVAL 'for i = 1, 10000 do if i % 5 == 0 then redis.call("HSET", i, "other", 1) else redis.call("HSET", i, "text", "short") end end' 0
		INFO memory => allocator_frag_ratio:[3-9]\.
		CONFIG SET activedefrag yes => OK
		INFO memory ~> allocator_frag_ratio:1\.[0-4]
		FT.SEARCH i ss* LIMIT 0 0 => :2000`)
}
