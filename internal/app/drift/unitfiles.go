package drift

import (
	"context"
	"maps"
	"slices"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
)

// addUnitFiles adds the files that systemd reads for a service. The service itself may be unable to read them.
func (r *reader) addUnitFiles(ctx context.Context, out *reading, in installation.Installation) error {
	in.Files = servicefs.ForConfiguredPaths(in.User)
	found, err := automaticSet(out.tables, in.UnitFiles).list(ctx, in.Files, maxFiles+reservedFiles-len(out.Files), &r.meter.steps)
	if err != nil {
		return err
	}
	for _, o := range found.omitted {
		out.omit(installedKey(in, o.Path), o.Why)
	}
	for path, info := range found.files {
		key := out.keyOf(in, path)
		if info == nil || out.Files[key].IsListed {
			continue
		}
		file, err := r.describeInstalled(ctx, out, in, key, info)
		if err != nil {
			return err
		}
		if file.Sum != absent {
			out.Files[key] = file
		}
	}
	return nil
}

// isKnownTo reports whether a member with an InventoryVersion would list a file if it had the file.
func (r *reading) isKnownTo(version int, key string) bool {
	return version > 0 || !slices.ContainsFunc(r.installations, func(in installation.Installation) bool {
		return in.Resource == parseKey(key).Resource && in.IsUnitFile(r.path(key))
	})
}

// inventoryFor returns the inventory without the files that a member with an InventoryVersion would believe to lack.
func (r *reading) inventoryFor(version int) *Inventory {
	inv := r.Inventory
	inv.Files = maps.Clone(inv.Files)
	maps.DeleteFunc(inv.Files, func(key string, _ File) bool { return !r.isKnownTo(version, key) })
	return &inv
}
