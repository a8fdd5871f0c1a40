package lab

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// BaseOptions describes a base image for systemd nodes.
type BaseOptions struct {
	Suite    string   // code name of a Debian release; the default is the host's
	Packages []string // installed in addition to systemd and the network tools
}

// ServicePackages lists the packages that the tests of Tomcat and its proxies need in the base image.
var ServicePackages = []string{"default-jre-headless", "tomcat10", "apache2", "libapache2-mod-jk", "nginx", "haproxy", "iptables"}

// ContainerPackages lists the packages of a separate image, for the tests that run Tomcat in a container.
var ContainerPackages = []string{"default-jre-headless", "tomcat10", "docker.io", "docker-compose", "podman", "crun"}

var basePackages = []string{"systemd", "systemd-sysv", "dbus", "iproute2", "procps", "curl",
	"ca-certificates", "nftables", "libpam-systemd"}

// AutomationPackages lists the packages of a separate image, for the tests with Ansible, cloud-init, firewalls and
// network managers.
var AutomationPackages = []string{"apache2", "python3-apt", "firewalld", "network-manager", "netplan.io", "ufw",
	"cloud-init", "netbase"} // firewalld needs /etc/protocols.

// An aptSource is a package archive from the host's apt configuration.
type aptSource struct{ URI, Release, Component string }

// SystemdBase returns the directory of a cached Debian image, and builds the image if it is missing. Building
// takes one to two minutes and requires root, debootstrap and the host's apt archives.
//
// The image is the read-only lower overlay layer of all nodes, so it must not change while a node runs.
func SystemdBase(ctx context.Context, o BaseOptions) (string, error) {
	name, err := o.cacheKey()
	if err != nil {
		return "", err
	}
	return Cached(name, func(dir string) error { return buildBase(ctx, dir, o) })
}

// BasePath returns the directory that SystemdBase would return and whether it exists. It never builds the
// image.
func BasePath(o BaseOptions) (dir string, exists bool, err error) {
	name, err := o.cacheKey()
	dir = filepath.Join(CacheDir(), name)
	_, statErr := os.Stat(dir)
	return dir, statErr == nil, err
}

// Cached returns the named directory in the cache. If it is missing, Cached calls fill to create it under a
// temporary name, so that an interrupted build never looks complete.
func Cached(name string, fill func(dir string) error) (dir string, err error) {
	dir = filepath.Join(CacheDir(), name)
	defer func() {
		if err != nil {
			err = fmt.Errorf("making %s: %w", dir, err)
		}
	}()
	if err := os.MkdirAll(CacheDir(), 0o755); err != nil {
		return dir, err
	}
	lock, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return dir, err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil { // Another process may be building it.
		return dir, err
	}
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	part := dir + ".part"
	if err := os.RemoveAll(part); err != nil {
		return dir, err
	}
	if err := fill(part); err != nil {
		return dir, errors.Join(err, os.RemoveAll(part))
	}
	return dir, os.Rename(part, dir)
}

// CacheDir returns the directory in which images are kept between runs.
func CacheDir() string {
	if dir := os.Getenv("HAD_LAB_CACHE"); dir != "" {
		return dir
	}
	return "/var/cache/had-lab"
}

// cacheKey returns the image's name in the cache. The name changes with the release and the set of packages.
func (o BaseOptions) cacheKey() (string, error) {
	suite, err := hostSuite()
	if err != nil {
		return "", err
	}
	all := slices.Sorted(slices.Values(append(slices.Clone(basePackages), o.Packages...)))
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(all), " ")))
	return fmt.Sprintf("base-%s-%x", cmp.Or(o.Suite, suite), sum[:4]), nil
}

// hostSuite returns the code name of the host's release, which the nodes also use.
func hostSuite() (string, error) {
	b, err := os.ReadFile("/etc/os-release")
	if err != nil {
		return "", fmt.Errorf("finding the host's release: %w", err)
	}
	for line := range strings.Lines(string(b)) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), "VERSION_CODENAME="); ok {
			return strings.Trim(v, `"`), nil
		}
	}
	return "", errors.New("finding the host's release: /etc/os-release has no VERSION_CODENAME")
}

// runCommand runs a program. If it fails, the error includes the end of its output.
func runCommand(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("running %s: %w: %s", name, err, bytes.TrimSpace(out[max(0, len(out)-2000):]))
	}
	return nil
}

// hostSources returns the host's apt archives for a suite, including updates and security updates.
func hostSources(ctx context.Context, suite string) ([]aptSource, error) {
	out, err := exec.CommandContext(ctx, "apt-get", "indextargets", "--format", "$(REPO_URI) $(RELEASE) $(COMPONENT)",
		"Created-By: Packages").Output()
	if err != nil {
		return nil, fmt.Errorf("listing the host's apt archives: %w", err)
	}
	return parseSources(string(out), suite), nil
}

// parseSources parses lines of the form "URI RELEASE COMPONENT". It returns the main component of the suite,
// followed by those of its pockets, such as SUITE-updates.
func parseSources(out, suite string) []aptSource {
	var s []aptSource
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) != 3 || f[2] != "main" {
			continue
		}
		a := aptSource{URI: f[0], Release: f[1], Component: f[2]}
		if slices.Contains(s, a) {
			continue
		}
		if a.Release == suite {
			s = slices.Insert(s, 0, a)
		} else if strings.HasPrefix(a.Release, suite+"-") {
			s = append(s, a)
		}
	}
	return s
}

