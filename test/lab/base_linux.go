package lab

import (
	"bytes"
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

// BaseOptions describes a base tree for systemd nodes.
type BaseOptions struct {
	Packages []string // optional: packages to install besides systemd and network tools
}

// ServicePackages is what the Tomcat and Apache tests install in the base.
var ServicePackages = []string{"default-jre-headless", "tomcat10", "apache2", "libapache2-mod-jk"}

var basePackages = []string{"systemd", "systemd-sysv", "dbus", "iproute2", "procps", "curl",
	"ca-certificates", "nftables", "libpam-systemd"}

// aptSource is one archive that the host itself installs from.
type aptSource struct{ URI, Release, Component string }

// SystemdBase finds or makes a Debian tree with those packages and returns its path. It is the read-only lower layer
// of all nodes: never change it while a node runs. It is kept in the cache. Making it takes one to two minutes, root,
// debootstrap and the archives of the host's apt configuration.
func SystemdBase(ctx context.Context, o BaseOptions) (string, error) {
	name, err := o.cacheKey()
	if err != nil {
		return "", err
	}
	return Cached(name, func(dir string) error { return buildBase(ctx, dir, o.Packages) })
}

// BasePath is where SystemdBase keeps that tree, made or not; for tests that only run where it is there already.
func BasePath(o BaseOptions) (dir string, made bool, err error) {
	name, err := o.cacheKey()
	dir = filepath.Join(cacheDir(), name)
	_, missing := os.Stat(dir)
	return dir, missing == nil, err
}

// Cached finds a folder in the cache, or has it filled, which may take minutes. It is either complete or not there.
func Cached(name string, fill func(dir string) error) (dir string, err error) {
	dir = filepath.Join(cacheDir(), name)
	defer func() {
		if err != nil {
			err = fmt.Errorf("making %s: %w", dir, err)
		}
	}()
	if err := os.MkdirAll(cacheDir(), 0o755); err != nil {
		return dir, err
	}
	lock, err := os.OpenFile(dir+".lock", os.O_CREATE|os.O_RDWR|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return dir, err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil { // another test may be making it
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

// cacheDir is where trees are kept for the next run.
func cacheDir() string {
	if dir := os.Getenv("HAD_LAB_CACHE"); dir != "" {
		return dir
	}
	return "/var/cache/had-lab"
}

// cacheKey is that of a tree, by its suite and packages, so that a change of either makes a new one.
func (o BaseOptions) cacheKey() (string, error) {
	suite, err := hostSuite()
	if err != nil {
		return "", err
	}
	all := slices.Sorted(slices.Values(append(slices.Clone(basePackages), o.Packages...)))
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(all), " ")))
	return fmt.Sprintf("base-%s-%x", suite, sum[:4]), nil
}

// hostSuite is the release the host runs: the nodes get the same.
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

// runCommand runs a tool; its output is part of the error.
func runCommand(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("running %s: %w: %s", name, err, bytes.TrimSpace(out[max(0, len(out)-2000):]))
	}
	return nil
}

// hostSources asks apt for the host's own archives of a suite, updates and security included.
func hostSources(ctx context.Context, suite string) ([]aptSource, error) {
	out, err := exec.CommandContext(ctx, "apt-get", "indextargets", "--format", "$(REPO_URI) $(RELEASE) $(COMPONENT)",
		"Created-By: Packages").Output()
	if err != nil {
		return nil, fmt.Errorf("asking apt for the host's archives: %w", err)
	}
	return parseSources(string(out), suite), nil
}

// parseSources keeps the suite itself and its own pockets; the suite comes first.
func parseSources(out, suite string) []aptSource {
	var s []aptSource
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) != 3 || f[2] != "main" {
			continue
		}
		a := aptSource{f[0], f[1], f[2]}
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

// chrootScript runs in namespaces of its own, so that its mounts cannot stay behind.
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
for u in tomcat10.service apache2.service; do
	if [ -e "$root/lib/systemd/system/$u" ]; then run systemctl disable "$u"; fi
done
run systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer e2scrub_reap.service \
	systemd-timesyncd.service systemd-modules-load.service getty.target console-getty.service getty@tty1.service
run systemctl set-default multi-user.target
`

// Bootstrap makes a Debian tree of any release with debootstrap, from the archive of the host's apt configuration.
func Bootstrap(ctx context.Context, suite, dir string, packages ...string) error {
	host, err := hostSuite()
	if err != nil {
		return err
	}
	sources, err := hostSources(ctx, host)
	if err != nil {
		return err
	}
	if len(sources) == 0 || sources[0].Release != host {
		return fmt.Errorf("the host's apt configuration names no archive of its own release %q", host)
	}
	// It mounts /proc in the tree. In a namespace of its own that is gone when it is interrupted: who then removes the
	// tree must not meet it.
	return runCommand(ctx, "unshare", "--mount", "--pid", "--fork", "--kill-child", "debootstrap", "--variant=minbase",
		"--include="+strings.Join(packages, ","), suite, dir, sources[0].URI)
}

// buildBase makes a tree and installs the packages.
func buildBase(ctx context.Context, dir string, packages []string) error {
	suite, err := hostSuite()
	if err != nil {
		return err
	}
	sources, err := hostSources(ctx, suite)
	if err != nil {
		return err
	}
	if err := Bootstrap(ctx, suite, dir, basePackages...); err != nil {
		return err
	}
	var list strings.Builder
	for _, s := range sources {
		fmt.Fprintf(&list, "deb %s %s %s\n", s.URI, s.Release, s.Component)
	}
	policy := filepath.Join(dir, "usr/sbin/policy-rc.d")
	files := map[string]string{
		filepath.Join(dir, "etc/apt/sources.list"): list.String(),
		policy: "#!/bin/sh\nexit 101\n", // invoke-rc.d(8): starting is forbidden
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
	// Names are resolved as on the host while packages are fetched.
	if b, err := os.ReadFile("/etc/resolv.conf"); err == nil {
		if err := os.WriteFile(filepath.Join(dir, "etc/resolv.conf"), b, 0o644); err != nil {
			return err
		}
	}
	args := append([]string{"--mount", "--pid", "--fork", "/bin/sh", "-c", chrootScript, "chroot", dir}, packages...)
	if err := runCommand(ctx, "unshare", args...); err != nil {
		return err
	}
	return errors.Join(os.Remove(policy), os.WriteFile(filepath.Join(dir, "etc/resolv.conf"), nil, 0o644))
}

// aptProxyConfig hands the host's proxy for apt on, if it has one.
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
