package lifecycle

import (
	"time"

	"github.com/redis/go-redis/v9"
)

func changeSettings(d *deployment) {
	primary := d.home()
	primary.Must("CONFIG", "SET", "appendfsync", "always", "notify-keyspace-events", "KEA", "hash-max-listpack-entries", 4)
	d.traffic.waitProgress(1)
	d.traffic.provoke("NOREPLICAS", func() { primary.Must("CONFIG", "SET", "min-replicas-to-write", d.layout.replicas+1) })
	primary.Must("CONFIG", "SET", "min-replicas-to-write", 0, "appendfsync", "everysec", "notify-keyspace-events", "Kz", "hash-max-listpack-entries", 512)
}

// pauseWrites outlasts the timeout of blocked workers.
func pauseWrites(d *deployment) {
	const pause = 3 * popTimeout
	d.home().Must("CLIENT", "PAUSE", pause.Milliseconds(), "WRITE")
	time.Sleep(pause)
}

// changeUsers takes the clients' rights away and gives them back. Then it does the same with their user.
func changeUsers(d *deployment) {
	primary := d.home()
	restore := []any{"ACL", "SETUSER"}
	for _, word := range appUser {
		restore = append(restore, word)
	}
	d.traffic.provoke("NOPERM", func() { primary.Must("ACL", "SETUSER", "app", "resetkeys", "~found:*") }) // a search omits denied keys without an error
	primary.Must("ACL", "SETUSER", "app", "allkeys")
	d.traffic.waitProgress(2)
	admin := primary.Client()
	if d.layout.balanced { // the clients are on all nodes
		admin = redis.NewClient(&redis.Options{Addr: primary.ProxyAddr(), ReadTimeout: patience})
		defer admin.Close()
	}
	change := func(args ...any) {
		if err := admin.Do(d.t.Context(), args...).Err(); err != nil {
			d.t.Fatal(args, err)
		}
	}
	d.traffic.provoke(disconnected, func() { change("ACL", "DELUSER", "app") })
	change(restore...)
}

func changeScripts(d *deployment) {
	primary := d.home()
	for _, kind := range []string{"SCRIPT", "FUNCTION"} {
		if _, err := primary.Do(kind, "KILL"); err == nil {
			d.t.Errorf("%s KILL ended a script that was not slow", kind)
		}
	}
	primary.Must("SCRIPT", "FLUSH")
	primary.Must("FUNCTION", "LOAD", "REPLACE", library())
	d.traffic.waitProgress(1)
	primary.Must("FUNCTION", "FLUSH")
	primary.Must("FUNCTION", "LOAD", library())
}
