package outside

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/vip/conns"
)

func TestOwnerWatchesClientsOnlyWhileChecksFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "a"}},
			Nodes: map[string]cluster.NodeState{"b": {Addresses: []string{"10.1.0.2:7400"}}}}
		st.Voters.Names = []string{"a"}
		standby := cluster.Report{Outside: map[string][]cluster.Observation{"web": {{Result: cluster.OutsidePassed}}},
			Groups: map[string]cluster.GroupReport{"web": {Links: map[string]string{"vip": "10.0.0.2 02:00:00:00:00:02"}}}}
		var open []conns.Conn
		var scans, changes int
		l := loop{plannedProbes: &[]groupProbes{{group: "web", service: []health.Spec{{}}}}, Monitor: &Monitor{
			Node:        "a",
			OnChange:    func() { changes++ },
			ReportOf:    func(string) cluster.Report { return standby },
			Connections: func([]netip.Addr) ([]conns.Conn, error) { scans++; return open, nil },
			WatchClosed: func() (conns.ClosedWatch, error) { return nil, errors.ErrUnsupported },
		}}

		if l.watchClients(t.Context(), st); scans > 0 {
			t.Error("the connections are listed although the checks pass")
		}

		standby.Outside["web"][0].Result = cluster.OutsideFailing
		for _, step := range []struct {
			name, from string
			port       uint16
			want       bool
		}{
			{"a connection from before the failure", "10.9.0.1:1", 8080, false},
			{"a cluster address", "10.1.0.2:1", 8080, false},
			{"a member on the clients' network", "10.0.0.2:1", 8080, false},
			{"the owner itself", "10.0.0.5:1", 8080, false},
			{"an administrator", "10.9.0.1:2", 22, false},
			{"a client", "10.9.0.1:3", 8009, true},
			{"another client", "10.9.0.2:3", 8009, true},
			{"no new connection", "10.9.0.2:3", 8009, false},
		} {
			open = append(open, conns.Conn{Local: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.5"), step.port),
				Remote: netip.MustParseAddrPort(step.from)})
			if l.watchClients(t.Context(), st); l.HasNewClients("web") != step.want {
				t.Errorf("%s: want %t", step.name, step.want)
			}
			time.Sleep(newClientPeriod)
		}
		if changes != 2 {
			t.Errorf("the report has changed %d times", changes)
		}
	})
}

// A load balancer reconnects before the new owner has looked, and keeps that connection.
func TestClientsOfAPlannedMove(t *testing.T) {
	connection := func(from string) conns.Conn {
		return conns.Conn{Local: netip.MustParseAddrPort("10.0.0.5:8080"), Remote: netip.MustParseAddrPort(from)}
	}
	leftover, fresh := connection("10.9.0.1:1"), connection("10.9.0.1:2")
	for want, afterMove := range map[bool][]conns.Conn{false: {leftover}, true: {leftover, fresh}} {
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "b"}}, Nodes: map[string]cluster.NodeState{"b": {}}}
		st.Voters.Names = []string{"a"}
		open := []conns.Conn{leftover}
		l := loop{plannedProbes: &[]groupProbes{{group: "web", service: []health.Spec{{Port: 8080}}}}, Monitor: &Monitor{
			Node:     "a",
			OnChange: func() {},
			ReportOf: func(string) cluster.Report {
				return cluster.Report{Outside: map[string][]cluster.Observation{"web": {{Result: cluster.OutsidePending, Epoch: 1}}}}
			},
			Connections: func([]netip.Addr) ([]conns.Conn, error) { return open, nil },
			WatchClosed: func() (conns.ClosedWatch, error) { return nil, errors.ErrUnsupported },
		}}
		l.watchClients(t.Context(), st)

		open = afterMove
		for _, trial := range []cluster.Trial{{From: "b"}, {}} {
			st.Groups["web"] = cluster.GroupState{Owner: "a", Epoch: 1, Phase: cluster.PhaseOwned, Recovery: cluster.Recovery{Trial: trial}}
			if l.watchClients(t.Context(), st); l.HasNewClients("web") != want {
				t.Errorf("connections %v, trial %+v: want %t", afterMove, trial, want)
			}
		}
	}
}

