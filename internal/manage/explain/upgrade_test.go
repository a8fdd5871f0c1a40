package explain

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// TestUpgrade has as a sentence how the nodes are: which one is next, or what comes before it.
func TestUpgrade(t *testing.T) {
	versions := func(n1, n2, w1 string) func(*api.Status) {
		return func(s *api.Status) { s.Nodes[0].Version, s.Nodes[1].Version, s.Nodes[2].Version = n1, n2, w1 }
	}
	for name, c := range map[string]struct {
		set  func(s *api.Status)
		to   string
		next string // node
		wait string // begins what comes before it
	}{
		"the witness is first":       {versions("v1.0.0", "v1.0.0", "v1.0.0"), "v1.1.0", "w1", ""},
		"then who owns nothing":      {versions("v1.0.0", "v1.0.0", "v1.1.0"), "", "n2", ""},
		"the owner is last":          {versions("v1.0.0", "v1.1.0", "v1.1.0"), "", "n1", ""},
		"all run one version":        {versions("v1.1.0", "v1.1.0", "v1.1.0"), "", "", ""},
		"people leave out the v":     {versions("v1.1.0", "v1.1.0", "v1.1.0"), "1.1.0", "", ""},
		"and a zero at the end":      {versions("v1.1.0", "v1.1.0", "v1.1.0"), "1.1", "", ""},
		"a candidate is older":       {versions("v1.1.0-rc.2", "v1.1.0", "v1.1.0"), "", "n1", ""},
		"ten is newer than nine":     {versions("v1.9.0", "v1.10.0", "v1.10.0"), "", "n1", ""},
		"back to the former version": {versions("v1.0.0", "v1.0.0", "v1.1.0"), "v1.0.0", "w1", ""},
		"commits have no order":      {versions("3b55572", "3b55572", "93b8388"), "", "", "cannot determine which of "},
		"one of them is named":       {versions("3b55572", "3b55572", "93b8388"), "93b8388", "n2", ""},
		"a minor version is skipped": {versions("v2.0.0", "v2.0.1", "v2.2.0"), "", "", "Version 2.0 on n1, n2 must be upgraded to version 2.1 first"},
		"one would be skipped":       {versions("v2.0.0", "v2.0.0", "v2.0.0"), "2.2.0", "", "Version 2.0 on n1, n2, w1 must be upgraded"},
		"the skipped one is named":   {versions("v2.0.0", "v2.0.0", "v2.2.0"), "2.1", "w1", ""},
		"a candidate skips none":     {versions("v2.1.0-rc.1", "v2.1.0", "v2.2.0-dev.1"), "", "n2", ""},
		"a node is down": {func(s *api.Status) {
			versions("v1.0.0", "v1.1.0", "v1.1.0")(s)
			s.Nodes[1].State = "down"
		}, "", "", "n2 is unreachable"},
		"the last one is down": {func(s *api.Status) {
			versions("v1.1.0", "v1.1.0", "v1.1.0")(s)
			s.Nodes[1].State = "down"
		}, "", "", "n2 is unreachable"},
		"a forced quorum left a node behind": {func(s *api.Status) {
			versions("v1.0.0", "", "v1.1.0")(s)
			s.Nodes[1].State, s.Nodes[1].Flags = "down", []string{api.FlagMustRejoin}
		}, "", "", "Node n2 must rejoin"},
		"a node has not come yet": {func(s *api.Status) {
			versions("v1.0.0", "", "v1.1.0")(s)
			s.Nodes[1].State = "joining"
		}, "", "", "n2 has joined"},
		"a group is not served": {func(s *api.Status) {
			versions("v1.0.0", "v1.0.0", "v1.1.0")(s)
			s.Groups[0].State, s.Groups[0].OwnerAvailability = "failed", cluster.Down
		}, "", "", "group web is failed"},
		"a group has no owner": {func(s *api.Status) {
			versions("v1.0.0", "v1.0.0", "v1.1.0")(s)
			s.Groups[0].State, s.Groups[0].Phase = "offline", cluster.PhaseUnowned
		}, "", "", "group web is offline"},
		"an administrator took it offline": {func(s *api.Status) {
			versions("v1.0.0", "v1.0.0", "v1.1.0")(s)
			s.Groups[0].State, s.Groups[0].Offline = "offline", true
		}, "", "n2", ""},
		"an administrator took a resource offline": {func(s *api.Status) {
			versions("v1.0.0", "v1.0.0", "v1.1.0")(s)
			s.Groups[0].State, s.Groups[0].Resources[1].State = "partial-online", cluster.StateOffline
		}, "", "n2", ""},
		"a resource does not respond": {func(s *api.Status) {
			versions("v1.0.0", "v1.0.0", "v1.1.0")(s)
			s.Groups[0].State, s.Groups[0].Resources[1].Health = "partial-online", cluster.HealthDead
			s.Groups[0].OwnerAvailability = cluster.Down
		}, "", "", "group web is partial-online"},
		"a service runs, but serves nobody": {func(s *api.Status) {
			versions("v1.0.0", "v1.0.0", "v1.1.0")(s)
			s.Groups[0].Availability, s.Groups[0].OwnerAvailability = cluster.Down, cluster.Down
		}, "", "", "group web is down"},
		"the standby has a group of the same class": {func(s *api.Status) {
			versions("v1.0.0", "v1.1.0", "v1.1.0")(s)
			s.Groups[0].Standbys[0] = api.StandbyStatus{Node: "n2", Why: catalog.New(catalog.NodeAntiAffinity, "node", "n2")}
		}, "", "n1", ""},
		"the standby of the owner is not ready yet": {func(s *api.Status) {
			versions("v1.0.0", "v1.1.0", "v1.1.0")(s)
			s.Groups[0].Standbys[0] = api.StandbyStatus{Node: "n2", Why: catalog.Quote("it starts")}
		}, "", "", "n1 owns group web, and no standby is ready: n2 (it starts)"},
		"a standby need not be ready for the witness": {func(s *api.Status) {
			versions("v1.0.0", "v1.1.0", "v1.0.0")(s)
			s.Groups[0].Standbys[0].Ready = false
		}, "", "w1", ""},
		"no other node may own the group": {func(s *api.Status) {
			versions("v1.0.0", "v1.1.0", "v1.1.0")(s)
			s.Groups[0].Standbys = nil
		}, "", "n1", ""},
		"the state is too new for the former version": {func(s *api.Status) {
			versions("v2.3.0", "v2.3.0", "v2.3.0")(s)
			s.MinVersion = "2.3"
		}, "2.2.0", "", "v2.2.0 cannot read the cluster state"},
		"a downgraded node cannot read the state": {func(s *api.Status) {
			versions("v2.3.0", "v2.2.0", "v2.3.0")(s)
			s.MinVersion, s.Nodes[1].State = "2.3", "down"
		}, "2.2.0", "", "v2.2.0 cannot read the cluster state"},
		"a candidate reads the state of its version": {func(s *api.Status) {
			versions("v2.3.0", "v2.3.0", "v2.3.0")(s)
			s.MinVersion = "2.3"
		}, "2.3.0-rc.1", "w1", ""},
		"nobody leads": {func(s *api.Status) { s.Stale, s.Leader = true, "" }, "", "", "n1 cannot reach a leader"},
	} {
		t.Run(name, func(t *testing.T) {
			st := apitest.HealthyStatus(time.Unix(0, 0))
			c.set(&st)
			u := UpgradeStatus(st, c.to)
			if u.Next != c.next || u.Done != (c.next+c.wait == "") || (len(u.Blockers) > 0) != (c.wait != "") {
				t.Fatalf("unexpected result %+v", u)
			}
			if c.wait != "" && !strings.HasPrefix(u.Blockers[0], c.wait) {
				t.Errorf("blockers for %q", u.Blockers)
			}
			if strings.HasPrefix(u.To, "1") {
				t.Errorf("no version is called %s", u.To)
			}
		})
	}
}
