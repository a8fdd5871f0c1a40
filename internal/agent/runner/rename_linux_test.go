package runner

import (
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// Renaming a resource or its group must not restart the service (L1).
func TestRenamedServiceKeepsRunning(t *testing.T) {
	text := func(group, resource string) cluster.State {
		text := "name = \"idm\"\n[[group]]\nname = \"" + group + "\"\n[[group.resource]]\nname = \"" + resource +
			"\"\ntype = \"process\"\ncommand = [\"/bin/sleep\", \"1000\"]\n"
		return cluster.State{ConfigText: text,
			Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}}}
	}
	s := newSet(t)
	defer s.Close()
	st := text("web", "app")
	st.ConfigVersion = 1
	s.LoadConfig(st)
	runPass(s, reconcile.Input{State: st})
	first := findRunner(s, "web", "app")
	if err := first.cfg.Driver.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	defer func() {
		for _, sl := range s.active {
			sl.cfg.Driver.Kill(t.Context())
		}
	}()
	was, err := first.cfg.Driver.Status(t.Context())
	if err != nil || !was.Running {
		t.Fatalf("%+v, %v", was, err)
	}
	for i, name := range []struct{ group, resource string }{{"web", "service"}, {"www", "service"}, {"idm", "app"}} {
		st := text(name.group, name.resource)
		st.ConfigVersion = uint64(i + 2)
		s.LoadConfig(st)
		runPass(s, reconcile.Input{State: st})
		sl := findRunner(s, name.group, name.resource)
		if sl == nil || len(s.active) != 1 || len(s.retiring) > 0 {
			t.Fatalf("as %v: live %v, stopping %d", name, s.active, len(s.retiring))
		}
		if is, err := sl.cfg.Driver.Status(t.Context()); err != nil || !is.Running || is.PID != was.PID {
			t.Fatalf("as %v: was %+v, is %+v, %v", name, was, is, err)
		}
	}
}
