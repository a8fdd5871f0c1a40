package main

import (
	"strings"
	"testing"

	"hacluster/internal/api"
)

// The printed command must work unchanged, and a witness is rejected without --role.
func TestATokenToComeBackNamesTheRole(t *testing.T) {
	for node, want := range map[string]string{"w1": "ITS_OWN_ADDRESS --role witness\n", "n2": "ITS_OWN_ADDRESS\n"} {
		d := sit(t, tomcats())
		if code := d.hactl(bounded(t), "token", "--rejoin", node); code != 0 || !strings.HasSuffix(d.Err.String(), want) {
			t.Errorf("exit %d, got\n%s\nwant at its end %q", code, d.Err, want)
		}
	}
}

// The agent of the rejoining node will be stopped.
func TestATokenToComeBackNamesAnotherNode(t *testing.T) {
	d := sit(t, tomcats())
	if d.hactl(bounded(t), "token", "--rejoin", "n1"); !strings.Contains(d.Err.String(), "node rejoin 198.18.0.12 ") {
		t.Errorf("got\n%s", d.Err)
	}
}

// A token that a witness requests for itself has a fixed, short lifetime.
func TestATokenOfAWitnessNamesItsShorterTime(t *testing.T) {
	w := tomcats()
	w.Update(func(s *api.Status) { s.Node = "w1" })
	d := sit(t, w)
	if d.hactl(bounded(t), "token", "--rejoin", "w1"); !strings.Contains(d.Err.String(), "within 10m") {
		t.Errorf("got\n%s", d.Err)
	}
}
