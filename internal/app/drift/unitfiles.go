package drift

import (
	"context"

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
