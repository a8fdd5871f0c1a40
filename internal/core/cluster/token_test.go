package cluster_test

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func TestRevokeToken(t *testing.T) {
	expires := clustertest.Wall.Add(time.Hour)
	before := cluster.State{Tokens: map[string]cluster.Token{
		"leaked": {Expires: expires},
		"other":  {Expires: expires},
		"used":   {Expires: expires, UsedBy: "n3"},
	}}
	apply := func(s cluster.State, c cluster.Command) cluster.State {
		s, _ = s.Apply(cluster.Proposal{Command: c, At: clustertest.Wall})
		return s
	}
	s := apply(before, cluster.RevokeToken{ID: "leaked"})
	s = apply(s, cluster.RevokeToken{ID: "used"})
	s = apply(s, cluster.UseToken{ID: "leaked", Node: "intruder"})
	s = apply(s, cluster.UseToken{ID: "other", Node: "n4"})
	if len(s.Tokens) != 2 || s.Tokens["other"].UsedBy != "n4" || s.Tokens["used"].UsedBy != "n3" {
		t.Errorf("tokens after the revocation: %+v", s.Tokens)
	}
	if len(before.Tokens) != 3 {
		t.Errorf("the previous state was modified: %+v", before.Tokens)
	}
}
