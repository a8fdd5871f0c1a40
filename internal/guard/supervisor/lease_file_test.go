package supervisor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

func TestOpenLeaseFileAcceptsOnlyValidLease(t *testing.T) {
	if clock.BootID() == "" {
		t.Skip("needs an id of this boot")
	}
	file := filepath.Join(t.TempDir(), "run", "lease")
	now, limit := clock.Now(), 2*time.Second
	w, until := OpenLeaseFile(file, now, limit)
	if !until.IsZero() {
		t.Errorf("nobody was here before, and yet until %v", until)
	}
	want := now.Add(time.Second)
	w.Write(now.Add(time.Minute)) // The next write replaces this expiry although it is earlier.
	w.Write(want)
	w.Close()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		text string
		now  time.Time
		want time.Time
	}{
		"the next process":      {string(text), now, want},
		"when it has ended":     {string(text), want, time.Time{}},
		"longer than any lease": {string(text), now.Add(-limit), time.Time{}},
		"from before a reboot": {"00000000-0000-0000-0000-000000000000 " + string(text[len(clock.BootID())+1:]),
			now, time.Time{}},
		"cut off while it was saved": {string(text[:len(clock.BootID())]), now, time.Time{}},
		"empty":                      {"", now, time.Time{}},
	} {
		t.Run(name, func(t *testing.T) {
			if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
			w, got := OpenLeaseFile(file, c.now, limit)
			w.Close()
			if !got.Equal(c.want) {
				t.Errorf("covers until %v, want %v", got, c.want)
			}
		})
	}
}

func FuzzParseLeaseFile(f *testing.F) {
	f.Add("boot 5", "boot")
	f.Add("boot 00000000000000000005\n", "boot")
	f.Add("", "")
	f.Add("a b c", "a")
	f.Fuzz(func(t *testing.T, text, bootID string) {
		if got := parseLeaseFile(text, bootID); !got.IsZero() &&
			(bootID == "" || !strings.HasPrefix(strings.TrimSpace(text), bootID)) {
			t.Fatalf("the lease file of another boot covers until %v", got)
		}
	})
}
