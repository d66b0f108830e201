package health

import (
	"fmt"
	"time"
)

// setAside describes the data files that nodes have set aside. They do not change the verdict,
// because an ordinary failover leaves such files too.
func (p *Picture) setAside() (notices []string) {
	for _, n := range p.Nodes {
		for _, prefix := range []string{"set_aside_aof_", "set_aside_rdb_", "set_aside_import_"} {
			name := n.info[prefix+"name"]
			if !n.Up || name == "" {
				continue
			}
			what := "data"
			if keys := number(n.info[prefix+"keys"]); keys > 0 {
				what = Plural(int(keys), "key")
			}
			at := time.Unix(number(n.info[prefix+"time"]), 0).UTC().Format("2006-01-02 15:04 UTC")
			notices = append(notices, fmt.Sprintf("%s set %s aside in %s at %s, because %s. It deletes that copy in %s. "+
				"To use it, see \"Go back to data that was set aside\" in the recovery guide.",
				n.title(), what, name, at, n.info[prefix+"reason"], roughly(number(n.info[prefix+"ttl"]))))
		}
	}
	return notices
}

// roughly rounds a number of seconds down to one unit.
func roughly(seconds int64) string {
	switch {
	case seconds >= 3*86400:
		return Plural(int(seconds/86400), "day")
	case seconds >= 2*3600:
		return Plural(int(seconds/3600), "hour")
	case seconds >= 2*60:
		return Plural(int(seconds/60), "minute")
	}
	return Plural(int(seconds), "second")
}
