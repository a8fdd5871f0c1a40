package admin

import (
	"errors"
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
)

func TestOwnerWithFailingDiskKeepsStandby(t *testing.T) {
	for name, c := range map[string]struct {
		n1           cluster.Admin
		out          bool // whether the disk of the owner, n2, is failing
		rests, first string
	}{
		"all disks work":              {cluster.AdminUp, false, "n1", ""},
		"the standby is to rest":      {cluster.AdminUp, true, "n1", "hactl node drain n2"},
		"the owner is to rest":        {cluster.AdminUp, true, "n2", ""},
		"and the standby rests":       {cluster.AdminPaused, true, "n2", "hactl node resume n1"},
		"a paused standby is drained": {cluster.AdminPaused, true, "n1", "hactl node resume n1"},
	} {
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n2"}},
			Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember, Admin: c.n1},
				"n2": {Role: cluster.RoleMember, Admin: cluster.AdminUp}}}
		st.Policy.Groups = []cluster.GroupPolicy{{Name: "web"}}
		view := scheduler.View{Nodes: map[string]scheduler.Node{
			"n2": {Report: cluster.Report{DiskFailing: c.out}}}}
		refusal := &api.Error{}
		if errors.As(checkFailingDisksKeepStandby(st, view, c.rests), &refusal) != (c.first != "") ||
			!strings.Contains(refusal.Hint, c.first) {
			t.Errorf("%s: %s; %s", name, refusal.Message, refusal.Hint)
		}
	}
}
