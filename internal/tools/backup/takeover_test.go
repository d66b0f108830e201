package backup

import (
	"errors"
	"testing"
)

func TestOnlyOneProcessContinuesABackup(t *testing.T) {
	t.Parallel()
	dir := backupOf(t, "PING")
	r, former, winner, loser := recorderOn(t, dir), latest(t, dir), latest(t, dir), latest(t, dir)
	winner.Next, loser.Next = 1, 1 // the former writer is long overdue
	if err := r.takeOver(t.Context(), winner); err != nil {
		t.Fatal(err)
	}
	if err := r.takeOver(t.Context(), loser); !errors.Is(err, errOtherWriter) {
		t.Errorf("the second takeover: %v", err)
	}
	if err := (&committer{r: r, b: former}).save(t.Context()); !errors.Is(err, errOtherWriter) {
		t.Errorf("the former writer's next manifest: %v", err)
	}
	if got := latest(t, dir).Writer; got != winner.Writer {
		t.Errorf("the writer is %v, want %v", got, winner.Writer)
	}
}
