package apply

import (
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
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
