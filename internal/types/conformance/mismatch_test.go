package conformance

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

// Loading an append-only file skips a command that fails on the data, and stops at one that is not understood.
func TestHandlersTellMismatchesFromBadArguments(t *testing.T) {
	k := moduletest.New(t)
	k.DB, k.Env.Table = newKeyspace(t).DB(0), command.NewTable(types.Specs())
	const (
		setUp = `SET s x;HSET h f x;RPUSH l x;XADD x 5 f v;JSON.SET j $ {"l":[],"n":9223372036854775807};BF.RESERVE b 0.001 1 NONSCALING;BF.ADD b 1;
			CF.RESERVE c 100;CMS.INITBYDIM m 5 5;CMS.INITBYDIM m2 6 5;TOPK.RESERVE k 3;TDIGEST.CREATE d;TS.ADD t 5 1;VADD v VALUES 2 1 2 e`
		mismatches = `INCR s;INCRBYFLOAT s 1;INCREX s;HINCRBY h f 1;HINCRBYFLOAT h f 1;LSET l 9 x;LPUSH s x;RENAME none y;PFADD s x;XADD x 1 f v;
			XSETID x 1;XGROUP SETID x none 0;JSON.SET none $.a 1;JSON.SET s $ 1;JSON.ARRAPPEND none $ 1;JSON.ARRINSERT j $.l 5 1;JSON.TOGGLE j .l;
			JSON.TOGGLE j .none;JSON.SET j $.l[3] 1;JSON.SET j $..none 1;JSON.NUMINCRBY j $.n 1;JSON.MSET none $.a 1;BF.RESERVE b 0.1 9;BF.ADD b 2;
			BF.INSERT none NOCREATE ITEMS 1;CF.RESERVE c 100;CF.DEL none 1;CMS.INITBYPROB m 0.1 0.1;CMS.INCRBY none a 1;CMS.MERGE m 1 m2;
			TOPK.RESERVE k 3;TOPK.ADD none a;TDIGEST.CREATE d;TDIGEST.ADD none 1;TDIGEST.MERGE d 1 none;TS.CREATE t;TS.ADD t 5 2;TS.ADD s 1 1;
			TS.INCRBY t 1 TIMESTAMP 1;TS.DEL none 0 1;TS.DELETERULE t none;VADD v VALUES 1 1 e;VADD v VALUES 2 1 2 e BIN;VREM s e;DELEX l IFEQ x`
		unclear = `SET s x NEW;XADD x NEW 9 f v;JSON.SET j $ 1 NEW;JSON.DEL j $[new];BF.INSERT b NEW ITEMS 1;CF.INSERT c NEW ITEMS 1;
			TS.ADD t 9 1 ON_DUPLICATE NEW;VADD v VALUES 2 1 2 e NEW`
	)
	for _, lines := range []string{setUp, mismatches, unclear} {
		for line := range strings.SplitSeq(lines, ";") {
			reply := k.Line(line)
			if k.Failed != (lines != setUp) || (k.Failed && (k.Cause == command.CauseData) != (lines == mismatches)) {
				t.Errorf("%s = %s, with the cause %v", strings.TrimSpace(line), reply, k.Cause)
			}
		}
	}
}