// Clients that a broken service has never answered must not prevent the undo of a move. A load balancer that has waited and keeps
// its connection must prevent it.
func TestHeldConnectionCountsOnlyIfItOutlastsTheHold(t *testing.T) {
	for _, isServed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			gs := cluster.GroupState{Owner: "a", Phase: cluster.PhaseOwned, Recovery: cluster.Recovery{Trial: cluster.Trial{From: "b"}}}
			st := cluster.State{Groups: map[string]cluster.GroupState{"web": gs}}
			local, watch := netip.MustParseAddrPort("10.0.0.5:8080"), &fakeClosedWatch{}
			var open []conns.Conn
			var lastHeld time.Time
			probes := groupProbes{group: "web", service: []health.Spec{{Port: 8080}}, virtualIPs: []netip.Addr{local.Addr()}}
			l := loop{plannedProbes: &[]groupProbes{probes}, Monitor: &Monitor{
				Node:        "a",
				OnChange:    func() {},
				Connections: func([]netip.Addr) ([]conns.Conn, error) { return open, nil },
				WatchClosed: func() (conns.ClosedWatch, error) { return watch, nil },
				LastHeld:    func(netip.Addr) time.Time { return lastHeld },
			}}
			l.watchClients(t.Context(), st)

			open = []conns.Conn{{Local: local, Remote: netip.MustParseAddrPort("10.9.0.1:1")}}
			for range 2 {
				time.Sleep(time.Second / 2)
				lastHeld = time.Now()
				time.Sleep(time.Second / 2)
				if l.watchClients(t.Context(), st); l.HasNewClients("web") {
					t.Error("a connection counts while it is held")
				}
			}

			if !isServed { // The kernel's notice of the reset comes late.
				watch.ended, open = open, nil
			}
			for range 2 {
				time.Sleep(time.Second)
				if l.watchClients(t.Context(), st); l.HasNewClients("web") != isServed {
					t.Errorf("the connection is served: %t, but counts: %t", isServed, !isServed)
				}
			}
		})
	}
}

type fakeClosedWatch struct {
	ended    []conns.Conn
	isClosed bool
}

func (w *fakeClosedWatch) Take() (ended []conns.Conn) {
	ended, w.ended = w.ended, nil
	return ended
}

func (w *fakeClosedWatch) Close() error {
	w.isClosed = true
	return nil
}

// No listing shows these connections, because each has ended before the next one.
func TestShortConnectionsCount(t *testing.T) {
	vip := netip.MustParseAddr("10.0.0.5")
	failing := health.Spec{Kind: health.KindHTTP, URL: "http://10.0.0.5:8443/"}
	passing := health.Spec{Kind: health.KindHTTP, URL: "http://10.0.0.5:8080/"}
	for name, c := range map[string]struct {
		to, trialFrom string
		want          bool
	}{
		"the failing port":              {"10.0.0.5:8443", "", true},
		"another port":                  {"10.0.0.5:8009", "", true},
		"another address":               {"10.0.0.1:8443", "", false},
		"the failing port after a move": {"10.0.0.5:8443", "b", true},
		"another port after a move":     {"10.0.0.5:8080", "b", false},
	} {
		gs := cluster.GroupState{Owner: "a", Phase: cluster.PhaseOwned, Recovery: cluster.Recovery{Trial: cluster.Trial{From: c.trialFrom}}}
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": gs}, Nodes: map[string]cluster.NodeState{"b": {}}}
		st.Voters.Names = []string{"a"}
		watch := &fakeClosedWatch{}
		observations := []cluster.Observation{{Result: cluster.OutsideFailed, Endpoint: failing.URL}}
		probes := groupProbes{group: "web", service: []health.Spec{passing, failing}, virtualIPs: []netip.Addr{vip}}
		l := loop{plannedProbes: &[]groupProbes{probes}, Monitor: &Monitor{
			Node:     "a",
			OnChange: func() {},
			ReportOf: func(string) cluster.Report {
				return cluster.Report{Outside: map[string][]cluster.Observation{"web": observations}}
			},
			Connections: func([]netip.Addr) ([]conns.Conn, error) { return nil, nil },
			WatchClosed: func() (conns.ClosedWatch, error) { return watch, nil },
			LastHeld:    func(netip.Addr) time.Time { return time.Time{} },
		}}

		l.watchClients(t.Context(), st)
		watch.ended = []conns.Conn{{Local: netip.MustParseAddrPort(c.to), Remote: netip.MustParseAddrPort("10.9.0.1:1")}}
		if l.watchClients(t.Context(), st); l.HasNewClients("web") != c.want {
			t.Errorf("%s: want %t", name, c.want)
		}

		observations[0].Result, st.Groups["web"] = cluster.OutsidePassed, cluster.GroupState{Owner: "a"}
		if l.watchClients(t.Context(), st); !watch.isClosed {
			t.Errorf("%s: the subscription outlasts the watch", name)
		}
	}
}
