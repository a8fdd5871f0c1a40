package health

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func newTestProbe(timeout time.Duration, ask CheckFunc) *Probe {
	return newProbeWithCheck(Spec{Name: "probe", Timeout: timeout}, ask)
}

func TestStuckCheckIsAbandonedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan bool)
		var calls atomic.Int32
		g := newTestProbe(time.Second, func(context.Context) Observation {
			calls.Add(1)
			<-release // Ignore the context.
			return observef(Pass, "at last")
		})
		begin := time.Now()
		expect(t, g.Check(context.Background()), Timeout, "could not be canceled")
		if took := time.Since(begin); took != time.Second+cleanupTimeout {
			t.Errorf("took %v, want timeout plus cleanupTimeout", took)
		}
		begin = time.Now()
		for range 3 {
			expect(t, g.Check(context.Background()), Timeout, "previous check is still stuck")
		}
		if took := time.Since(begin); took != 0 {
			t.Errorf("took %v, want none", took)
		}
		if calls.Load() != 1 {
			t.Errorf("got %d calls, want 1", calls.Load())
		}
		close(release)
		synctest.Wait()
		expect(t, g.Check(context.Background()), Pass, "at last")
		if calls.Load() != 2 {
			t.Errorf("got %d calls, want 2", calls.Load())
		}
	})
}

func TestStuckSystemCheckIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan bool)
		g := newProbeWithCheck(Spec{Name: "probe", Kind: KindProcess, Timeout: time.Second},
			func(context.Context) Observation { <-release; return Observation{} })
		expect(t, g.Check(context.Background()), Skip, "could not be canceled")
		expect(t, g.Check(context.Background()), Skip, "still stuck")
		close(release)
	})
}

func TestInterruptedCheckIsSkipped(t *testing.T) {
	for _, own := range []Outcome{Fail, Timeout, Skip} {
		t.Run(string(own), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				g := newTestProbe(time.Second,
					func(ctx context.Context) Observation { <-ctx.Done(); return Observation{Outcome: own, Detail: "x"} })
				expect(t, g.Check(ctx), Skip, "interrupted")
			})
		})
	}
}

func TestConcurrentCheckIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestProbe(time.Second, func(ctx context.Context) Observation { <-ctx.Done(); return observef(Timeout, "late") })
		first := make(chan Result)
		go func() { first <- g.Check(context.Background()) }()
		synctest.Wait()
		expect(t, g.Check(context.Background()), Skip, "another check")
		expect(t, <-first, Timeout, "late")
	})
}

// The check returns long after its timeout without having been abandoned, as it does when the whole process
// was frozen.
func TestAgentPauseIsNotExcusedTwiceInARow(t *testing.T) {
	g := newTestProbe(time.Second, nil)
	late := time.Now().Add(-10 * time.Second)
	for i, want := range []Outcome{Skip, Timeout, Skip, Timeout} {
		if got := g.excuseAgentPause(observef(Timeout, "late"), late, time.Second); got.Outcome != want {
			t.Errorf("check %d: got %s, want %s", i, got.Outcome, want)
		}
	}
	if got := g.excuseAgentPause(observef(Fail, "refused"), late, time.Second); got.Outcome != Fail {
		t.Errorf("an answer is an answer: got %s, want fail", got.Outcome)
	}
}

func TestUnknownProbeTypeIsSkipped(t *testing.T) {
	expect(t, NewProbe(Spec{Kind: "later", Timeout: time.Second}, nil).Check(t.Context()), Skip, `does not support probes of type "later"`)
}

func TestClassifyError(t *testing.T) {
	tests := []struct {
		err     error
		connect Outcome // while connecting
		talk    Outcome // on an open connection
	}{
		{errno["ECONNREFUSED"], Fail, Fail},
		{errno["ECONNRESET"], Fail, Fail},
		{errno["EHOSTUNREACH"], Fail, Fail},
		{errno["ETIMEDOUT"], Timeout, Timeout},
		{context.DeadlineExceeded, Timeout, Timeout},
		{os.ErrDeadlineExceeded, Timeout, Timeout},
		{errno["ENETUNREACH"], Skip, Skip},
		{errno["EMFILE"], Skip, Skip},
		{errno["EADDRNOTAVAIL"], Skip, Skip},
		{errno["EACCES"], Skip, Skip},
		{context.Canceled, Skip, Skip},
		{errors.New("something new"), Skip, Fail},
	}
	for _, tt := range tests {
		t.Run(tt.err.Error(), func(t *testing.T) {
			err := fmt.Errorf("wrapped: %w", tt.err)
			if got := classifyConnectError(err).outcome; got != tt.connect {
				t.Errorf("connecting: got %s, want %s", got, tt.connect)
			}
			if got := classifyError(err).Outcome; got != tt.talk {
				t.Errorf("talking: got %s, want %s", got, tt.talk)
			}
		})
	}
}

func TestForNodeReplacesOwnAddress(t *testing.T) {
	for _, c := range []struct {
		spec       Spec
		address    string
		host, page string
	}{
		{Spec{Host: OwnAddress}, "10.0.0.11", "10.0.0.11", ""},
		{Spec{Host: OwnAddress}, "fd00::11", "fd00::11", ""},
		{Spec{Host: "127.0.0.1"}, "10.0.0.11", "127.0.0.1", ""},
		{Spec{URL: "http://{address}:8080/{address}"}, "10.0.0.11", "", "http://10.0.0.11:8080/{address}"},
		{Spec{URL: "https://{address}/idm"}, "fd00::11", "", "https://[fd00::11]/idm"},
	} {
		if got := c.spec.ForNode(c.address); got.Host != c.host || got.URL != c.page {
			t.Errorf("%+v on %s: host %q, URL %q", c.spec, c.address, got.Host, got.URL)
		}
	}
}

// The results of a type without a source could not be interpreted, and a hung service would go unnoticed.
func TestEveryTypeHasSource(t *testing.T) {
	sources := []Source{FromService, FromKernel, FromSystem, FromCommand, FromOtherHost}
	for _, typ := range Types {
		if !slices.Contains(sources, typ.Source) {
			t.Errorf("type %s has the source %q: use one of %v (DESIGN.md, Sources)", typ.Kind, typ.Source, sources)
		}
	}
}
