//go:build integration

package e2e

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// This file has the procedures of an administrator of a shopSite, who reads the output of commands but not the manual.

const (
	shopCertificate = "/etc/letsencrypt/live/shop/fullchain.pem"
	shopKey         = "/etc/letsencrypt/live/shop/privkey.pem"
	patchLog        = "/root/patch.log"
	patchExitCode   = "/root/patch.exit"
)

// prepareUpdate returns a command that updates Tomcat on a member. Each update needs a higher number.
func (s *shopSite) prepareUpdate(number int) string {
	s.writeTomcatLibrary(fmt.Sprint("10.1.", 200+number))
	return fmt.Sprintf("sh %s %s %d", layoutScript, s.Layout.Update, number)
}

// writeTomcatLibrary gives each member a /root/catalina.jar that differs from the installed one only in its version number.
func (s *shopSite) writeTomcatLibrary(number string) {
	const versionFile = "org/apache/catalina/util/ServerInfo.properties"
	original, err := zip.OpenReader(s.baseImage + "/usr/share/tomcat10/lib/catalina.jar")
	s.must(err)
	defer original.Close()

	var jar bytes.Buffer
	updated := zip.NewWriter(&jar)
	for _, file := range original.File {
		if file.Name != versionFile {
			s.must(updated.Copy(file))
		}
	}
	version, err := updated.Create(versionFile)
	s.must(err)
	fmt.Fprintf(version, "server.info=Apache Tomcat/%[1]s\nserver.number=%[1]s.0\n", number)
	s.must(updated.Close())

	for _, node := range members {
		s.must(s.System(node).WriteFile("/root/catalina.jar", jar.Bytes(), 0o644))
	}
}

// A patchJob is one hactl node patch. It runs in a unit, as if a timer had started it.
type patchJob struct {
	site        *shopSite
	node        string
	reboots     bool
	bootsBefore int
}

func (s *shopSite) startPatch(node string, args ...string) patchJob {
	s.t.Helper()
	s.System(node).RebootDelay = firmwareDelay
	job := patchJob{site: s, node: node, reboots: slices.Contains(args, "--reboot"), bootsBefore: s.System(node).Boots()}

	command := "hactl node patch " + strings.Join(args, " ")
	s.t.Logf("%s %s# %s &", time.Now().Format(time.TimeOnly), node, command)
	s.runScript(node, fmt.Sprintf("rm -f %[2]s %[3]s && systemd-run --collect --unit=patch sh -c '%[1]s >%[2]s 2>&1; echo $? >%[3]s'",
		command, patchLog, patchExitCode))
	return job
}

// read returns "" if the file does not exist yet or the node is rebooting.
func (j patchJob) read(file string) string {
	content, _ := os.ReadFile(j.site.hostPath(j.node, file))
	return strings.TrimSpace(string(content))
}

// hasSucceeded reports whether the job has ended. It fails the test if hactl has failed.
func (j patchJob) hasSucceeded() bool {
	code := j.read(patchExitCode)
	isKilledByReboot := j.reboots && code == "143"
	if code != "" && code != "0" && !isKilledByReboot {
		j.site.t.Fatalf("hactl node patch on %s has exited with %s:\n%s", j.node, code, j.read(patchLog))
	}

	if j.reboots {
		return j.site.System(j.node).Boots() > j.bootsBefore
	}
	return code == "0"
}

// waitRefusal returns the output of the job when it asks for a person, or "" if it ends without one.
func (j patchJob) waitRefusal() string { return j.waitRefusalAfter("", nil) }

// waitRefusalAfter is like waitRefusal for the output that follows an earlier one. If there are files, it must name one.
func (j patchJob) waitRefusalAfter(earlier string, files []string) (refusal string) {
	j.site.within(shopWaitLimit, "the patch of "+j.node+" ends or names a remedy", func() (bool, string) {
		output := strings.TrimPrefix(j.read(patchLog), earlier)
		if findRemedy(output) != "" && (files == nil || namesAny(output, files)) {
			refusal = output
		}
		return j.hasSucceeded() || refusal != "", output
	})
	return refusal
}

func (j patchJob) waitSuccess() {
	s := j.site
	s.within(shopWaitLimit, j.node+" is patched", func() (bool, string) { return j.hasSucceeded(), j.read(patchLog) })
	s.must(s.System(j.node).WaitBooted(s.ctx, j.bootsBefore))
	s.t.Log(j.read(patchLog))
}

// patchBothMembers starts hactl node patch on both members at once. A person may be needed only if files differ.
func (s *shopSite) patchBothMembers(args ...string) {
	s.t.Helper()
	owner, reasons := s.owner(), s.differingFiles()
	onOwner, onStandby := s.startPatch(owner, args...), s.startPatch(OtherMember(owner), args...)

	onStandby.waitSuccess()

	// The job continues as soon as a remedy has worked, and may reboot the owner. The files are checked afterwards.
	output, refusal := "", onOwner.waitRefusal()
	if refusal != "" {
		s.waitIdle()
		defer s.watchFiles()()
	}
	for refusal != "" {
		output += refusal
		if reasons = s.runRemedies(owner, refusal, reasons); len(reasons) == 0 {
			break
		}
		refusal = onOwner.waitRefusalAfter(output, reasons)
	}
	onOwner.waitSuccess()
	s.waitIdle()
}

// waitIdle waits until the standby is ready, and no patch turn or deployment is in progress.
func (s *shopSite) waitIdle() {
	s.t.Helper()
	s.within(shopWaitLimit, "the cluster is idle", func() (bool, string) {
		st, err := s.Status(s.ctx)
		return err == nil && isSettled(st) && st.Quorum.Alive == s.voters(), fmt.Sprint(err)
	})
}

// waitRejoined waits until a node that has restarted sees an idle cluster.
func (s *shopSite) waitRejoined(node string) {
	s.t.Helper()
	s.within(shopWaitLimit, node+" has rejoined", func() (bool, string) {
		st, err := s.statusOf(s.ctx, node)
		return err == nil && isSettled(st), fmt.Sprint(err)
	})
}

func (s *shopSite) restartAgent(node string) {
	s.t.Helper()
	s.run(node, "systemctl restart "+AgentUnit)
	s.waitRejoined(node)
}

// waitHealthy waits until the cluster has no incident that needs attention.
func (s *shopSite) waitHealthy() {
	s.t.Helper()
	s.waitIdle()
	s.within(shopWaitLimit, "the cluster is healthy", func() (bool, string) {
		st, err := s.Status(s.ctx)
		for _, incident := range st.Incidents {
			if incident.Severity != catalog.Info {
				return false, incident.Summary
			}
		}
		return err == nil, fmt.Sprint(err)
	})
}

// serviceStarts returns a text that changes whenever the service starts or stops on one of the nodes.
func (s *shopSite) serviceStarts(nodes ...string) (starts string) {
	for _, node := range nodes {
		starts += s.runScript(node, "systemctl show --property=InvocationID,ActiveState "+s.Layout.Unit)
	}
	return starts
}

func isSettled(st api.Status) bool {
	g := MainGroup(st)
	return !st.Stale && st.Rolling == nil && g.Availability == cluster.Up && g.HasReadyStandby()
}
