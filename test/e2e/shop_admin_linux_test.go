//go:build release

package e2e

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/catalog"
)

// This file has the procedures of an administrator of a shopSite, who reads the output of commands but not the manual.

const (
	shopCertificate = "/etc/letsencrypt/live/shop/fullchain.pem"
	patchLog        = "/root/patch.log"
	patchExitCode   = "/root/patch.exit"
)

var syncAdvice = regexp.MustCompile("`(hactl sync[^`]*)`")

// findRemedy returns the first hactl sync command that an output recommends, or "". It never returns an override.
func findRemedy(output string) string {
	for _, match := range syncAdvice.FindAllStringSubmatch(unwrapLines(output), -1) {
		if !strings.Contains(match[1], "--allow-") {
			return match[1]
		}
	}
	return ""
}

// differingFiles compares the files that the tests change. It reads the disks, and does not ask the cluster.
func (s *shopSite) differingFiles() []string {
	files := []string{s.Layout.Archive, s.Layout.Settings}
	if s.Apache {
		files = append(files, shopCertificate)
	}
	return slices.DeleteFunc(files, func(file string) bool {
		return s.runScript(members[0], "sha256sum "+file) == s.runScript(members[1], "sha256sum "+file)
	})
}

// followRemedy runs the command that a refusal recommends. The refusal must name one of the files that justify it.
func (s *shopSite) followRemedy(node, refusal string, reasons []string) {
	s.t.Helper()
	if len(reasons) == 0 {
		s.t.Fatalf("the standby lacks nothing that this command needs, but it printed:\n%s", refusal)
	}
	isNamed := func(file string) bool { return strings.Contains(refusal, path.Base(file)) }
	if !slices.ContainsFunc(reasons, isNamed) {
		s.t.Errorf("the refusal names none of %v:\n%s", reasons, refusal)
	}
	remedy := findRemedy(refusal)
	if remedy == "" {
		s.t.Fatalf("the refusal names no remedy:\n%s", refusal)
	}
	s.run(node, strings.Replace(remedy, "hactl sync", "hactl sync --yes", 1))
}

// runWithRemedy runs a command. If it is refused for one of the reasons, it must succeed after the printed remedy.
func (s *shopSite) runWithRemedy(node, command string, reasons []string) {
	s.t.Helper()
	owner := s.owner()
	starts := s.serviceStarts(owner)
	out, err := s.try(node, command)
	if err == nil {
		return
	}

	s.followRemedy(node, out, reasons)
	if s.owner() != owner || s.serviceStarts(owner) != starts {
		s.t.Error("the refused command or its remedy has disturbed the owner")
	}
	s.run(node, command)
}

// prepareUpdate returns a command that updates Tomcat on a member. Each update needs a higher number.
func (s *shopSite) prepareUpdate(number int) string {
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
	fmt.Fprintf(version, "server.info=Apache Tomcat/10.1.%[1]d\nserver.number=10.1.%[1]d.0\n", 200+number)
	s.must(updated.Close())

	for _, node := range members {
		s.must(s.System(node).WriteFile("/root/catalina.jar", jar.Bytes(), 0o644))
	}
	return fmt.Sprintf("sh %s %s %d", layoutScript, s.Layout.Update, number)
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
func (j patchJob) waitRefusal() (refusal string) {
	j.site.within(shopWaitLimit, "the patch of "+j.node+" ends or names a remedy", func() (bool, string) {
		output := j.read(patchLog)
		if findRemedy(output) != "" {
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
	if refusal := onOwner.waitRefusal(); refusal != "" {
		s.waitIdle()
		s.followRemedy(owner, refusal, reasons)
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
