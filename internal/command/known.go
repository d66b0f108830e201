package command

import (
	"strings"
	"sync"
)

// knownCommands are the commands of Redis up to 8.12 and Valkey up to 9.2, and this server's
// own that belong to no value type. A configuration may remove or rename any of them. Any
// other name is a typing error, which would leave a command open that its owner believes closed. The last line has the
// subcommands and categories that ACL rules may name although this server lacks them.
const knownCommands = `
	acl append asking auth bgrewriteaof bgsave bitcount bitfield bitfield_ro bitop bitpos blmove blmpop blpop brpop brpoplpush bzmpop
	bzpopmax bzpopmin client cluster clusterscan command commandlog config copy dbsize debug decr decrby del delifeq discard dump echo
	eval eval_ro evalsha evalsha_ro exec exists expire expireat expiretime failover fcall fcall_ro flushall flushdb function geoadd
	geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore get getbit getdel
	getex getrange getset hdel hello hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys hlen
	hmget hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen httl hvals incr incrby
	incrbyfloat info keys lastsave latency lcs lindex linsert llen lmove lmpop lolwut lpop lpos lpush lpushx lrange lrem lset ltrim
	memory mget migrate module monitor move mset msetex msetnx multi object persist pexpire pexpireat pexpiretime pfadd pfcount
	pfdebug pfmerge pfselftest ping psetex psubscribe psync pttl publish pubsub punsubscribe quit randomkey readonly readwrite rename
	renamenx replconf replicaof reset restore restore-asking role rpop rpoplpush rpush rpushx sadd save scan scard script sdiff
	sdiffstore select set setbit setex setnx setrange shutdown sinter sintercard sinterstore sismember slaveof slowlog smembers
	smismember smove sort sort_ro spop spublish srandmember srem sscan ssubscribe strlen subscribe substr sunion sunionstore
	sunsubscribe swapdb sync time touch ttl type unlink unsubscribe unwatch vadd vcard vdim vemb vgetattr vinfo vismember vlinks
	vrandmember vrem vsetattr vsim wait waitaof watch xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread
	xreadgroup xrevrange xsetid xtrim zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop zmscore
	zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank
	zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore
	arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop arring arscan arseek
	arset delex digest hotkeys increx pindb sentinel trimslots vrange xackdel xcfgset xdelex xidmprecord xnack
	backup blmovem himport lmovem sdiffcard sunioncard
	bitconvert bitrangeintarray bitroarop bless bzmove saddex sexpire sexpireat sexpiretime spersist spexpire spexpireat spexpiretime
	spttl sttl zmove zmovemember
	phdel phget phgetall phmget phmset phpathcount phpathdel phpathexists phpathscan phprefixes phscan phset
	acl|digest config|info @pathhash
`

// KnownNames returns those names, and those of the given commands.
func KnownNames(more ...*Spec) map[string]bool {
	names := make(map[string]bool)
	for name := range strings.FieldsSeq(knownCommands) {
		names[name] = true
	}
	for _, spec := range more {
		names[spec.Name] = true
	}
	return names
}

var known = sync.OnceValue(func() map[string]bool { return KnownNames() })

// Known reports whether a name, in lower case, is in that list. Callers look in their command
// table first.
func Known(name string) bool { return known()[name] }
