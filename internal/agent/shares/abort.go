package shares

import (
	"context"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// abortInterval is the time between two rounds of aborted requests.
const abortInterval = 250 * time.Millisecond

// isAbandoning reports whether a node stops a group that is down, and whose file server does not respond to that node.
func isAbandoning(st cluster.State, node, group, dir string) bool {
	g, _ := st.Policy.Group(group)
	gs := st.Groups[group]
	isStopping := gs.Owner == node && gs.Phase == cluster.PhaseReleasing && g.NeedsColdStart()
	return isStopping && gs.Recovery.InOutage() && slices.Contains(gs.Recovery.Unreachable, dir)
}

// unblockStop lets the services exit while their group leaves this member because of a silent file server. Even a killed
// process waits until the server has closed its files, so the group could never move. unblockStop returns after about
// checkInterval, so that the caller can check whether the server is back.
func (m *Monitor) unblockStop(ctx context.Context, s *share) {
	isNeeded := func() bool { return isAbandoning(m.cfg.State(), m.cfg.Node, s.group, s.Path) }
	if latest, _ := m.results(s); !latest.isUnresponsive || !isNeeded() {
		return
	}
	table, err := m.sys.mounts(1)
	at, locateErr := s.locate(m.sys)
	if err != nil || locateErr != nil || at.hasUntrustedLink {
		return
	}
	target := table.top(at.path)
	if !slices.Contains([]string{"nfs", "nfs4"}, target.FSType) {
		return // A forced unmount can disable other file systems permanently.
	}

	m.cfg.Log.Warn("aborting the requests to a silent file server, so that the service can exit", "group", s.group, "mount", target.Point)
	for began := time.Now(); isNeeded() && time.Since(began) < checkInterval; {
		if err := abortRequests(ctx, target); err != nil {
			m.cfg.Log.Warn("failed to abort the requests to a file server", "mount", target.Point, "err", err)
			return
		}
		clock.Sleep(ctx, abortInterval)
	}
	clock.Wake(s.wake)
}
