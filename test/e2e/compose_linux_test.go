//go:build release

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/internal/manage/api"
)

const (
	composeFile     = "/etc/idm/docker-compose.yml"
	imageRepository = "registry.example.org/idm"
)

// readComposeUpgrade returns the commands of the manual's upgrade procedure.
func readComposeUpgrade(t *testing.T) (check, switchover, sync string) {
	page, err := os.ReadFile(filepath.Join(moduleRoot(), "docs/setup/containers.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "### Upgrade the application\n")
	section, _, _ = strings.Cut(section, "\n#")
	blocks := regexp.MustCompile("```sh\n *([^`]+)\n *```").FindAllStringSubmatch(section, -1)
	if len(blocks) != 3 {
		t.Fatalf("the procedure has %d code blocks, want 3", len(blocks))
	}
	return blocks[0][1], blocks[1][1] + " --yes", blocks[2][1] + " --yes"
}

// installComposeExample installs the example on a node, with the images 1.0, 2.0 and "broken". The page version.jsp
// shows the tag of the image that runs.
func (f containerFixture) installComposeExample(node string) {
	s := f.System(node)
	f.must(deployCounterApp(s, "/srv/base/webapps/idm"))
	f.must(s.WriteFile("/srv/base/webapps/idm/version.jsp", []byte(`<%= System.getenv("VERSION") %>`), 0o644))
	f.runScript(node, fmt.Sprintf(buildImageScript, "docker")+fmt.Sprintf(`
		container=$(docker create %[1]s:1.0)
		for version in 1.0 2.0; do docker commit --change "ENV VERSION=$version" $container %[1]s:$version; done
		docker commit --change 'CMD ["/usr/bin/false"]' $container %[1]s:broken
		docker rm $container
		mkdir /etc/idm`, imageRepository))

	volumes := "    volumes:" + strings.ReplaceAll(containerVolumes, "-v ", "\n      - ") + "\n"
	f.must(s.WriteFile(composeFile, []byte(f.exampleFile("docker-compose.yml")+volumes), 0o644))
	f.must(s.WriteFile("/etc/systemd/system/idm.service", []byte(f.exampleFile("idm.service")), 0o644))
	f.runScript(node, "systemctl daemon-reload")
}

func (f containerFixture) setImageTag(node, tag string) {
	f.runScript(node, fmt.Sprintf("sed -i 's|image: .*|image: %s:%s|' %s", imageRepository, tag, composeFile))
}

// expectVersion waits until a node handles requests, and checks which version users get.
func (f containerFixture) expectVersion(node, want string) {
	f.t.Helper()
	f.waitServedBy(node)
	url := fmt.Sprintf("http://%s:%d/idm/version.jsp", f.VIP.Addr(), Port)
	if got := strings.TrimSpace(f.runCommand("witness", "curl", "-fsS", "-m", "60", url)); got != want {
		f.t.Fatalf("users get version %s from %s, want %s", got, node, want)
	}
}

// This test follows "Upgrade the application" and "Undo an upgrade" in docs/setup/containers.md.
func TestSystemdComposeUpgrade(t *testing.T) {
	t.Parallel()
	check, switchover, sync := readComposeUpgrade(t)
	f := containerFixture{newSystemdFixture(t, Options{Containers: true, NoApply: true, Service: "test"}), "compose"}
	for _, node := range members {
		f.installComposeExample(node)
	}
	f.must(f.apply("cgroup = ", fmt.Sprintf("freeze_timeout = %q\ncgroup = ", testFreezeTimeout)))
	f.mustBeReady()
	defer watchExclusive(t, 10*time.Millisecond, f.executes)()
	first := f.owner()
	second := OtherMember(first)
	f.expectVersion(first, "1.0")

	// The upgrade.
	f.setImageTag(second, "2.0")
	f.runCommand(second, "sh", "-c", check)
	f.runCommand(second, "sh", "-c", switchover)
	f.expectVersion(second, "2.0")
	if out, err := f.Shell(f.ctx, second, "sh", "-c", switchover); err == nil || !strings.Contains(err.Error(), "hactl sync") {
		t.Fatalf("a switchover to the old version was not refused with the advice to sync: %v\n%s", err, out)
	}
	pid := f.javaPID(second)
	f.runCommand(second, "sh", "-c", sync)
	if now := f.javaPID(second); now != pid {
		t.Errorf("the sync replaced process %s by %s", pid, now)
	}
	f.mustBeReady()

	// Both members start the new version from now on.
	f.runCommand(second, "sh", "-c", switchover)
	f.expectVersion(first, "2.0")
	f.mustBeReady()
	f.must(f.Lab.IsolateFromPeers(first))
	f.waitFrozen(first)
	f.expectVersion(second, "2.0")
	f.waitKilled(first)
	f.must(f.Lab.Heal())
	f.mustBeReady()

	// An image that does not start leaves users with the previous version.
	f.setImageTag(first, "broken")
	f.runCommand(first, "sh", "-c", check)
	if out, err := f.Shell(f.ctx, first, "sh", "-c", switchover); err == nil {
		t.Fatalf("the switchover to a broken image succeeded:\n%s", out)
	}
	f.expectVersion(second, "2.0")
	f.setImageTag(first, "2.0")
	f.runCommand(first, "hactl", "group", "clear-failure", Group)
	f.mustBeReady()

	// A version that starts but does not work is withdrawn before the sync.
	f.setImageTag(first, "1.0")
	f.runCommand(first, "sh", "-c", switchover)
	f.expectVersion(first, "1.0")
	f.runCommand(first, "hactl", "switchover", "--allow-older", "--wait", "--yes")
	f.expectVersion(second, "2.0")
	f.setImageTag(first, "2.0")
	f.mustBeReady()
	f.runCommand(first, "hactl", "config", "drift")

	// The same steps return to the old version.
	f.setImageTag(first, "1.0")
	f.runCommand(first, "sh", "-c", strings.Join([]string{check, switchover, sync}, " && "))
	f.expectVersion(first, "1.0")
	f.runScript(second, "grep idm:1.0 "+composeFile)
	f.waitForStatus("no incident is open", func(st api.Status) bool { return len(st.Incidents) == 0 })
}
