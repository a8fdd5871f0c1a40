package deploy

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/resources"
)

// checkUnits refuses a unit or a drop-in with which the service could not start on this member, as when only the source has the
// new Java. A cold standby would otherwise look up to date until the failover.
func (s Store) checkUnits(upload string, m manifest) error {
	const maxUnitBytes = 1 << 20
	for i, f := range m.Files {
		isReadBySystemd := DefinesUnit(f.Path) && strings.Contains(f.Path, "/systemd/") // An application may ship a sample.
		if !f.hasContent() || !isReadBySystemd {
			continue
		}
		next, err := servicefs.FS{}.ReadFile(s.path(upload, strconv.Itoa(i)), maxUnitBytes)
		if err != nil {
			return err
		}

		// A path that the previous version names too may be overridden elsewhere, and the sync makes nothing worse.
		previous, _ := servicefs.FS{}.ReadFile(f.Path, maxUnitBytes) // The file may be new.
		known := installation.ListUnitRequirements(previous)
		for _, path := range installation.ListUnitRequirements(next) {
			isCopied := slices.ContainsFunc(m.Files, func(other manifestItem) bool { return !other.IsRemoved && fsutil.IsBeneath(other.Path, path) })
			if isCopied || slices.Contains(known, path) || resources.IsCreatedAtStart(path) {
				continue
			}
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
				return refuse("install the same software on this member, and run the command again",
					"the new %s needs %s, which this member lacks", f.Path, text.WithoutBackticks(path))
			}
		}
	}
	return nil
}
