package drift

import (
	"maps"
	"slices"

	"hacluster/internal/app/installation"
)

// A member with a lower InventoryVersion lists other files, because it has fewer sources and resolves fewer paths. A file that
// only one of two members lists would look missing or removed on the other one.

// isComparableWithOlder reports whether a file can be compared with a member that has a lower InventoryVersion. older is the
// latest inventory of that member, or nil.
func (r *reading) isComparableWithOlder(key string, older *Inventory) bool {
	i := slices.IndexFunc(r.installations, func(in installation.Installation) bool { return in.Resource == parseKey(key).Resource })
	if i < 0 {
		return true
	}
	in, path := r.installations[i], r.path(key)

	// The previous version has resolved a path wrongly, and the history of this member now has its files as removed.
	if file := r.Files[key]; file.Sum == absent && file.ID != 0 && !isPartOf(in, path) {
		return false
	}

	// Only its inventory shows whether the other member finds such a file.
	return !in.IsNew(path) || older != nil && older.Files[key].Sum != absent
}

// inventoryFor returns the inventory for a member with an InventoryVersion. older is as for isComparableWithOlder.
func (r *reading) inventoryFor(version int, older *Inventory) *Inventory {
	inv := r.Inventory
	if version >= InventoryVersion {
		return &inv
	}

	// The other member may list a withheld file after all, and must not conclude that this member lacks it.
	inv.Files, inv.Skipped = maps.Clone(inv.Files), maps.Clone(inv.Skipped)
	for key := range r.Files {
		if !r.isComparableWithOlder(key, older) {
			delete(inv.Files, key)
			inv.Skipped[key] = true
		}
	}
	return &inv
}

// noteInventory keeps the inventory of another member for as long as that member has a lower InventoryVersion.
func (det *Detector) noteInventory(g *group, peer string, inv *Inventory) {
	det.mu.Lock()
	defer det.mu.Unlock()
	if inv.Version >= InventoryVersion {
		delete(g.olderInventories, peer)
		return
	}
	g.olderInventories[peer] = inv
}

func (det *Detector) findOlderInventory(g *group, peer string) *Inventory {
	det.mu.Lock()
	defer det.mu.Unlock()
	return g.olderInventories[peer]
}
