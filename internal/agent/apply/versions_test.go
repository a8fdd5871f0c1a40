package apply

import (
	"strings"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func TestConfigUnparsableByMemberIsRefused(t *testing.T) {
	known, future := draft{Text: `name = "idm"`}, draft{Text: "future = 1\nname = \"idm\""}
	if err := refuseUnparsable(map[string][]string{"a": parseErrors(t.Context(), known), "b": nil}); err != nil {
		t.Errorf("all can read it: %v", err)
	}
	err := refuseUnparsable(map[string][]string{"a": nil, "b": parseErrors(t.Context(), future)})
	if err == nil || !strings.Contains(err.Error(), "node b runs a different version") {
		t.Errorf("b cannot: %v", err)
	}
}

func TestMixedVersionHint(t *testing.T) {
	for other, suspected := range map[string]bool{"1.0.0": false, "1.1.0": true} {
		got := mixedVersionHint("a", map[string]cluster.Report{"a": {Version: "1.0.0"}, "b": {Version: other}})
		if strings.Contains(got, "a may run an older version") != suspected {
			t.Errorf("beside %s: %q", other, got)
		}
	}
}

func TestFirstUseOfDataKeysNeedsEveryNodeUpgraded(t *testing.T) {
	parse := func(line string) config.Cluster {
		c, err := config.ParseApplied(cluster.State{ConfigText: "name = 'idm'\n[[group]]\nname = 'web'\n" + line +
			"\nresource = [{ name = 'a', type = 'systemd', unit = 'a.service' }]"})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	oldWitness := func(cluster.Format) error { return api.Errorf(api.CodeRefused, "upgrade", "witness is old") }

	for _, c := range []struct {
		old, next string
		isRefused bool
	}{
		{"", "", false},
		{"", "shared_data = ['/a']", true},
		{"", "local_data = []", true},
		{"local_data = ['/a']", "local_data = ['/b']", false},
	} {
		if err := checkNewKeys(parse(c.old), parse(c.next), oldWitness); (err != nil) != c.isRefused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
