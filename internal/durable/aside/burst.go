package aside

import "time"

// burstPause is the pause that ends a burst.
const burstPause = time.Minute

// burst is a series of slot deletions that share one copy. Tools take slots away one at a time, and
// only the copy that was made before the first deletion has the keys of all of them.
type burst struct {
	last    time.Time // of the latest deletion
	left    int       // keys of the copy that have not been deleted
	deleted int       // keys that only the copy has
}

// needsCopy records that the node is about to delete some of its keys, and reports whether that
// begins a new burst. It also does if the present copy lacks more of these keys than it preserves.
func (b *burst) needsCopy(now time.Time, deleted, keys int) bool {
	fresh := b.last.IsZero() || now.Sub(b.last) >= burstPause || deleted-b.left > b.deleted
	if fresh {
		*b = burst{left: keys}
	}
	covered := min(deleted, b.left)
	b.last, b.left, b.deleted = now, b.left-covered, b.deleted+covered
	return fresh
}
