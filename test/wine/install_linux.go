package wine

import (
	"context"
	"strings"

	"hacluster/test/lab"
)

// suite is the Debian release that has wine 10. Wine 8 from the previous release cannot run programs built
// with Go 1.26.
const suite = "trixie"

// packages includes iproute2 because tests change a machine's addresses with ip(8).
var packages = []string{"wine", "wine64", "iproute2"}

// An installation consists of a Debian image with wine and the initial disk of all machines. Both are
// read-only.
type installation struct{ tree, disk string }

// install returns the cached installation. Building a missing one takes several minutes and 2 GB.
func install(ctx context.Context) (i installation, err error) {
	name := suite + "-" + strings.Join(packages, "-") // A different package list gets a different image.
	// Do not trim wine's dependencies. Without the graphics libraries, it starts desktop processes endlessly.
	if i.tree, err = lab.Cached(name, func(dir string) error {
		return lab.Bootstrap(ctx, suite, dir, packages...)
	}); err != nil {
		return i, err
	}
	i.disk, err = lab.Cached(name+"-disk", func(dir string) error { return createBaseDisk(ctx, i.tree, dir) })
	return i, err
}
