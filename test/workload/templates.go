package workload

// templates holds the forms in which Random calls each write command. A word is sent as it
// is, except for these:
//
//	$s $c $h $l $S $z $g $p $x  a key for strings, counters, hashes, lists, sets, sorted sets,
//	                            places, HyperLogLogs or streams; now and then of another type
//	$a                          a key for arrays
//	$k                          a key of any type
//	$v $m                       a value; a member or field
//	$n $i $f                    a number from 1 to 5; an index from -5 to 5; a fraction
//	$id $next                   a stream ID that may exist; one above all that were used
//	$at $atms $ttl $ttlms       expiry times, absolute and relative, all days away
//	$db $otherdb                the client's two databases
//	$tag...                     the hash tag of the call's keys, followed by the rest of the word
//	$payload $lib $source       a DUMP payload; the client's function library, and code for it
//	a|b                         one of the choices; an empty choice leaves the word out
//
// Relative times are far below absolute ones, so that GT and LT decide the same on every server.
var templates = map[string][]string{
	"append":         {"APPEND $s $v"},
	"ardel":          {"ARDEL $a $m $m"},
	"ardelrange":     {"ARDELRANGE $a $m $m"},
	"arinsert":       {"ARINSERT $a $v"},
	"armset":         {"ARMSET $a $m $v 900 $f"},
	"arring":         {"ARRING $a $n $v $v"},
	"arseek":         {"ARSEEK $a $m"},
	"arset":          {"ARSET $a $m $v $i"},
	"json.arrappend": {`JSON.ARRAPPEND $tagjson .l 3 4`},
	"json.arrinsert": {`JSON.ARRINSERT $tagjson .l 0 5.5`},
	"json.arrpop":    {`JSON.ARRPOP $tagjson .l`},
	"json.arrtrim":   {`JSON.ARRTRIM $tagjson .l 1 1`},
	"json.clear":     {`JSON.CLEAR $tagjson .l`},
	"json.del":       {`JSON.DEL $tagjson .n`},
	"json.forget":    {`JSON.FORGET $tagjson .s`},
	"json.merge":     {`JSON.MERGE $tagjson . {"n":null,"m":1}`},
	"json.numincrby": {`JSON.NUMINCRBY $tagjson .n 2`},
	"json.nummultby": {`JSON.NUMMULTBY $tagjson .n 1`},
	"json.numpowby":  {`JSON.NUMPOWBY $tagjson .n 1`},
	"json.strappend": {`JSON.STRAPPEND $tagjson .s "b"`},
	"json.toggle":    {`JSON.TOGGLE $tagjson .t`},
	"json.set":       {`JSON.SET $tagjson . {"n":1,"l":[1,2],"s":"a","t":true}`, "JSON.SET $tagjson .n $i"},
	"json.mset":      {"JSON.MSET $tagjson .n $n $tagjson .m $f"},
	"bitfield":       {"BITFIELD $s SET u8 $n $n INCRBY i5 100 $i"},
	"bitop":          {"BITOP AND|OR|XOR $s $s $s", "BITOP NOT $s $s"},
	"decr":           {"DECR $c"},
	"decrby":         {"DECRBY $c $i"},
	"delex":          {"DELEX $c IFEQ|IFNE $n", "DELEX $k"},
	"delifeq":        {"DELIFEQ $c $n"},
	"getdel":         {"GETDEL $s"},
	"getex":          {"GETEX $s EX $ttl", "GETEX $s PXAT $atms", "GETEX $s PERSIST"},
	"getset":         {"GETSET $s $v"},
	"incr":           {"INCR $c"},
	"incrby":         {"INCRBY $c $i"},
	"incrbyfloat":    {"INCRBYFLOAT $c $i"},
	"increx":         {"INCREX $c", "INCREX $c BYINT|BYFLOAT $i EX $ttl", "INCREX $c PERSIST"},
	"mset":           {"MSET $s $v $c $n"},
	"msetex":         {"MSETEX 2 $s $v $s $v XX|NX| EXAT $at", "MSETEX 1 $s $v KEEPTTL"},
	"msetnx":         {"MSETNX $s $v $s $v"},
	"psetex":         {"PSETEX $s $ttlms $v"},
	"set":            {"SET $s $v NX|XX| GET| KEEPTTL|", "SET $c $n EX $ttl", "SET $s $v PXAT $atms|1"},
	"setbit":         {"SETBIT $s $n 0|1"},
	"setex":          {"SETEX $s $ttl $v"},
	"setnx":          {"SETNX $s $v"},
	"setrange":       {"SETRANGE $s $n $v"},

	"copy":           {"COPY $s $s REPLACE|", "COPY $k $k REPLACE|", "COPY $k $k DB $otherdb REPLACE|"},
	"del":            {"DEL $k"},
	"expire":         {"EXPIRE $k $ttl NX|XX|"},
	"expireat":       {"EXPIREAT $k $at GT|LT|"},
	"move":           {"MOVE $k $otherdb"},
	"persist":        {"PERSIST $k"},
	"pexpire":        {"PEXPIRE $k $ttlms", "PEXPIRE $s -1"},
	"pexpireat":      {"PEXPIREAT $k $atms NX|XX|"},
	"rename":         {"RENAME $l $l", "RENAME $h $h"},
	"renamenx":       {"RENAMENX $k $k"},
	"restore":        {"RESTORE $s 0|$ttlms $payload REPLACE|"},
	"restore-asking": {"RESTORE-ASKING $s $atms $payload ABSTTL REPLACE"},
	"sort":           {"SORT $l|$S|$z ALPHA DESC| STORE $l", "SORT $S BY $tags* ALPHA GET # GET $tagc* STORE $l"},
	"unlink":         {"UNLINK $k $s"},

	"hdel":         {"HDEL $h $m $m"},
	"hexpire":      {"HEXPIRE $h $ttl|0 FIELDS 1 $m"},
	"hexpireat":    {"HEXPIREAT $h $at GT|LT| FIELDS 2 $m $m"},
	"hgetdel":      {"HGETDEL $h FIELDS 1 $m"},
	"hgetex":       {"HGETEX $h EXAT $at FIELDS 1 $m", "HGETEX $h PERSIST FIELDS 1 $m"},
	"hincrby":      {"HINCRBY $h n $i"},
	"hincrbyfloat": {"HINCRBYFLOAT $h f $f"},
	"hmset":        {"HMSET $h $m $v $m $v"},
	"hpersist":     {"HPERSIST $h FIELDS 2 $m $m"},
	"hpexpire":     {"HPEXPIRE $h $ttlms NX| FIELDS 1 $m"},
	"hpexpireat":   {"HPEXPIREAT $h $atms FIELDS 1 $m"},
	"hset":         {"HSET $h $m $v"},
	"hsetex":       {"HSETEX $h FNX|FXX| EXAT $at FIELDS 1 $m $v"},
	"hsetnx":       {"HSETNX $h $m $v"},

	"blmove":     {"BLMOVE $l $l LEFT|RIGHT LEFT|RIGHT 0.001"},
	"blmpop":     {"BLMPOP 0.001 2 $l $l LEFT|RIGHT COUNT $n"},
	"blpop":      {"BLPOP $l $l 0.001"},
	"brpop":      {"BRPOP $l $l 0.001"},
	"brpoplpush": {"BRPOPLPUSH $l $l 0.001"},
	"linsert":    {"LINSERT $l BEFORE|AFTER $m $v"},
	"lmove":      {"LMOVE $l $l LEFT|RIGHT LEFT|RIGHT"},
	"lmpop":      {"LMPOP 2 $l $l LEFT|RIGHT"},
	"lpop":       {"LPOP $l 2|"},
	"lpush":      {"LPUSH $l $m $v $m $m"},
	"lpushx":     {"LPUSHX $l $m $m"},
	"lrem":       {"LREM $l $i $m"},
	"lset":       {"LSET $l $i $v"},
	"ltrim":      {"LTRIM $l 0|1 -1|-2"},
	"rpop":       {"RPOP $l 2|"},
	"rpoplpush":  {"RPOPLPUSH $l $l"},
	"rpush":      {"RPUSH $l $m $v $m $m"},
	"rpushx":     {"RPUSHX $l $m $m"},

	"sadd":        {"SADD $S $m $m $m", "SADD $S $n $n"},
	"sdiffstore":  {"SDIFFSTORE $S $S $S"},
	"sinterstore": {"SINTERSTORE $S $S $S"},
	"smove":       {"SMOVE $S $S $m"},
	"spop":        {"SPOP $S 1|2"},
	"srem":        {"SREM $S $m"},
	"sunionstore": {"SUNIONSTORE $S $S $S"},

	"bzmpop":           {"BZMPOP 0.001 2 $z $z MIN|MAX"},
	"bzpopmax":         {"BZPOPMAX $z $z 0.001"},
	"bzpopmin":         {"BZPOPMIN $z $z 0.001"},
	"zadd":             {"ZADD $z NX|XX|GT|| $f $m $i $m $f $m"},
	"zdiffstore":       {"ZDIFFSTORE $z 2 $z $z"},
	"zincrby":          {"ZINCRBY $z $f $m"},
	"zinterstore":      {"ZINTERSTORE $z 2 $z $z|$S AGGREGATE MIN|MAX"},
	"zmpop":            {"ZMPOP 2 $z $z MIN|MAX"},
	"zpopmax":          {"ZPOPMAX $z"},
	"zpopmin":          {"ZPOPMIN $z 2|"},
	"zrangestore":      {"ZRANGESTORE $z $z 0 $i REV|"},
	"zrem":             {"ZREM $z $m"},
	"zremrangebylex":   {"ZREMRANGEBYLEX $g - +"},
	"zremrangebyrank":  {"ZREMRANGEBYRANK $z $n $n"},
	"zremrangebyscore": {"ZREMRANGEBYSCORE $z $f $f"},
	"zunionstore":      {"ZUNIONSTORE $z 2 $z $z|$S WEIGHTS 1 $i"},

	"geoadd":            {"GEOADD $g $f $f $m $f $f $m"},
	"georadius":         {"GEORADIUS $g 1 1 500 km STORE $g", "GEORADIUS $g 1 1 500 km STOREDIST $z"},
	"georadiusbymember": {"GEORADIUSBYMEMBER $g $m 500 km STORE $g"},
	"geosearchstore":    {"GEOSEARCHSTORE $g $g FROMLONLAT 1 1 BYBOX 900 900 km"},

	"pfadd":   {"PFADD $p $m $v"},
	"pfdebug": {"PFDEBUG TODENSE $p"},
	"pfmerge": {"PFMERGE $p $p $p"},

	"xack":                  {"XACK $x g $id $id"},
	"xackdel":               {"XACKDEL $x g KEEPREF|DELREF|ACKED IDS 2 $id $id"},
	"xcfgset":               {"XCFGSET $x IDMP-MAXSIZE $n"},
	"xdelex":                {"XDELEX $x KEEPREF|DELREF|ACKED IDS 1 $id"},
	"xidmprecord":           {"XIDMPRECORD $x p $m $id"},
	"xnack":                 {"XNACK $x g SILENT|FAIL|FATAL IDS 2 $id $id FORCE|"},
	"xadd":                  {"XADD $x $next $m $v", "XADD $x MAXLEN 5 $next $m $v"},
	"xautoclaim":            {"XAUTOCLAIM $x g c|d 0 0 COUNT $n"},
	"xclaim":                {"XCLAIM $x g c|d 0 $id $id FORCE| JUSTID|"},
	"xdel":                  {"XDEL $x $id"},
	"xgroup|create":         {"XGROUP CREATE $x g|h 0|$ MKSTREAM"},
	"xgroup|createconsumer": {"XGROUP CREATECONSUMER $x g e"},
	"xgroup|delconsumer":    {"XGROUP DELCONSUMER $x g d|e"},
	"xgroup|destroy":        {"XGROUP DESTROY $x h"},
	"xgroup|setid":          {"XGROUP SETID $x g 0|$id"},
	"xreadgroup":            {"XREADGROUP GROUP g c|d COUNT $n NOACK|| STREAMS $x >"},
	"xsetid":                {"XSETID $x $next"},
	"xtrim":                 {"XTRIM $x MAXLEN $n", "XTRIM $x MINID $id"},
}

