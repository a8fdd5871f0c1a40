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

// buildPackages builds the .deb of version 1.0.1 with the release script, and repacks it as 1.0.2. A second
// full build would spend more time on compression than both installations take.
func buildPackages(t *testing.T) (first, next string) {
	t.Helper()
	dir := t.TempDir()
	out, err := exec.Command("sh", "-ec", `../../scripts/package -o "$1" -only linux/$2 1.0.1
		cd "$1"
		dpkg-deb --raw-extract had_1.0.1_$2.deb next
		sed -i 's/^Version: .*/Version: 1.0.2/' next/DEBIAN/control
		cd "$OLDPWD"
		CGO_ENABLED=0 go build -ldflags "-s -w -X main.linkerVersion=v1.0.2" -o "$1/next/usr/bin/" ../../cmd/had ../../cmd/hactl
		dpkg-deb -Zgzip -z1 --build "$1/next" "$1/next.deb"`, "sh", dir, runtime.GOARCH).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(dir, "had_1.0.1_"+runtime.GOARCH+".deb"), filepath.Join(dir, "next.deb")
}

// The package is installed, upgraded, removed, reinstalled and purged. The upgrade must fail no request, and
// the removal must move the group.
func TestDebianPackageLifecycle(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("needs a Debian host")
	}
	first, next := buildPackages(t)
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag, Package: first})
	runsVersion := func(want string) {
		t.Helper()
		st, err := c.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range st.Nodes {
			if n.Version != want {
				t.Errorf("%s runs %s, want %s", n.Name, n.Version, want)
			}
		}
	}
	runsVersion("v1.0.1")
	c.checkScenario(ctx, t, UpgradeScenario(next))
	runsVersion("v1.0.2")
	c.checkScenario(ctx, t, Scenario{Name: "removed", MovesGroup: true, Inject: func(ctx context.Context, c *Cluster,
		owner string) error {
		_, err := c.Shell(ctx, owner, "dpkg", "--remove", "had")
		return err
	}, Repair: func(ctx context.Context, c *Cluster, owner string) error {
		if err := c.checkNoVIP(owner); err != nil {
			return err
		}
		expectOutput(ctx, t, c, owner, "Restart=on-abort", "systemctl", "show", "--property=Restart", TomcatUnit)
		return c.Upgrade(ctx, owner, next) // The node keeps its identity.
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
	for _, pattern := range []string{"/etc/had*", "/var/lib/had*", "/run/had*", "/usr/bin/had", "/usr/share/doc/had",
		"/etc/systemd/system/multi-user.target.wants/had*"} {
		if out, err := c.Shell(ctx, node, "sh", "-c", fmt.Sprintf("ls -d %s", pattern)); err == nil {
			t.Errorf("left: %s", strings.TrimSpace(out))
		}
	}
}
