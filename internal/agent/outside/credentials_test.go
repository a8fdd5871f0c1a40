package outside

import (
	"testing"

	"hacluster/health"
	"hacluster/internal/core/cluster"
)

func TestWitnessNeedsNoClientCertificate(t *testing.T) {
	probes := groupProbes{service: []health.Spec{{Kind: health.KindHTTP, URL: "https://192.0.2.5:8443/", CertFile: "/probe.pem"}}}
	for role, want := range map[cluster.Role]health.Kind{cluster.RoleMember: health.KindHTTP, cluster.RoleWitness: health.KindTCP} {
		st := cluster.State{Nodes: map[string]cluster.NodeState{"self": {Role: role}}}
		p := planChecks(probes, st, "self")[0].probe
		if p.Kind != want || p.TargetHost() != "192.0.2.5" || p.TargetPort() != 8443 {
			t.Errorf("a %s sends %+v", role, p)
		}
	}
}
