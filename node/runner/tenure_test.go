package runner

import (
	"log/slog"
	"testing"
	"time"

	"hacluster/internal/boottime"
	"hacluster/placement"
)

func TestANewAgentContinuesOnlyTheTenureOfTheSameEpoch(t *testing.T) {
	dir := t.TempDir()
	for _, agent := range []struct {
		epoch     uint64
		now, want time.Duration
	}{{5, time.Hour, time.Hour}, {5, 2 * time.Hour, time.Hour}, {7, 3 * time.Hour, 3 * time.Hour}} {
		now := boottime.At(agent.now)
		s := NewSet(SetConfig{RunDir: dir, Log: slog.Default(), Clock: func() time.Time { return now }})
		st := placement.State{Groups: map[string]placement.GroupState{"web": {Epoch: agent.epoch}}}
		got := s.Begin(st, map[string]time.Time{"web": now.Add(time.Second)})["web"].OnNode
		if !got.Equal(boottime.At(agent.want)) {
			t.Errorf("%+v: the epoch is held since %s", agent, boottime.Up(got))
		}
	}
}
