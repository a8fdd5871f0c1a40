package supervisor

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
)

func heldText(t *testing.T, h deadline.Held, bootID string) string {
	t.Helper()
	text, err := encodeHeld(h, bootID)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestInheritDeadline(t *testing.T) {
	const bootID, other = "11111111-2222-3333-4444-555555555555", "00000000-2222-3333-4444-555555555555"
	now := at(0)
	list := []resources.Spec{{Group: "g", Name: "svc", Kind: resources.KindProcess}}
	sound := heldText(t, deadline.Held{Until: at(700).UnixNano(), Kill: list}, bootID)
	for name, c := range map[string]struct {
		text, leaseFile string // empty if the file does not exist
		want            time.Time
		kill            int
		lost            bool
	}{
		"what a killed agent held": {sound, "", at(700), 1, false},
		"of another boot": {heldText(t, deadline.Held{Until: at(700).UnixNano(), Kill: list}, other), "",
			time.Time{}, 0, false},
		"nothing was held": {heldText(t, deadline.Held{Kill: list}, bootID), "", time.Time{}, 0, false},
		"no predecessor":   {"", "", time.Time{}, 0, false},
		"a lease that is long over": {heldText(t, deadline.Held{Until: at(-9000).UnixNano(), Kill: list}, bootID), "",
			at(-9000), 1, false},
		"a list that is cut off":          {sound[:len(sound)-1], "", now, 0, true},
		"a head that is cut off":          {sound[:30], "", now, 0, true},
		"an empty file":                   {"\n", "", now, 0, true},
		"a damaged file and a lease file": {"x", "present", at(400), 0, true},
		"a lease that was dropped early":  {sound, "present", at(400), 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			leaseFile := filepath.Join(t.TempDir(), "lease")
			s := &Supervisor{Log: slog.New(slog.DiscardHandler), LeaseFile: leaseFile, tracker: deadline.Tracker{}}
			s.tracker.AgentStarted(now)
			id := bootID
			if c.leaseFile != "" { // ReadLeaseFile accepts only the real boot ID.
				if id = clock.BootID(); id == "" {
					t.Skip("needs an id of this boot")
				}
				c.text = string(bytes.ReplaceAll([]byte(c.text), []byte(bootID), []byte(id)))
				w, _ := OpenLeaseFile(leaseFile, now, time.Minute)
				w.Write(at(400))
				w.Close()
			}
			if c.text != "" {
				if err := os.WriteFile(heldPath(leaseFile), []byte(c.text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			s.inheritDeadline(now, id)
			if s.tracker.IsHolding() == c.want.IsZero() || len(s.tracker.KillList()) != c.kill {
				t.Errorf("holding %v, %d to kill; want until %v, %d", s.tracker.IsHolding(), len(s.tracker.KillList()), c.want, c.kill)
			}
			if !c.want.IsZero() {
				if v := s.tracker.Step(c.want.Add(-1)); v.Release {
					t.Error("released before the end of the lease")
				}
				if v := s.tracker.Step(c.want); !v.Release || v.RestartAgent {
					t.Errorf("at the end of the lease: %+v", v)
				}
				s.tracker.RecordRelease(c.want, true, c.want)
				if s.tracker.IsHolding() != c.lost {
					t.Errorf("after the release something may still run: %v, want %v", s.tracker.IsHolding(), c.lost)
				}
			}
		})
	}
}

// An agent that has not had a lease may not know what is running, so it cannot remove anything from the file.
func TestOnlyNewLeaseClearsHeldFile(t *testing.T) {
	const bootID = "11111111-2222-3333-4444-555555555555"
	path := filepath.Join(t.TempDir(), "run", "held")
	a, b := resources.Spec{Group: "g", Name: "a"}, resources.Spec{Group: "g", Name: "b"}
	onFile := func(until int64, kill ...resources.Spec) {
		t.Helper()
		h, err := readHeld(path, bootID)
		if err != nil || h == nil || h.Until != until || !reflect.DeepEqual(h.Kill, kill) {
			t.Fatalf("on file: %+v, %v; want until %d, kill %v", h, err, until, kill)
		}
	}
	end := func(w *heldWriter) { // simulates the exit of the process
		if w.file != nil {
			w.file.Close()
			w.file = nil
		}
	}
	first := heldWriter{path: path, bootID: bootID}
	first.setKillList([]resources.Spec{a})
	onFile(0, a)
	first.setDeadline(1000)
	first.setDeadline(2000)
	onFile(2000, a)
	end(&first)
	second := heldWriter{path: path, bootID: bootID}
	second.setKillList([]resources.Spec{b})
	onFile(2000, a, b)
	second.setDeadline(0)
	onFile(2000, a, b)
	end(&second)
	third := heldWriter{path: path, bootID: bootID}
	third.setDeadline(0)
	third.setKillList(nil)
	onFile(2000, a, b)
	end(&third)
	second.setDeadline(3000)
	onFile(3000, b)
	second.setDeadline(0)
	onFile(0, b)
	end(&second)
	if err := os.WriteFile(path, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	fourth := heldWriter{path: path, bootID: bootID}
	fourth.setKillList([]resources.Spec{a})
	onFile(1, a) // A damaged file counts as an expired deadline.
	end(&fourth)
}

func TestHeldFileIsWrittenEvenIfSendFails(t *testing.T) {
	if clock.BootID() == "" {
		t.Skip("needs an id of this boot")
	}
	path := filepath.Join(t.TempDir(), "held")
	l := &Client{conn: unwritableConn{}, gone: make(chan struct{}), held: heldWriter{path: path, bootID: clock.BootID()}}
	l.SetKillList([]resources.Spec{{Group: "g", Name: "svc"}})
	l.SetDeadline(at(700))
	defer l.held.file.Close()
	h, err := readHeld(path, clock.BootID())
	if err != nil || h == nil || h.Until != at(700).UnixNano() || len(h.Kill) != 1 {
		t.Errorf("%+v, %v", h, err)
	}
}

// Otherwise the next supervisor would release everything at a stale deadline.
func TestHeldFileIsUpdatedOnFullFileSystem(t *testing.T) {
	path := filepath.Join(t.TempDir(), "held")
	for _, until := range []int64{700, 900} {
		w := heldWriter{path: path, bootID: "boot"}
		w.setKillList([]resources.Spec{{Group: "g", Name: "svc"}})
		w.setDeadline(until)
		w.file.Close()
		if h, err := readHeld(path, "boot"); err != nil || h == nil || h.Until != until {
			t.Errorf("%+v, %v; want %d", h, err, until)
		}
		if err := os.MkdirAll(path+".new", 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

// unwritableConn is a connection on which every send fails.
type unwritableConn struct{ messageConn }

func (unwritableConn) send([]byte) error { return errClosed }

func FuzzHeld(f *testing.F) {
	const bootID = "11111111-2222-3333-4444-555555555555"
	text, err := encodeHeld(deadline.Held{Until: 7, Kill: []resources.Spec{{Group: "g", Name: "svc"}}}, bootID)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	f.Add(text[:40])
	f.Add([]byte(heldMagic + " " + bootID + " 00000000000000000000\nnull"))
	f.Fuzz(func(t *testing.T, text []byte) {
		h, err := parseHeld(text, bootID)
		if h == nil {
			return
		}
		if h.Until < 0 || err != nil {
			t.Fatalf("%+v, %v", h, err)
		}
		again, err := encodeHeld(*h, bootID)
		if err != nil {
			t.Fatal(err)
		}
		if h2, err := parseHeld(again, bootID); err != nil || h2 == nil || h2.Until != h.Until ||
			len(h2.Kill) != len(h.Kill) {
			t.Fatalf("%+v became %+v, %v", h, h2, err)
		}
	})
}
