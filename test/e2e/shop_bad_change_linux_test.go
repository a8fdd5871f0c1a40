//go:build integration

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// This file has an administrator of a shopSite who breaks the service on the owner, and then runs whatever hactl prints.

// A badChange is a mistake on the owner.
type badChange struct {
	name    string
	isFatal bool // The service is dead afterwards, rather than failing.
	make    func(s *shopSite, owner string) (file string)
}

var (
	undeployableWAR = badChange{name: "copy a WAR that does not deploy", isFatal: true, make: func(s *shopSite, owner string) string {
		return s.copyArchive(owner, map[string]string{"WEB-INF/web.xml": "<web-app>"})
	}}
	erroringWAR = badChange{name: "copy a WAR that answers 500", make: func(s *shopSite, owner string) string {
		return s.copyArchive(owner, map[string]string{"index.jsp": "<% response.sendError(500); %>"})
	}}
	removedWAR = badChange{name: "delete the WAR", make: func(s *shopSite, owner string) string {
		s.run(owner, "rm "+s.Layout.Archive)
		s.restartUnlessWatched(owner)
		return s.Layout.Archive
	}}
	fatalSetting = badChange{name: "edit a setting that fails at the next start", isFatal: true, make: func(s *shopSite, owner string) string {
		line := "common.loader=/nowhere"
		if s.Layout == layoutJar {
			line = `malformed=\\uZZZZ`
		}
		s.run(owner, fmt.Sprintf("printf '%s\\n' >>%s", line, s.Layout.Settings))

		// The mistake must not reach the standby while the service still runs with its previous settings.
		out, _ := s.try(owner, "hactl config drift")
		if s.Layout != layoutJar && !s.Hot && !strings.Contains(unwrapLines(out), "First run `hactl resource restart") {
			s.t.Errorf("the advice does not begin with a restart:\n%s", out)
		}
		_, _ = s.try(owner, "systemctl restart "+s.Layout.Unit) // A forking unit reports the failure.
		return s.Layout.Settings
	}}
)

func (s *shopSite) listBadChanges() []badChange {
	if s.Layout == layoutJar {
		return []badChange{undeployableWAR, removedWAR, fatalSetting}
	}
	return []badChange{undeployableWAR, erroringWAR, removedWAR, fatalSetting}
}

// copyArchive replaces the application on a node with an archive that has the given files.
func (s *shopSite) copyArchive(node string, files map[string]string) (file string) {
	archive, err := buildArchive(files)
	s.must(err)
	s.must(s.System(node).WriteFile("/root/bad.war", archive, 0o644))
	s.run(node, fmt.Sprintf("install -o tomcat -g tomcat -m 644 /root/bad.war %s.part && mv %[1]s.part %[1]s", s.Layout.Archive))
	s.restartUnlessWatched(node)
	return s.Layout.Archive
}

// restartUnlessWatched restarts a service that does not deploy a new archive by itself.
func (s *shopSite) restartUnlessWatched(node string) {
	if s.Layout == layoutJar || s.Layout == layoutDocBase {
		_, _ = s.try(node, "systemctl restart "+s.Layout.Unit)
	}
}

// waitUntilProven waits until a member has recorded that the group works with its application and its settings.
func (s *shopSite) waitUntilProven(node string) {
	s.t.Helper()
	s.within(shopWaitLimit, "the files of "+node+" have worked", func() (bool, string) {
		var history struct {
			Groups map[string]struct {
				Files map[string]struct {
					Trial struct{ Outcome cluster.Outcome }
				}
			}
		}
		text, err := os.ReadFile(s.hostPath(node, "/var/lib/had/file-history.json"))
		if err != nil || json.Unmarshal(text, &history) != nil {
			return false, fmt.Sprint(err)
		}
		for key, file := range history.Groups[Group].Files {
			if namesAny(key, []string{s.Layout.Archive, s.Layout.Settings}) && file.Trial.Outcome != cluster.OutcomeWorked {
				return false, fmt.Sprint(key, " is ", file.Trial.Outcome)
			}
		}
		return len(history.Groups[Group].Files) > 0, "no file is recorded"
	})
}

var printedCommand = regexp.MustCompile("`(hactl [^`]*)`")

// listRemedies returns the commands in an output that change something. It leaves out the overrides, which include letting a
// file differ and postponing the cluster's own recovery, and the restart for a service that has run out of memory.
func (s *shopSite) listRemedies(output string) []string {
	return slices.DeleteFunc(findAdvice(printedCommand, output), func(command string) bool {
		skipped := []string{"hactl why", "hactl status", "hactl config drift", "hactl events", "hactl group show", "hactl group exclude",
			"hactl maintenance on"}
		isRescue := strings.HasPrefix(command, "hactl resource restart") && !strings.Contains(command, "--node")
		return isRescue || slices.ContainsFunc(skipped, func(prefix string) bool { return strings.HasPrefix(command, prefix) }) || namesAny(command, s.ownFiles)
	})
}

