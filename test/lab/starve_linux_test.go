//go:build release

package lab

import (
	"errors"
	"os"
	"runtime"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

// This is a regression test for a deadlock, in which the garbage collector waited for a thread that was
// starting a command in a starved node.
func TestCommandsStartInStarvedNode(t *testing.T) {
	n := newLab(t, Options{Nodes: []string{"n1"}}).Node("n1")
	if err := n.Starve(StarveOptions{Percent: 80}); err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() {
		var err error
		for i := 0; i < 20 && err == nil; i++ {
			time.Sleep(time.Duration(i) * 3 * time.Millisecond) // Hit every phase of the cycle.
			err = n.Command(t.Context(), "true").Run()
		}
		done <- err
	}()
	for {
		select {
		case err := <-done:
			if err = errors.Join(err, n.StopStarving()); err != nil {
				t.Fatal(err)
			}
			return
		case <-time.After(5 * time.Millisecond):
			runtime.GC()
		}
	}
}

// The test measures how many iterations a shell loop completes per second.
func TestStarveLimitsCPUTime(t *testing.T) {
	l := newLab(t, Options{Nodes: []string{"n1"}})
	n := l.Node("n1")
	file := n.Path("ticks")
	if _, err := n.Start(ProcOptions{Name: "ticks", Args: []string{"/bin/sh", "-c",
		"while :; do echo >> ticks; sleep 0.01; done"}}); err != nil {
		t.Fatal(err)
	}
	rate := func() float64 {
		size := func() int64 {
			st, err := os.Stat(file)
			if err != nil {
				return 0
			}
			return st.Size()
		}
		from, at := size(), time.Now()
		<-time.After(time.Second)
		return float64(size()-from) / time.Since(at).Seconds()
	}
	testutil.Eventually(t, "ticks", func() bool { _, err := os.Stat(file); return err == nil })
	shown := false
	for try := 0; !shown && try < 5; try++ { // Other load on the host can distort a measurement.
		full := rate()
		if err := n.Starve(StarveOptions{Percent: 80}); err != nil {
			t.Fatal(err)
		}
		starved := rate()
		if err := l.Heal(); err != nil {
			t.Fatal(err)
		}
		healed := rate()
		t.Logf("%.0f ticks per second, starved %.0f, healed %.0f", full, starved, healed)
		shown = starved <= 0.5*full && starved >= 0.05*full && healed >= 0.6*full
	}
	if !shown {
		t.Error("Starve did not slow the node down as expected")
	}
	if err := n.Starve(StarveOptions{Percent: 50}); err != nil {
		t.Fatal(err)
	}
	if err := n.PowerCut(); err != nil { // A power cut also stops the starvation.
		t.Fatal(err)
	}
	if n.starver != nil || n.Starve(StarveOptions{Percent: 100}) == nil {
		t.Error("still starving, or invalid options were accepted")
	}
}
