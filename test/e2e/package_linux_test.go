//go:build release

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// A debPackage is a Debian package of had.
type debPackage struct {
	file    string
	version string // without the leading "v"
}

// runScript runs a shell script in the root of the source tree and returns its output.
func runScript(t *testing.T, script string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Dir = moduleRoot()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}

// buildPackage builds a package with the release script of a source tree. env has additional environment variables.
func buildPackage(t *testing.T, source, version string, env ...string) debPackage {
	t.Helper()
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("needs a Debian host")
	}
	dir := t.TempDir()
	runScript(t, `env "$@"`, append(env, source+"/scripts/package", "-o", dir, "-only", "linux/"+runtime.GOARCH, version)...)
	return debPackage{filepath.Join(dir, fmt.Sprintf("had_%s_%s.deb", version, runtime.GOARCH)), version}
}

// The package is installed, removed, reinstalled and purged. The removal must move the group.
func TestDebianPackageLifecycle(t *testing.T) {
	t.Parallel()
	deb := buildPackage(t, ".", "2.0.0")
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag, Package: deb.file})
	c.checkScenario(ctx, t, Scenario{Name: "removed", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster,
		owner string) error {
		_, err := c.Shell(ctx, owner, "dpkg", "--remove", "had")
		return err
	}, Repair: func(ctx context.Context, c *Cluster, owner string) error {
		if err := c.checkNoVIP(owner); err != nil {
			return err
		}
		expectOutput(ctx, t, c, owner, "Restart=on-abort", "systemctl", "show", "--property=Restart", TomcatUnit)
		return c.Upgrade(ctx, owner, deb.file) // The node keeps its identity.
	}})
	checkPurge(ctx, t, c)
}

// checkPurge purges the package from the witness and checks that no files remain.
func checkPurge(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	const node = "witness"
	if out, err := c.Shell(ctx, node, "dpkg", "--purge", "had"); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	for _, pattern := range []string{"/etc/had*", "/var/lib/had*", "/run/had*", "/run/motd.d/had*", "/usr/bin/had", "/usr/share/doc/had",
		"/etc/systemd/system/multi-user.target.wants/had*"} {
		if out, err := c.Shell(ctx, node, "sh", "-c", fmt.Sprintf("ls -d %s", pattern)); err == nil {
			t.Errorf("left: %s", strings.TrimSpace(out))
		}
	}
}