// breakAndFollowAdvice makes a bad change, and returns when the printed commands have undone it on all members.
func (s *shopSite) breakAndFollowAdvice(change badChange, waitsForFailover bool) {
	s.t.Helper()
	owner := s.owner()
	s.waitUntilProven(owner)
	working := map[string]fileSet{}
	for _, file := range []string{s.Layout.Archive, s.Layout.Settings} {
		working[file] = s.checksums(owner, file)
	}
	file := change.make(s, owner)
	hasWorkingVersion := func(node string) bool {
		for checksum := range s.checksums(node, file) {
			return working[file][checksum] != ""
		}
		return false
	}

	if waitsForFailover {
		s.within(shopWaitLimit, "a failover has cured the change", func() (bool, string) {
			st, err := s.Status(s.ctx)
			return err == nil && MainGroup(st).Owner == OtherMember(owner) && s.isServed(), fmt.Sprint(err)
		})
	}

	// Tomcat may take some seconds to notice the change. Until then, nothing says that it is bad.
	s.within(shopWaitLimit, "the change has had its effect", func() (bool, string) {
		st, err := s.Status(s.ctx)
		g := MainGroup(st)
		return err == nil && (g.Availability != cluster.Up || g.Owner != owner), fmt.Sprint(err)
	})

	var wasNamed bool
	s.within(shopWaitLimit, "the printed commands have undone the change", func() (bool, string) {
		why, _ := s.System(owner).Exec(s.ctx, "hactl", "why").CombinedOutput()
		firstLines := strings.SplitAfterN(string(why), "\n", 6)
		wasNamed = wasNamed || namesAny(strings.Join(firstLines[:min(5, len(firstLines))], ""), []string{file})
		others, _ := s.System(owner).Exec(s.ctx, "sh", "-c", "hactl status; hactl config drift").CombinedOutput()

		// The outputs are from different moments, and the first command changes the situation.
		commands := s.listRemedies(string(why) + string(others))
		isManual := strings.Contains(unwrapLines(string(why)), "undo the change on "+owner)
		if len(commands) == 0 && !isManual || !wasNamed && !slices.ContainsFunc(commands, isCopyFrom(owner)) {
			return false, string(why)
		}
		s.t.Logf("hactl why:\n%s\nhactl status; hactl config drift:\n%s", why, others)
		if isManual && s.Layout == layoutDocBase && change.name == removedWAR.name {
			s.copyManually(OtherMember(owner), owner, file)
		}
		for _, command := range commands {
			s.runRemedyOfOutage(owner, command)
			if !slices.ContainsFunc(members, hasWorkingVersion) {
				s.t.Fatalf("%q has removed the last working version of %s", command, file)
			}
		}
		return hasWorkingVersion(owner), string(why)
	})
	if !wasNamed {
		s.t.Errorf("the first five lines of hactl why never named %s", path.Base(file))
	}
}

// copyManually copies a file from one member to another without the cluster.
func (s *shopSite) copyManually(from, to, file string) {
	content, err := os.ReadFile(s.hostPath(from, file))
	s.must(err)
	s.must(s.System(to).WriteFile("/root/previous", content, 0o644))
	s.run(to, "install -o tomcat -g tomcat -m 644 /root/previous "+file)
}

// isCopyFrom returns a function that reports whether a command is a sync whose source is not the other member.
func isCopyFrom(node string) func(command string) bool {
	return func(command string) bool {
		return strings.HasPrefix(command, "hactl sync") && !strings.Contains(command, "--from "+OtherMember(node))
	}
}

func (s *shopSite) isServed() bool {
	_, err := s.viewAt(s.VIP.Addr().String())
	return err == nil
}

// runRemedyOfOutage runs a printed command, which the cluster must accept. It must end an outage, and must not begin one.
func (s *shopSite) runRemedyOfOutage(node, command string) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.ctx)
	var watcher sync.WaitGroup
	if s.isServed() {
		watcher.Go(func() {
			for clock.Sleep(ctx, 500*time.Millisecond) {
				if !s.isServed() {
					s.t.Errorf("%q has interrupted the clients", command)
					return
				}
			}
		})
	}

	s.run(node, strings.Replace(command, "hactl sync", "hactl sync --yes", 1))
	cancel()
	watcher.Wait()
	s.within(30*time.Second, "clients are served after the command", func() (bool, string) { return s.isServed(), "" })
}

// The reports of the members must reach the comparison, and its evidence must reach hactl why and hactl sync.
func TestBadWARIsNamedAndUndone(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	s.breakAndFollowAdvice(undeployableWAR, true)
	s.expectView(s.viewOf(1))
}
