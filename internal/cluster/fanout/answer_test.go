package fanout

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
)

// Keys of slots that a node was not asked for, or does not serve, would be counted twice.
func TestAnswerMustKeepToItsSlots(t *testing.T) {
	var asked, more model.SlotSet
	asked.Add(7629) // of "k"
	more.SetRange(7629, 7631, true)
	shared := func(slot int) string { return fmt.Sprintf("*2 :%d +%s *0", slot, strings.Repeat("a", model.IDLen)) }
	for _, tt := range []struct {
		served []byte
		rest   string
		ok     bool
	}{
		{asked[:], "*0 *2 +k +data", true},
		{asked[:], shared(7629), true},
		{more[:], "*0 *0", false},
		{nil, "*0 *0", false},
		{asked[:], "*0 *2 +other +data", false},
		{asked[:], "*0 *1 +k", false},
		{asked[:], "*1 :7629 *0", false},
		{asked[:], "*2 :7629 +nobody *0", false},
		{asked[:], shared(7630), false},
		{asked[:], shared(-1), false},
		{asked[:], shared(model.SlotCount), false},
	} {
		text := "*3\r\n" + string(resp.AppendBulk(nil, tt.served)) + strings.ReplaceAll(tt.rest+" ", " ", "\r\n")
		reply, err := resp.NewReader(strings.NewReader(text)).Next()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := parseAnswer(&reply, &asked, hashslot.Slot); (err == nil) != tt.ok {
			t.Errorf("%s: got %v", tt.rest, err)
		}
	}
}
