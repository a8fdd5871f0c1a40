package main

import (
	"strings"
	"testing"

	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

// A mistake in a flag must not extend a request to all nodes, or run a scheduled switchover immediately.
func TestFlagsDoNotWidenRequest(t *testing.T) {
	var got []api.Request
	w := healthyBackend()
	w.OnWrite = func(_ *apitest.Backend, r api.Request) (api.Reply, error) {
		got = append(got, r)
		return api.Reply{Message: "m"}, nil
	}
	for _, line := range []string{"resource offline tomcat --node=", "group move web --at=", "node drain n1 --to=",
		"--instance= node drain n1", "maintenance on --node="} {
		d := newFixture(t, w)
		if code := d.hactl(testContext(t), strings.Fields(line)...); code != exitUsage || len(got) > 0 {
			t.Errorf("%s: exit code %d, orders %+v", line, code, got)
		}
	}
	if code := newFixture(t, w).hactl(testContext(t), "group", "move", "web", ""); code != exitUsage {
		t.Errorf("a move to a node without a name: exit code %d", code)
	}
	for _, line := range []string{"resource offline tomcat --node n2 -y", "resource --node n2 offline tomcat -y",
		"maintenance on --node n2", "maintenance --node n2 on"} {
		got = nil
		newFixture(t, w).hactl(testContext(t), strings.Fields(line)...)
		if len(got) != 1 || got[0].Info().Names.Node != "n2" {
			t.Errorf("%s: %+v", line, got)
		}
	}
}

func TestReorderArgs(t *testing.T) {
	app := newEnv(&buffer{}, &buffer{}).newApp()
	app.Setup()
	for _, c := range []struct{ in, want string }{
		{"group move web --to n2 -o json", "-o json group move --to n2 web"},
		{"-o json group --timeout 5s move web --wait", "-o json --timeout 5s group move --wait web"},
		{"group move --to=n2 web", "group move --to=n2 web"},
		{"group move web -- --to", "group move -- web --to"},
		{"group move web --nope", "group move --nope web"},
		{"group move web --to", "group move --to"},
		{"group move web -o", "-o"},
		{"status --help", "status --help"},
		{"node show node", "node show node"},
	} {
		if got := strings.Join(reorderArgs(app, strings.Fields(c.in)), " "); got != c.want {
			t.Errorf("%q: got %q, want %q", c.in, got, c.want)
		}
	}
}

// FuzzReorderArgs checks that reordering loses no word except the "--" separator.
func FuzzReorderArgs(f *testing.F) {
	f.Add("group move web --to n2 -o json")
	f.Add("-- -- -")
	f.Add("--to\n-o\n=\n--=")
	app := newEnv(&buffer{}, &buffer{}).newApp()
	app.Setup()
	f.Fuzz(func(t *testing.T, line string) {
		in := strings.Fields(line)
		seen := map[string]int{}
		for _, w := range reorderArgs(app, in) {
			seen[w]++
		}
		if len(in) > 0 && strings.HasPrefix(in[len(in)-1], "-") {
			return // The flag has no value, so the line is rejected.
		}
		for _, w := range in {
			if seen[w]--; seen[w] < 0 && w != "--" {
				t.Fatalf("%q lost %q", line, w)
			}
		}
	})
}
