package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/app/drift"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestProtectGivesOnlyAdviceThatApplies(t *testing.T) {
	const refusal, details, failure, move = "is refused", "hactl config drift", "not compared", "hactl switchover"
	for name, c := range map[string]struct {
		found drift.Difference
		want  []string
	}{
		"setting":       {drift.Difference{Kind: drift.Changed, State: drift.Undecided}, []string{refusal, details}},
		"package":       {drift.Difference{Kind: drift.Changed, State: drift.Packaged}, []string{details}},
		"another group": {drift.Difference{Group: "web", Kind: drift.Changed, State: drift.Behind}, []string{move}},
		"no result":     {drift.Difference{Kind: drift.NotCompared}, []string{failure, details}},
	} {
		c.found.Group, c.found.File = cmp.Or(c.found.Group, "tomcat10"), cmp.Or(c.found.File, "/etc/shop.xml")
		f := &fixture{sock: apitest.Serve(t, newProtectBackend(), api.Options{Node: "n1",
			Drift: func(context.Context) drift.Report { return drift.Report{Differences: []drift.Difference{c.found}} }})}
		if code := runProtect(t, f, "yes", "tomcat10", "--address", "10.0.0.5/24"); code != exitOK {
			t.Fatalf("%s: exit code %d: %s", name, code, f.Err)
		}

		_, out, _ := strings.Cut(f.Out.String(), "Clients can connect")
		for _, phrase := range []string{refusal, details, failure, move} {
			if strings.Contains(out, phrase) != slices.Contains(c.want, phrase) {
				t.Errorf("%s: the advice %q is wrong or missing in:\n%s", name, phrase, out)
			}
		}
	}
}
