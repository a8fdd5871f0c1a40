package runner

import (
	"log/slog"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

func TestNewAgentContinuesTenureOnlyForSameEpoch(t *testing.T) {
	dir := t.TempDir()
	for _, agent := range []struct {
		epoch     uint64
		now, want time.Duration
	}{{5, time.Hour, time.Hour}, {5, 2 * time.Hour, time.Hour}, {7, 3 * time.Hour, 3 * time.Hour}} {
		now := clock.FromBoot(agent.now)
		s := NewSet(SetConfig{RunDir: dir, Log: slog.Default(), Clock: func() time.Time { return now }})
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Epoch: agent.epoch}}}
		in := reconcile.Input{State: st, Leased: map[string]time.Time{"web": now.Add(time.Second)}}
		got := s.Reconcile(in).Local.Tenures["web"].OnNode
		if !got.Equal(clock.FromBoot(agent.want)) {
			t.Errorf("%+v: the epoch is held since %s", agent, clock.SinceBoot(got))
		}
	}
}
