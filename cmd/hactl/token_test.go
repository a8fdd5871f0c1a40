package main

import (
	"strings"
	"testing"

	"hacluster/internal/manage/api"
)

// The printed command must work unchanged, and a witness is rejected without --role.
func TestRejoinTokenShowsRole(t *testing.T) {
	for node, want := range map[string]string{"w1": "ITS_OWN_ADDRESS --role witness\n", "n2": "ITS_OWN_ADDRESS\n"} {
		d := newFixture(t, healthyBackend())
		if code := d.hactl(testContext(t), "token", "--rejoin", node); code != 0 || !strings.HasSuffix(d.Err.String(), want) {
			t.Errorf("exit %d, got\n%s\nwant at its end %q", code, d.Err, want)
		}
	}
}

// The agent of the rejoining node will be stopped.
func TestRejoinTokenSuggestsOtherNode(t *testing.T) {
	d := newFixture(t, healthyBackend())
	if d.hactl(testContext(t), "token", "--rejoin", "n1"); !strings.Contains(d.Err.String(), "node rejoin 198.18.0.12 ") {
		t.Errorf("got\n%s", d.Err)
	}
}

// A token that a witness requests for itself has a fixed, short lifetime.
func TestWitnessTokenShowsShortTTL(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) { s.Node = "w1" })
	d := newFixture(t, w)
	if d.hactl(testContext(t), "token", "--rejoin", "w1"); !strings.Contains(d.Err.String(), "valid for 10m") {
		t.Errorf("got\n%s", d.Err)
	}
}
