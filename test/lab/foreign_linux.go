package lab

import (
	"context"
	"fmt"
	"strings"
)

// UnpackForeignSystem returns a cached directory with the files of Debian packages and their dependencies, for any
// architecture, such as arm64. The host cannot run such programs, so the installation scripts of the packages do not run.
func UnpackForeignSystem(ctx context.Context, suite, architecture string, packages ...string) (string, error) {
	archive, err := hostArchive(ctx)
	if err != nil {
		return "", err
	}
	return Cached("system-"+suite+"-"+architecture+"-"+strings.Join(packages, "-"), func(dir string) error {
		const unpack = `architecture=$1; shift
			get -o APT::Architecture="$architecture" -o APT::Architectures::="$architecture" -o Debug::NoLocking=true \
				-o Dir::Cache::archives="$PWD/apt" install --download-only --yes --no-install-recommends "$@"
			for file in apt/*.deb; do dpkg-deb --extract "$file" .; done`
		source := fmt.Sprintf("deb [arch=%s] %s %s %s", architecture, archive.URI, suite, archive.Component)
		return runCommand(ctx, "sh", append([]string{"-c", aptScript, "unpack", dir, source, unpack, architecture}, packages...)...)
	})
}
