package mirror

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDamagedSlotLeavesTheOtherRecord(t *testing.T) {
	older, newer := record{Sequence: 4, Token: "older"}.encode(), record{Sequence: 5, Token: "newer"}.encode()
	if got := decodeRecord(slices.Concat(older, newer)).Token; got != "newer" {
		t.Errorf("intact slots give the record %q", got)
	}
	torn := bytes.Replace(newer, []byte("newer"), []byte("mixed"), 1)
	if got := decodeRecord(slices.Concat(older, torn)).Token; got != "older" {
		t.Errorf("a torn slot gives the record %q", got)
	}
}

// The content is what version 2.4.0 writes, and must stay readable.
func TestRecordOfFormat1Opens(t *testing.T) {
	const content = `{"format":1,"sequence":3,"node":"n1","token":"T","cluster":"c","declaration":7,"kind":"head",` +
		`"position":{"epoch":2,"stamp":9},"claim":3,"work":"W","may_have_plan":true,` +
		`"last_cut":{"times":{"n1":"2027-01-09T10:00:00Z"},"sender_boot":"b","left_out":["logs"]},"was_offline":true}`
	slot := fillSlot([]byte(content))
	if again := decodeRecord(slot).encode(); !bytes.Equal(again, slot) {
		t.Errorf("the record has become %s", bytes.TrimSpace(again[4:]))
	}
}

func TestOversizedRecordLosesOnlyItsCut(t *testing.T) {
	r := record{Sequence: 1, Token: "t", LastCut: lastCut{LeftOut: []string{strings.Repeat("x", slotBytes)}}}
	if got := decodeRecord(r.encode()); got.Token != "t" || got.LastCut.LeftOut != nil {
		t.Errorf("got %+v", got)
	}
}

func FuzzRecordAndOffer(f *testing.F) {
	f.Add(record{Sequence: 1}.encode())
	f.Add([]byte("\x00\x00\x00\x0b{\"epoch\":1}"))
	f.Fuzz(func(t *testing.T, content []byte) {
		if slot := decodeRecord(content).encode(); len(slot) != slotBytes {
			t.Errorf("a slot has %d bytes", len(slot))
		}
		var in incoming
		if readMessage(bytes.NewReader(content), &in.offer) == nil {
			if onSender, _ := in.findCommonCut("n2", lastCut{}); !onSender.IsZero() {
				t.Error("there is a common cut without a record")
			}
		}
	})
}

func TestCommonCutIsTheOlderOne(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2027, 1, 9, 10, minute, 0, 0, time.UTC) }
	// The receiver's clock is 30 minutes ahead.
	cut := func(minute int, boot string, leftOut ...string) lastCut {
		return lastCut{Times: map[string]time.Time{"n1": at(minute), "n2": at(minute + 30)}, SenderBoot: boot, LeftOut: leftOut}
	}
	offered, published := cut(19, "now"), cut(20, "")
	offered.Offered, published.ID = "id", "id"
	const none = -1
	for name, c := range map[string]struct {
		sender, receiver lastCut
		want             int
	}{
		"sender was reverted":       {cut(5, "now"), cut(20, ""), 5},
		"receiver was reverted":     {cut(20, "now"), cut(5, ""), 5},
		"sender has crashed":        {cut(20, "earlier"), cut(20, ""), 19},
		"roles have changed":        {cut(20, ""), cut(20, "other"), 20},
		"acknowledgment was lost":   {offered, published, 20},
		"receiver is new":           {cut(20, "now"), lastCut{}, none},
		"a path is mirrored now":    {cut(20, "now", "logs"), cut(20, "", "logs"), none},
		"a path is still left out":  {cut(20, "now", "tmp"), cut(20, "", "tmp"), 20},
		"cut was with another node": {lastCut{Times: map[string]time.Time{"n1": at(1), "n3": at(1)}}, cut(20, ""), none},
	} {
		in := incoming{from: "n1", offer: offer{LastCut: c.sender, Boot: "now", LeftOut: []string{"tmp"}}}
		var wantSender, wantReceiver time.Time
		if c.want != none {
			wantSender, wantReceiver = at(c.want), at(c.want+30)
		}
		if onSender, onReceiver := in.findCommonCut("n2", c.receiver); !onSender.Equal(wantSender) || !onReceiver.Equal(wantReceiver) {
			t.Errorf("%s: got %s and %s", name, onSender, onReceiver)
		}
	}
}
