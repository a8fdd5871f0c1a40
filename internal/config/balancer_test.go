package config

import (
	"slices"
	"testing"

	"hacluster/health"
)

func TestGroupsOnPort(t *testing.T) {
	c := Cluster{}
	for name, p := range map[string]health.Spec{
		"selfservice": {Kind: health.KindAJP, Host: health.OwnAddress, Port: 8009},
		"operator":    {Kind: health.KindHTTP, URL: "http://{address}:8019/operator/health"},
		"site":        {Kind: health.KindHTTP, URL: "https://127.0.0.1/"},
		"jobs":        {Kind: health.KindProcess, Process: "jobs"},
	} {
		g := Group{Resources: []Resource{{Probes: []health.Spec{p}}}}
		g.Name = name
		c.Groups = append(c.Groups, g)
	}
	for port, want := range map[int][]string{8009: {"selfservice"}, 8019: {"operator"}, 443: {"site"}, 80: nil, 0: nil} {
		if got := c.GroupsOnPort(port); !slices.Equal(got, want) {
			t.Errorf("port %d: %q, want %q", port, got, want)
		}
	}
}
