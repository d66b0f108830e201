package archive

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

// singles returns backups for words like "5:100+20", which is hour 5 with two shards and their keys. "p" marks a partial one.
func singles(text string) (backups []*Backup) {
	for word := range strings.FieldsSeq(text) {
		word, partial := strings.CutSuffix(word, "p")
		id, shards, _ := strings.Cut(word, ":")
		h, _ := strconv.Atoi(id)
		b := &Backup{ID: id, From: hour(h), To: hour(h), History: History{Layouts: []Layout{{}}}}
		for i, keys := range strings.Split(shards, "+") {
			n, _ := strconv.ParseInt(keys, 10, 64)
			b.Snapshots = append(b.Snapshots, Snapshot{Shard: i, Time: hour(h), Keys: map[int]int64{0: n}})
			b.Layouts[0].Parts = append(b.Layouts[0].Parts, Part{Shard: i, Slots: strconv.Itoa(i)})
		}
		if backups = append(backups, b); partial {
			b.MissingSlots = "9"
		}
	}
	return backups
}

func TestRetentionOfSingleBackups(t *testing.T) {
	for _, tt := range []struct {
		name, backups string
		keep          int
		accept        bool
		deleted       string
	}{
		{"the newest state before the period stays", "1:9 2:9 3:9 15:9 16:9", 1, false, "2 1"},
		{"a minimum number stays", "1:9 2:9 3:9 50:9", 3, false, "1"},
		{"empty backups delete nothing", "1:9 2:9 3:9 50:0 55:0 60:0 69:0", 1, false, ""},
		{"until a further period has passed", "1:9 2:9 50:0 56:0 65:0 71:0", 1, false, "50 2 1"},
		{"a second outage does not use up that period", "1:9 2:9 50:0 200:0 201:0 209:0", 3, false, ""},
		{"but the period after it does", "1:9 2:9 50:0 200:0 205:0 211:0", 3, false, "50 2 1"},
		{"a gradual fall counts", "1:100 4:70 7:45 10:30 13:20 16:12 19:8", 1, false, ""},
		{"also in one shard", "1:900+100 4:900+70 7:900+45 16:900+30", 1, false, ""},
		{"a slow decline does not", "1:100 11:80 21:64 31:51 41:41", 1, false, "21 11 1"},
		{"or an operator confirms", "1:9 2:9 3:9 50:0", 1, true, "2 1"},
		{"one empty shard is enough", "1:50+50+50 2:50+50+50 50:50+0+50", 1, false, ""},
		{"partial backups delete nothing", "1:9 2:9 30:9p 40:9p 60:9p", 2, false, ""},
		{"a fall after a partial backup counts", "1:9p 50:0 61:0", 1, false, ""},
		{"also if that had more keys than the last full one", "1:9 2:9 45:99p 50:9 61:9", 1, false, "1"},
		{"a small partial backup is no fall", "1:9 2:9 45:1p 50:9", 1, false, "1"},
		{"a size that swings is still pruned", "1:9 10:0 20:9 30:0 40:9 50:0 60:9", 1, false, "20 10 1"},
	} {
		backups := singles(tt.backups)
		d := Policy{10 * time.Hour, tt.keep, tt.accept}.Decide(backups, backups[len(backups)-1].To)
		if got := strings.Join(d.Delete, " "); got != tt.deleted {
			t.Errorf("%s: deletes %q, want %q", tt.name, got, tt.deleted)
		}
	}
}

// The server is down from hour 5 to 50, and its replacement has the given number of keys.
func TestRetentionAfterAnOutage(t *testing.T) {
	for _, tt := range []struct{ keys, now, from int }{{9, 51, 1}, {9, 61, 51}, {0, 69, 1}, {0, 71, 61}} {
		b := singles("1:9")[0]
		b.Continuous, b.To, b.Gaps = true, hour(tt.now), []Gap{{From: hour(5), To: hour(50)}}
		b.Snapshots = append(b.Snapshots, singles("3:9")[0].Snapshots[0], Snapshot{Shard: 1, Time: hour(49), Keys: map[int]int64{0: int64(tt.keys)}})
		b.Layouts = append(b.Layouts, Layout{hour(49), []Part{{Shard: 1, Slots: "0"}}})
		if b.Trim(Policy{Period: 10 * time.Hour}.Decide([]*Backup{b}, b.To).Cutoff[b.ID]); b.From != hour(tt.from) {
			t.Errorf("%+v: restorable from %v on", tt, b.From.Sub(hour(0)))
		}
	}
}

