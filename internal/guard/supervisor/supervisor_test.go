package supervisor

import (
	"testing"
	"time"

	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
)

func at(ms int) time.Time {
	return time.Unix(1_000_000, 0).UTC().Add(time.Duration(ms) * time.Millisecond)
}

func TestReleaseTimeoutCoversSlowestKill(t *testing.T) {
	if got := ReleaseTimeout(nil); got != deadline.MinReleaseTimeout {
		t.Errorf("nothing exclusive: %v", got)
	}
	if got := ReleaseTimeout([]resources.Spec{{KillTimeout: time.Second},
		{KillTimeout: 20 * time.Second}}); got != 23*time.Second {
		t.Errorf("a kill timeout of 20s: %v", got)
	}
}

func FuzzMessage(f *testing.F) {
	f.Add([]byte(`{"until":1,"kill":[{"Name":"x"}]}`))
	f.Add([]byte(`{"until":-1}`))
	f.Add([]byte(`{`))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := decodeMessage(text)
		if err != nil {
			return
		}
		w := deadline.Tracker{}
		w.AgentStarted(at(0))
		w.Receive(m, at(1))
		if v := w.Step(at(2)); !v.Next.After(at(2)) {
			t.Errorf("next look %v is not later", v.Next)
		}
	})
}