// chrootScript installs packages in an image and disables unwanted units. It must run in its own mount
// namespace, so that it leaves no mounts behind.
const chrootScript = `set -eu
root=$1; shift
mount --make-rprivate /
mount -t proc proc "$root/proc"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
mknod -m 666 "$root/dev/null" c 1 3
mknod -m 666 "$root/dev/random" c 1 8
mknod -m 666 "$root/dev/urandom" c 1 9
ln -s /proc/self/fd "$root/dev/fd"
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
run() { chroot "$root" "$@"; }
if [ $# -gt 0 ]; then
	run apt-get -q update
	run apt-get -q -y --no-install-recommends install "$@"
	run apt-get clean
fi
for u in tomcat10.service apache2.service nginx.service haproxy.service firewalld.service NetworkManager.service \
	keepalived.service pacemaker.service corosync.service; do
	if [ -e "$root/lib/systemd/system/$u" ]; then run systemctl disable "$u"; fi
done
run systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service \
	systemd-timesyncd.service systemd-modules-load.service getty.target console-getty.service getty@tty1.service
run systemctl set-default multi-user.target
`

// hostArchive returns the apt archive of the host's own release.
func hostArchive(ctx context.Context) (aptSource, error) {
	host, err := hostSuite()
	if err != nil {
		return aptSource{}, err
	}
	sources, err := hostSources(ctx, host)
	if err != nil {
		return aptSource{}, err
	}
	if len(sources) == 0 || sources[0].Release != host {
		return aptSource{}, fmt.Errorf("the host's apt configuration names no archive of its own release %q", host)
	}
	return sources[0], nil
}

// Bootstrap runs debootstrap to install any Debian release in dir, using the host's apt archive.
func Bootstrap(ctx context.Context, suite, dir string, packages ...string) error {
	archive, err := hostArchive(ctx)
	if err != nil {
		return err
	}
	// debootstrap mounts /proc in dir. The private mount namespace ensures that the mount disappears even if
	// debootstrap is interrupted. Otherwise dir could not be removed.
	return runCommand(ctx, "unshare", "--mount", "--pid", "--fork", "--kill-child", "debootstrap", "--variant=minbase",
		"--include="+strings.Join(packages, ","), suite, dir, archive.URI)
}

// buildBase builds a base image in dir.
func buildBase(ctx context.Context, dir string, o BaseOptions) error {
	suite, err := hostSuite()
	if err != nil {
		return err
	}
	sources, err := hostSources(ctx, suite)
	if err != nil {
		return err
	}
	if err := Bootstrap(ctx, cmp.Or(o.Suite, suite), dir, basePackages...); err != nil {
		return err
	}
	if o.Suite != "" && o.Suite != suite {
		sources = []aptSource{{URI: sources[0].URI, Release: o.Suite, Component: "main"}}
	}
	var list strings.Builder
	for _, s := range sources {
		fmt.Fprintf(&list, "deb %s %s %s\n", s.URI, s.Release, s.Component)
	}
	policy := filepath.Join(dir, "usr/sbin/policy-rc.d")
	files := map[string]string{
		filepath.Join(dir, "etc/apt/sources.list"): list.String(),
		policy: "#!/bin/sh\nexit 101\n", // keeps packages from starting services, see invoke-rc.d(8)
		filepath.Join(dir, "etc/apt/apt.conf.d/90lab"): aptProxyConfig(ctx),
		filepath.Join(dir, "etc/machine-id"):           "",
		filepath.Join(dir, "etc/fstab"):                "",
	}
	for path, text := range files {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
	}
	if err := os.Chmod(policy, 0o755); err != nil {
		return err
	}
	// Use the host's name servers while downloading packages.
	if b, err := os.ReadFile("/etc/resolv.conf"); err == nil {
		if err := os.WriteFile(filepath.Join(dir, "etc/resolv.conf"), b, 0o644); err != nil {
			return err
		}
	}
	args := append([]string{"--mount", "--pid", "--fork", "/bin/sh", "-c", chrootScript, "chroot", dir}, o.Packages...)
	if err := runCommand(ctx, "unshare", args...); err != nil {
		return err
	}
	return errors.Join(os.Remove(policy), os.WriteFile(filepath.Join(dir, "etc/resolv.conf"), nil, 0o644))
}

// aptProxyConfig returns the host's apt proxy settings in apt.conf syntax, or "" if there are none.
func aptProxyConfig(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "apt-config", "dump", "--format", "%f %v%n", "Acquire::http::Proxy",
		"Acquire::https::Proxy").Output()
	if err != nil {
		return ""
	}
	var b strings.Builder
	for line := range strings.Lines(string(out)) {
		if k, v, ok := strings.Cut(strings.TrimSpace(line), " "); ok && v != "" {
			fmt.Fprintf(&b, "%s %q;\n", k, v)
		}
	}
	return b.String()
}
