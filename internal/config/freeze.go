package config

import (
	"slices"
	"time"
)

const defaultFreezeTimeout = time.Minute

// parseFreezeTimeouts reads freeze_timeout for the resources of a group. The timeout stays 0, which means "kill", for
// every resource that must not be frozen.
func parseFreezeTimeouts(all []*parsedResource) {
	// A frozen process keeps its files open, so storage could not be unmounted before another node mounts it.
	storage := slices.IndexFunc(all, func(p *parsedResource) bool {
		return !p.r.ResourcePolicy.Address && p.r.Spec.MayBeStorage()
	})
	for _, p := range all {
		if !slices.Contains(p.r.Spec.Kind.Type().Keys, "freeze_timeout") {
			continue
		}
		faults := p.t.Faults()
		timeout := p.t.Duration("freeze_timeout", defaultFreezeTimeout, 0)
		requested := p.t.Has("freeze_timeout") && timeout > 0 && p.t.Faults() == faults
		switch {
		case p.r.Exclusive && storage < 0:
			p.r.FreezeTimeout, p.r.Spec.FreezeTimeout = timeout, timeout
		case !requested:
		case !p.r.Exclusive:
			p.t.Fault("freeze_timeout", "remove the key", "only an exclusive service is frozen when its lease expires")
		default:
			p.t.Fault("freeze_timeout", "remove the key",
				"the service cannot be frozen, because resource %q of this group may be storage", all[storage].r.Name)
		}
	}
}
