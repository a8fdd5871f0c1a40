package drift

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
)

// A member can have its own keystore at a path that only another member's server.xml names. Its inventory lacks the file, which
// would then look missing, and a sync would replace it unseen.

// maxUnnamedFiles limits the files that one comparison looks for. The service on the other member can name any number.
const maxUnnamedFiles = 1_000

// findUnnamed notes the settings and keys of another member of which this member has a different version that it does not compare.
// It can block on a hung file system.
func (r *reading) findUnnamed(ctx context.Context, remote *Inventory) {
	r.unnamed = map[string]bool{}
	differ := automaticSet(r.tables, nil).Differ
	for _, in := range r.installations {
		for _, key := range slices.Sorted(maps.Keys(remote.Files)) {
			if parseKey(key).Resource != in.Resource || r.Files[key].Sum != absent || remote.Files[key].Sum == absent {
				continue
			}
			path := r.path(key)
			if len(r.unnamed) >= maxUnnamedFiles || !filepath.IsAbs(path) || !IsSettingOrKey(path) || isPartOf(in, path) {
				continue
			}
			info, err := in.Files.Stat(path)
			r.unnamed[key] = err == nil && info.Mode().IsRegular()
			if r.unnamed[key] && info.Size() <= maxTextBytes {
				own, err := digestFile(ctx, in.Files, path, info, differ)
				r.unnamed[key] = err != nil || own.sum != remote.Files[key].Sum
			}
		}
	}
}
