package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// InstallPackages installs Debian packages on a node that runs the image with ServicePackages. Use it for packages that few
// tests need. A node cannot reach an archive, so the host downloads them into the lab's cache once.
func (s *System) InstallPackages(ctx context.Context, packages ...string) error {
	base, _, err := BasePath(BaseOptions{Packages: ServicePackages})
	if err != nil {
		return err
	}

	// apt gets the image's sources and its list of installed packages, so it downloads the dependencies that the node lacks.
	name := filepath.Base(base) + "-" + strings.Join(packages, "-")
	downloads, err := Cached(name, func(dir string) error {
		sources, err := os.ReadFile(filepath.Join(base, "etc/apt/sources.list"))
		if err != nil {
			return err
		}
		const download = `get install --download-only --yes --no-install-recommends -o Debug::NoLocking=true \
			-o Dir::Cache::archives="$PWD" "$@"`
		args := []string{"-c", aptScript, "download", dir, string(sources), download,
			"-o", "Dir::State::status=" + filepath.Join(base, "var/lib/dpkg/status")}
		return runCommand(ctx, "sh", append(args, packages...)...)
	})
	if err != nil {
		return err
	}

	files, err := filepath.Glob(filepath.Join(downloads, "*.deb"))
	if err != nil {
		return err
	}
	args := []string{"DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "--yes", "--no-install-recommends",
		"-o", "Dir::Etc::SourceList=/dev/null", "-o", "Dpkg::Options::=--force-unsafe-io"}
	for i, file := range files {
		onNode := fmt.Sprintf("/var/tmp/%s-%d.deb", name, i)
		if err := s.CopyIn(file, onNode); err != nil {
			return err
		}
		args = append(args, onNode)
	}
	if out, err := s.Exec(ctx, "env", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("installing %s: %w: %s", strings.Join(packages, ", "), err, out)
	}
	return nil
}

// aptScript runs the commands $3 in the directory $1, with the remaining arguments. Their function get is apt-get for the apt
// sources $2. It uses package lists of its own, because the host's can be outdated, and lack source packages and other releases.
const aptScript = `set -eu
mkdir -p "$1/apt/partial"
cd "$1"
echo "$2" >apt.list
commands=$3
shift 3
get() {
	apt-get -o Dir::Etc::SourceList="$PWD/apt.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$PWD/apt" \
		-o Dir::Cache="$PWD/apt" -o Dir::State::status=/dev/null "$@"
}
get update
eval "$commands"
rm -r apt apt.list
`

// DownloadSource returns a cached directory with the file *.orig.tar.* of a source package of the host's release.
func DownloadSource(ctx context.Context, name string) (string, error) {
	archive, err := hostArchive(ctx)
	if err != nil {
		return "", err
	}
	return Cached("source-"+archive.Release+"-"+name, func(dir string) error {
		source := fmt.Sprintf("deb-src %s %s %s", archive.URI, archive.Release, archive.Component)
		return runCommand(ctx, "sh", "-c", aptScript, "source", dir, source, `get source --download-only --tar-only "$1"`, name)
	})
}

// UnpackPackages returns a cached directory with the files of packages of any Debian release, without their dependencies.
func UnpackPackages(ctx context.Context, suite string, packages ...string) (string, error) {
	archive, err := hostArchive(ctx)
	if err != nil {
		return "", err
	}
	return Cached("files-"+suite+"-"+strings.Join(packages, "-"), func(dir string) error {
		const unpack = `get download "$@"; for file in *.deb; do dpkg-deb --extract "$file" .; rm "$file"; done`
		source := fmt.Sprintf("deb %s %s %s", archive.URI, suite, archive.Component)
		return runCommand(ctx, "sh", append([]string{"-c", aptScript, "unpack", dir, source, unpack}, packages...)...)
	})
}
