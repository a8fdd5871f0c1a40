package main

import (
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/api/apitest"
)

// An order for one node must never become one for all of them, nor a move at night one that happens now.
func TestAnOrderIsNotWidenedByItsFlags(t *testing.T) {
	var got []api.Request
	w := tomcats()
	w.OnWrite = func(_ *apitest.Backend, r api.Request) (api.Reply, error) {
		got = append(got, r)
		return api.Reply{Message: "m"}, nil
	}
	for _, line := range []string{"resource offline tomcat --node=", "group move web --at=", "node drain n1 --to=",
		"--instance= node drain n1", "maintenance on -n="} {
		d := sit(t, w)
		if code := d.hactl(bounded(t), strings.Fields(line)...); code != exitUsage || len(got) > 0 {
			t.Errorf("%s: exit code %d, orders %+v", line, code, got)
		}
	}
	if code := sit(t, w).hactl(bounded(t), "group", "move", "web", ""); code != exitUsage {
		t.Errorf("a move to a node without a name: exit code %d", code)
	}
	for _, line := range []string{"resource offline tomcat -n n2", "resource -n n2 offline tomcat",
		"maintenance on -n n2", "maintenance --node n2 on"} {
		got = nil
		if sit(t, w).hactl(bounded(t), strings.Fields(line)...); len(got) != 1 || got[0].Info().Names.Node != "n2" {
			t.Errorf("%s: %+v", line, got)
		}
	}
}
