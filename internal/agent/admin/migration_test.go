package admin

import (
	"errors"
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
)

func TestUnprotectedMigrationWarns(t *testing.T) {
	unknownVersion := errors.New("witness has not reported its version")
	for name, c := range map[string]struct {
		noRollback   bool
		formatErr    error
		wantWarnings int
	}{
		"migration with an unknown node":  {true, unknownVersion, 1},
		"migration with current nodes":    {true, nil, 0},
		"deployment with an unknown node": {false, unknownVersion, 0},
	} {
		var check deploymentCheck
		check.newMigration(cluster.State{}, cluster.Deployment{NoRollback: c.noRollback}, c.formatErr)
		if got := check.reply.Warnings; len(got) != c.wantWarnings {
			t.Errorf("%s: got the warnings %q, want %d", name, got, c.wantWarnings)
		}
		for _, warning := range check.reply.Warnings {
			if !strings.Contains(warning, "witness") {
				t.Errorf("%s: the warning %q does not name the node", name, warning)
			}
		}
	}
}
