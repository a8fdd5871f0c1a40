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
		return !p.resource.ResourcePolicy.Address && p.resource.Spec.MayBeStorage()
	})
	for _, p := range all {
		if !slices.Contains(p.resource.Spec.Kind.Type().Keys, "freeze_timeout") {
			continue
		}
		errs := p.table.ErrorCount()
		timeout := p.table.Duration("freeze_timeout", defaultFreezeTimeout, 0)
		requested := p.table.Has("freeze_timeout") && timeout > 0 && p.table.ErrorCount() == errs
		switch {
		case p.resource.Exclusive && storage < 0:
			p.resource.FreezeTimeout, p.resource.Spec.FreezeTimeout = timeout, timeout
		case !requested:
		case !p.resource.Exclusive:
			p.table.Errorf("freeze_timeout", "remove the key", "only an exclusive service is frozen when its lease expires")
		default:
			p.table.Errorf("freeze_timeout", "remove the key",
				"the service cannot be frozen, because resource %q of this group may be storage", all[storage].resource.Name)
		}
	}
}
