package wine

import (
	"context"
	"strings"

	"hacluster/test/lab"
)

// suite has wine 10. Wine 8 of the release before does not run programs of Go 1.26.
const suite = "trixie"

// packages are installed there. Tests change the addresses of a machine with the program ip.
var packages = []string{"wine", "wine64", "iproute2"}

// installation is a Debian tree with wine, and the disk that each new machine begins with. Both are only read.
type installation struct{ tree, disk string }

// install finds the installation, or makes it, which takes some minutes and 2 GB.
func install(ctx context.Context) (i installation, err error) {
	name := suite + "-" + strings.Join(packages, "-") // other packages are another tree
	// Nothing of its recommendations is left out by hand: without the libraries for graphics wine starts one desktop
	// after the other.
	if i.tree, err = lab.Cached(name, func(dir string) error {
		return lab.Bootstrap(ctx, suite, dir, packages...)
	}); err != nil {
		return i, err
	}
	i.disk, err = lab.Cached(name+"-disk", func(dir string) error { return createBaseDisk(ctx, i.tree, dir) })
	return i, err
}
