package config

import (
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
)

func TestAnnounceWithoutVirtualIP(t *testing.T) {
	const (
		group   = "name = \"c\"\n[[group]]\nname = \"web\"\nannounce = [\"/bin/update\"]\n"
		service = "[[group.resource]]\nname = \"app\"\ntype = \"systemd\"\nunit = \"app\"\n"
		hot     = group + "standby = \"hot\"\n" + service + "run_on = \"every-node\"\n"
		address = "[[group.resource]]\nname = \"vip\"\ntype = \"address\"\naddress = \"10.9.0.5/32\"\narp = false\n"
	)
	for text, want := range map[string]int{
		group + service:                          0,
		group + service + "exclusive = false\n":  1,
		hot:                                      1,
		hot + address:                            0,
		strings.Replace(hot, "announce", "#", 1): 0,
	} {
		if got := mustParse(t, text).Warnings(); len(got) != want {
			t.Errorf("got the warnings %q for\n%s", got, text)
		}
	}

	// The command sends all clients to the owner, so the group must fail over although its service runs everywhere.
	g := mustParse(t, hot).Policy().Groups[0]
	if g.RunsEverywhere() || g.Resources[0].RestartAction != cluster.RestartFailoverFirst {
		t.Errorf("the group does not fail over: %+v", g)
	}
}