// standaloneTemplates are for write commands that a cluster refuses, or whose results do not
// move with a slot.
var standaloneTemplates = map[string][]string{
	"swapdb":          {"SWAPDB $db $otherdb"},
	"flushdb":         {"FLUSHDB ASYNC|SYNC"},
	"function|load":   {"FUNCTION LOAD REPLACE $source"},
	"function|delete": {"FUNCTION DELETE $lib"},
}

// notRandom says why Random leaves a command out.
var notRandom = map[string]string{
	"flushall":          "changes the keys of other clients, so the result depends on their order",
	"cluster|flushslot": "is not redirected, so its result depends on who owns the slot at that moment",
	"trimslots":         "is refused for slots that the node serves",
	"function|flush":    "changes the libraries of other clients",
	"function|restore":  "changes the libraries of other clients",
	"migrate":           "needs a server outside the comparison",
	"pfcount":           "caches its estimate in the value, which a slot migration need not carry over",
}

// seedTemplates fill the keys of a hash tag before the random calls begin. $K is the key.
var seedTemplates = map[byte][]string{
	's': {"SET $K $v"},
	'c': {"SET $K $n"},
	'h': {"HSET $K $m $v $m $v $m $v"},
	'l': {"RPUSH $K $m $m $v $m $m"},
	'S': {"SADD $K $m $m $m $m"},
	'z': {"ZADD $K $f $m $f $m $f $m $f $m"},
	'g': {"GEOADD $K $f $f $m $f $f $m"},
	'p': {"PFADD $K $m $m"},
	'a': {"ARSET $K $m $v $v $v"},
	'x': {"XADD $K 1-1 $m $v", "XADD $K 2-1 $m $v", "XADD $K 3-1 $m $v", "XGROUP CREATE $K g 0"},
}
