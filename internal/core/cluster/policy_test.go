package cluster_test

import (
	"testing"

	"hacluster/internal/core/cluster"
)

func TestIsOptional(t *testing.T) {
	for _, address := range []bool{false, true} {
		for _, other := range []bool{false, true} {
			g := cluster.GroupPolicy{Resources: []cluster.ResourcePolicy{
				{Address: address, RestartAction: cluster.RestartNone}, {Address: other, RestartAction: cluster.RestartOnly}}}
			if got := g.IsOptional(g.Resources[0]); got != (address == other) {
				t.Errorf("%+v: %t", g.Resources, got)
			}
		}
	}
}
