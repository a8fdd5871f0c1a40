package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/core/cluster"
)

const defaultAnnounceTimeout = 30 * time.Second

// parseAnnounce reads the keys announce and announce_timeout of a group. The timeout is 0 if there is no command.
func parseAnnounce(t *schema.Table) (command []string, timeout time.Duration) {
	command = t.Command("announce")
	timeout = t.Duration("announce_timeout", defaultAnnounceTimeout, time.Second)
	if t.Has("announce") {
		return command, timeout
	}
	if t.Has("announce_timeout") {
		t.Errorf("announce_timeout", `add announce = ["/path/to/program"], or remove the key`, "this key requires announce")
	}
	return nil, 0
}

func (g Group) announcePolicy() cluster.AnnouncePolicy {
	if len(g.AnnounceCommand) == 0 {
		return cluster.AnnouncePolicy{}
	}
	var addresses []string
	for _, r := range g.Resources {
		if r.Spec.Address.IsValid() {
			addresses = append(addresses, r.Spec.Address.Addr().String())
		}
	}
	return cluster.AnnouncePolicy{Timeout: g.AnnounceTimeout, Addresses: strings.Join(addresses, " ")}
}

// Warnings describes the settings that are valid, but are likely to cause failures.
func (c Cluster) Warnings() []string { return slices.Concat(c.ProbeWarnings(), c.announceWarnings()) }

// announceWarnings describes the groups in which nothing keeps clients away from a previous owner. A virtual IP does
// that because it is closed there, and an exclusive service because it does not run there.
func (c Cluster) announceWarnings() (warnings []string) {
	for _, g := range c.Groups {
		if len(g.AnnounceCommand) == 0 || len(g.VirtualIPs()) > 0 {
			continue
		}
		for _, r := range g.EssentialResources() {
			if !r.Exclusive {
				warnings = append(warnings, fmt.Sprintf("group %s has an announce command but no virtual IP, and resource %s "+
					"is not exclusive. After a failover, clients that have cached the old address can keep using the previous "+
					"owner, so two nodes handle requests. If that is not acceptable, use a cold standby with exclusive = true, "+
					"or add a virtual IP", g.Name, r.Name))
			}
		}
	}
	return warnings
}