func TestBackupsAreDeletedAfterADelay(t *testing.T) {
	w := newWriter(t)
	for h, due := range []bool{true, true, false, true, true, true} {
		var d Decision
		if due {
			d.Delete = []string{w.b.ID}
		}
		_, err := w.a.Expire(t.Context(), Contents{Backups: []*Backup{w.b}}, d, hour(h), 2*time.Hour)
		if w.check(err); (len(w.m.files) == 0) != (h == 5) {
			t.Fatalf("at hour %d the files are %q", h, w.m.matching(""))
		}
	}
}

func TestOnlyBackupsThatNeverHadAManifestAreAbandoned(t *testing.T) {
	for name, stays := range map[string]bool{"shard-1-a.0.rdb.zst": false, "shard-1-a.7.rdb.zst": true, "shard-1-a.rdb.zst": true, "checkpoint-a.0.json.zst": true} {
		w := newWriter(t)
		w.m.files = map[string][]byte{w.b.ID + "/" + name: nil}
		_, err := w.a.Expire(t.Context(), Contents{Incomplete: []string{w.b.ID}}, Decision{Delete: []string{w.a.NewBackup(hour(1)).ID}}, hour(999), 0)
		if w.check(err); (len(w.m.files) > 0) != stays {
			t.Errorf("%s: want it to stay: %t", name, stays)
		}
	}
}

func TestStalledBackupKeepsAWholePeriod(t *testing.T) {
	b := singles("1:9")[0]
	b.Continuous, b.To = true, hour(20)
	for _, now := range []int{20, 25, 50} {
		if got := (Policy{Period: 10 * time.Hour}).Decide([]*Backup{b}, hour(now)).Cutoff[b.ID]; got != hour(10) {
			t.Errorf("at hour %d, the cutoff is %v", now, got.Sub(hour(0)))
		}
	}
}

func TestDamagedBackupDoesNotReplaceOlderOnes(t *testing.T) {
	for _, tt := range []struct {
		damaged, missing string
		keep             int
		deletes          bool
	}{
		{keep: 3, deletes: true},
		{damaged: "2", keep: 1},
		{missing: "2", keep: 1},
		{damaged: "8", keep: 3},
		{missing: "9", keep: 3},
		{damaged: "9", keep: 2, deletes: true},
	} {
		w, backups := newWriter(t), singles("1:9 2:9 8:9 9:9")
		for _, b := range backups {
			f, err := w.a.WriteBytes(t.Context(), b.Place(), "shard-1", ".rdb", []byte("keys"))
			w.check(err)
			switch b.Snapshots[0].File = f; b.ID {
			case tt.damaged:
				w.m.files[b.ID+"/"+f.Name][0]++
			case tt.missing:
				delete(w.m.files, b.ID+"/"+f.Name)
			}
		}
		d := Policy{Period: 5 * time.Hour, Keep: tt.keep}.Decide(backups, hour(9))
		deleted, err := w.a.Expire(t.Context(), Contents{Backups: backups}, d, hour(9), 0)
		if (len(deleted) == 1) != tt.deletes || (err == nil) != tt.deletes {
			t.Errorf("%+v: deleted %q, error %v", tt, deleted, err)
		}
	}
}

func TestDamagedSnapshotDoesNotReplaceOlderOnes(t *testing.T) {
	w := newWriter(t)
	first := w.b.ID + "/" + w.b.Snapshots[0].Name
	for _, damaged := range []bool{true, false} {
		w.commit("ab")
		w.snapshot()
		w.commit("cd")
		if damaged {
			w.m.files[w.b.ID+"/"+w.b.Snapshots[1].Name][0]++
		}
		_, _, err := w.a.TrimNow(t.Context(), w.b.ID, w.b.To)
		if _, stays := w.m.files[first]; stays != damaged || IsLost(err) != damaged {
			t.Fatalf("damaged: %t; the first snapshot stays: %t; error %v", damaged, stays, err)
		}
	}
}

// Slot 0 moves with 1000 keys. The shards then take their snapshots one after the other.
func TestMovedKeysAreNoDrop(t *testing.T) {
	for arrived, lost := range map[int64]bool{1000: false, 0: true} {
		b := &Backup{From: hour(1), To: hour(9)}
		b.Layouts = []Layout{
			{hour(0), []Part{{Shard: 1, Slots: "0-9"}, {Shard: 2, Slots: "10-16383"}}},
			{hour(2), []Part{{Shard: 1, Slots: "1-9"}, {Shard: 2, Slots: "0,10-16383"}}}}
		for i, keys := range []int64{1100, 100, 100, 100 + arrived} {
			b.Snapshots = append(b.Snapshots, Snapshot{Shard: 1 + i%2, Time: hour([]int{1, 1, 3, 4}[i]), Keys: map[int]int64{0: keys}})
		}
		if drops := (Policy{Period: 24 * time.Hour}).drops([]*Backup{b}); len(drops) > 0 != lost {
			t.Errorf("with %d keys at the new shard, the drops are %v", arrived, drops)
		}
	}
}
