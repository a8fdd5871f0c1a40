package explain

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

func TestWhichProfileToleratesTheRecordedPauses(t *testing.T) {
	for _, c := range []struct {
		current lease.Profile
		ms      time.Duration
		result  Result
		advice  string
	}{
		{lease.Fast, 700, Warn, `timing = "lan"`},
		{lease.LAN, 700, OK, "(lan) tolerates this pause."},
		{lease.LAN, 7000, Warn, `timing = "standard"`},
		{lease.Standard, 700, OK, "so would lan"},
		{lease.Standard, 1900, OK, "(standard) tolerates this pause."}, // it may have lasted 2.4 s
		{lease.Standard, 14000, Warn, "No timing profile"},
	} {
		timing, err := lease.Derive(c.current, lease.Filter, lease.Overrides{})
		if err != nil {
			t.Fatal(err)
		}
		got := checkPauses(api.Status{Timing: timing, Nodes: []api.NodeStatus{{Name: "a"}, {Name: "b",
			Pauses: []cluster.Pause{{Node: "b", Length: c.ms * time.Millisecond}, {Node: "b", Length: cluster.MinPause}}}}})
		if len(got) != 1 || got[0].Subject != "b" || got[0].Result != c.result || !strings.Contains(got[0].Detail, c.advice) {
			t.Errorf("%s, %d ms: %+v", c.current, c.ms, got)
		}
	}
}
