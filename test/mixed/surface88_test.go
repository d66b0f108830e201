package mixed

import (
	"slices"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// Skein reports the version of Redis 8.8, so clients and tools must find the commands, directives
// and fields of INFO that Redis 8.8 has. What differs on purpose is listed below.
func TestSurfaceOfRedis88(t *testing.T) {
	if !*long {
		t.Skip("Redis 8.8 is tried with -long (make mixed)")
	}
	proc.Redis88.Program(t) // skips the test if there is none
	skein := proc.Skein(t)
	t.Run("COMMAND", func(t *testing.T) {
		compareCommandTables(t, proc.StartNode(t, skein), proc.Redis88, specDifferences88)
	})
	t.Run("CONFIG", func(t *testing.T) {
		compareSettings(t, settingsOf(t, skein), proc.Redis88, settingDifferences)
	})
	t.Run("INFO", func(t *testing.T) {
		compareInfo(t, infoOf(t, skein), proc.Redis88, slices.Concat(infoDifferences, infoDifferences88))
	})
}

var only88 = []proc.Real{proc.Redis88}

const syncslotsOfBoth = "Redis and Valkey use this name for different commands between servers"

var specDifferences88 = []specDifference{
	{only88, "there", "V*", "Redis lists the commands of vector sets in upper case"},
	{only88, "arguments", "bgsave bitcount client|kill client|list cluster|replicate cluster|setslot geosearch geosearchstore hsetex script|debug " +
		"shutdown zscan", "Skein has Valkey's options too"},
	{only88, "arguments", "xread xreadgroup", "Redis 8.10 has more options"},
	{only88, "arguments", "exec increx move sismember zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore", "Valkey 9.2 has more options"},
	{only88, "arity", "exec move sismember", "Valkey 9.2 has more options"},
	{only88, "keys of a call", "exec move sismember", "Valkey 9.2 has more options"},
	{only88, "flags", "exec", "in Valkey 9.2 its conditions may name keys"},
	{only88, "arity", "cluster|replicate", "NO ONE comes from Valkey"},
	{only88, "arguments", "georadiusbymember*", "ANY has the same version as in GEORADIUS"},
	{only88, "flags", "memory|malloc-stats memory|purge", "they need no data, so they run while it is loaded"},
	{only88, "flags", "cluster|migration", "it waits for other commands, which a transaction or script would hold up"},
	{only88, "since", "cluster|slot-stats cluster|syncslots", "these are Valkey's versions"},
	{only88, "arguments", "cluster|syncslots", syncslotsOfBoth},
	{only88, "doc_flags", "cluster|syncslots", syncslotsOfBoth},
	{only88, "flags", "cluster|syncslots", syncslotsOfBoth},
	{only88, "tips", "cluster|syncslots", syncslotsOfBoth},
}

var infoDifferences88 = []infoDifference{
	{false, "avg_pipeline_length* total_client_processing_events", "they count reads and commands, which depend on the wait for the start"},
	{false, "active_clients slowlog_commands_*", "they depend on the speed of the machine"},
}
