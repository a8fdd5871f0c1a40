//go:build release

package e2e

import (
	"archive/zip"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
)

// The agents run in the sandbox of had.service, where Tomcat's configuration is read-only.
func TestDeployLargeWARAndConfiguration(t *testing.T) {
	s := newTomcatSite(t, siteOptions{})
	shell := func(node, script string) string {
		t.Helper()
		out, err := s.Shell(s.ctx, node, "sh", "-ec", script)
		s.must(err)
		return out
	}
	memoryMB := func(node, field string) int {
		t.Helper()
		kilobytes, err := strconv.Atoi(shell(node, `agent=$(cat /proc/$(systemctl show -P MainPID had)/task/*/children)
			awk '/^`+field+`:/ { print $2 }' /proc/${agent%% *}/status`))
		s.must(err)
		return kilobytes >> 10
	}

	war, err := buildWAR("Site", "<Context/>")
	s.must(err)
	application, err := zip.NewReader(bytes.NewReader(war), int64(len(war)))
	s.must(err)
	file, err := os.Create(s.hostPath(Nodes[0], "/root/site-2.war"))
	s.must(err)
	archive := zip.NewWriter(file)
	s.must(archive.AddFS(application))
	padding, err := archive.CreateHeader(&zip.FileHeader{Name: "padding"})
	s.must(err)
	_, err = io.CopyN(padding, rand.Reader, 500<<20)
	s.must(err)
	s.must(archive.Close())
	s.must(file.Close())
	shell(Nodes[0], "(cat /etc/tomcat10/catalina.properties; echo new=1) >/root/catalina.properties")

	const installed = siteAppDir + "ROOT.war /etc/tomcat10/catalina.properties"
	describe := func(node, files string) string {
		return shell(node, fmt.Sprintf("cat %s | cksum; stat -c '%%U:%%G %%a' %s", files, installed))
	}
	oldFiles, newFiles := describe(Nodes[0], installed), describe(Nodes[0], "/root/site-2.war /root/catalina.properties")
	memoryBefore := map[string]int{}
	for _, node := range members {
		memoryBefore[node] = memoryMB(node, "VmRSS")
	}
	before, err := s.Status(s.ctx)
	s.must(err)

	t.Log(shell(Nodes[0], "cd /root; hactl deploy site-2.war catalina.properties --to ROOT.war --to conf/ --yes"))
	for _, node := range members {
		if got := describe(node, installed); got != newFiles {
			t.Errorf("%s has\n%s\nwant\n%s", node, got, newFiles)
		}
		added := memoryMB(node, "VmHWM") - memoryBefore[node]
		t.Logf("the agent on %s used %d MB before, and at most %d MB more", node, memoryBefore[node], added)
		if added >= 50 {
			t.Error("the agent has used too much memory")
		}
	}
	after, err := s.Status(s.ctx)
	s.must(err)
	if moves := after.Groups[0].Epoch - before.Groups[0].Epoch; moves != 1 {
		t.Errorf("the group has moved %d times", moves)
	}

	t.Log(shell(Nodes[1], "hactl deploy --rollback --yes"))
	for _, node := range members {
		if got := describe(node, installed); got != oldFiles {
			t.Errorf("after the rollback, %s has\n%s\nwant\n%s", node, got, oldFiles)
		}
	}
	if list := shell(Nodes[1], "hactl deploy --list"); !strings.Contains(list, shell(Nodes[0], "cd /root; sha256sum site-2.war")) {
		t.Errorf("the checksum is not listed:\n%s", list)
	}
	s.expectNoOutageAlert()
}
