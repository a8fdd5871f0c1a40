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
	const refusal, copying, excluding, failure = "is refused", "hactl sync", "hactl group exclude", "not compared"
	for name, c := range map[string]struct {
		found drift.Difference
		want  []string
	}{
		"setting":         {drift.Difference{Kind: drift.Changed, State: drift.Undecided}, []string{refusal, copying, excluding}},
		"per-node values": {drift.Difference{Kind: drift.Changed, State: drift.Undecided, HasPerNodeValues: true}, []string{refusal, excluding}},
		"code":            {drift.Difference{File: "/shop.war", Kind: drift.Changed, State: drift.Undecided}, []string{refusal, copying}},
		"package":         {drift.Difference{Kind: drift.Changed, State: drift.Packaged}, nil},
		"another group":   {drift.Difference{Group: "web", Kind: drift.Changed, State: drift.Behind}, nil},
		"no result":       {drift.Difference{Kind: drift.NotCompared}, []string{failure}},
	} {
		c.found.Group, c.found.File = cmp.Or(c.found.Group, "tomcat10"), cmp.Or(c.found.File, "/etc/shop.xml")
		f := &fixture{sock: apitest.Serve(t, newProtectBackend(), api.Options{Node: "n1",
			Drift: func(context.Context) drift.Report { return drift.Report{Differences: []drift.Difference{c.found}} }})}
		if code := runProtect(t, f, "yes", "tomcat10", "--address", "10.0.0.5/24"); code != exitOK {
			t.Fatalf("%s: exit code %d: %s", name, code, f.Err)
		}

		_, out, _ := strings.Cut(f.Out.String(), "The cluster now manages")
		for _, phrase := range []string{refusal, copying, excluding, failure} {
			if strings.Contains(out, phrase) != slices.Contains(c.want, phrase) {
				t.Errorf("%s: the advice %q is wrong or missing in:\n%s", name, phrase, out)
			}
		}
	}
}
