//go:build release

package e2e

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
)

const (
	shapeDir = "/srv/shape/"
	// shapeOwner is the member on which the service runs when it is protected.
	shapeOwner = "tomcat1"
)

// shapeSite is a cluster on which shapes are installed, protected and removed, one at a time.
type shapeSite struct {
	*tomcatSite
	shape
	database         *databaseSite // Set by startRemoteDatabase.
	firstInvocations string        // From before the shape was protected.
}

func newShapeSite(t *testing.T) *shapeSite {
	s := &shapeSite{tomcatSite: newEmptySite(t, siteOptions{})}
	war, err := buildWAR("ShapeApp", "<Context/>")
	s.must(err)
	archive, err := zip.NewReader(bytes.NewReader(war), int64(len(war)))
	s.must(err)
	class, err := fs.ReadFile(archive, "WEB-INF/classes/ShapeApp.class")
	s.must(err)

	s.writeShapeFile("app.war", war)
	s.writeShapeFile("ShapeApp.class", class)
	s.copyShapeFile("shapes.sh", "testdata/site/shapes.sh")
	s.writeShapeFile("empty.toml", fmt.Appendf(nil, "name = %q\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\nurl = \"http://%s/\"\n",
		Group, s.receiverAddr()))
	for _, node := range members {
		s.runScript(node, fmt.Sprintf("echo %s db1 >>/etc/hosts", s.Lab.Client().Addr(0)))
	}
	s.waitVoters(len(Nodes))
	s.runScript(shapeOwner, "hactl apply "+shapeDir+"empty.toml")
	return s
}

// writeShapeFile writes a file to shapeDir on every node.
func (s *shapeSite) writeShapeFile(name string, content []byte) {
	for _, node := range Nodes {
		s.must(s.System(node).WriteFile(shapeDir+name, content, 0o644))
	}
}

func (s *shapeSite) copyShapeFile(name, source string) {
	content, err := os.ReadFile(source)
	s.must(err)
	s.writeShapeFile(name, content)
}

// writeCertificate replaces the self-signed certificate. The client also presents it, if a server requests one.
func (s *shapeSite) writeCertificate(daysLeft int) {
	certificate, key := s.newCertificate(daysLeft)
	s.writeShapeFile("tls.crt", certificate)
	s.writeShapeFile("tls.key", key)
}

// install sets the shape up on both members, and starts it on shapeOwner.
func (s *shapeSite) install() {
	s.writeCertificate(365)
	for _, node := range members {
		s.runScript(node, fmt.Sprintf("sh %sshapes.sh %s %s && systemctl enable --no-reload %s", shapeDir, s.setup, s.VIP.Addr(), s.units))
	}
	if s.prepare != nil {
		s.prepare(s)
	}

	s.runScript(shapeOwner, "systemctl start "+s.units)
	if !s.bindsVIP {
		s.within(3*time.Minute, "the single server works", func() (bool, string) { return s.openPageAt(s.addr(shapeOwner)) })
	}
}

// remove deletes the group and stops its units.
func (s *shapeSite) remove() {
	if s.t.Failed() {
		s.t.Log(s.runScript(shapeOwner, "hactl events | tail -n 20; journalctl --lines 30"))
	}
	if _, g := s.groupStatus(); g.Name != "" {
		s.runScript(shapeOwner, "hactl group offline --yes --wait "+s.name)
		s.runScript(shapeOwner, "hactl apply --yes --wait "+shapeDir+"empty.toml")
	}
	for _, node := range members {
		s.runScript(node, "systemctl disable --no-reload "+s.units+" && systemctl stop "+s.units)
	}
}

// runProtect returns the output of hactl protect on one line.
func (s *shapeSite) runProtect(args string) (string, error) {
	command := fmt.Sprintf("hactl protect %s --address %s --group %s", args, s.VIP, s.name)
	out, err := s.Shell(s.ctx, shapeOwner, strings.Fields(command)...)
	s.t.Logf("%s\n%s", command, out)
	return unwrapLines(out), err
}

// expectMatches checks that text matches each regular expression, except for those with the prefix "!".
func (s *shapeSite) expectMatches(text string, patterns ...string) {
	s.t.Helper()
	for _, pattern := range patterns {
		expression, isForbidden := strings.CutPrefix(pattern, "!")
		if regexp.MustCompile(expression).MatchString(text) == isForbidden {
			s.t.Errorf("the output does not satisfy %#q", pattern)
		}
	}
}

// openPageAt requests the users' URL from the client machine, as if its host name resolved to addr.
func (s *shapeSite) openPageAt(addr string) (works bool, output string) {
	out, err := s.Lab.Client().Command(s.ctx, "curl", "--silent", "--show-error", "--fail", "--location", "--insecure",
		"--max-time", "5", "--noproxy", "*", "--connect-to", "::"+addr+":",
		"--cert", s.hostPath(shapeOwner, shapeDir+"tls.crt"), "--key", s.hostPath(shapeOwner, shapeDir+"tls.key"), s.url).CombinedOutput()
	return err == nil, string(out)
}

func (s *shapeSite) openPage() (works bool, output string) {
	return s.openPageAt(s.VIP.Addr().String())
}

// invocations changes whenever a unit of the shape starts or stops on shapeOwner.
func (s *shapeSite) invocations() string {
	return s.runScript(shapeOwner, "systemctl show --property=InvocationID,ActiveState "+s.units)
}

// waitProtected waits until both other nodes reach the group, its standby is ready, and it has no incident.
func (s *shapeSite) waitProtected() {
	s.t.Helper()
	verifiers := 2
	if strings.Contains(s.protect, "--client-cert") {
		verifiers = 1 // The witness has no key, so it only connects to the port.
	}
	s.within(2*time.Minute, "the group is protected", func() (bool, string) {
		st, g := s.groupStatus()
		for _, in := range st.Incidents {
			if in.Subject.Group == s.name && in.Severity != catalog.Info {
				return false, in.Summary
			}
		}
		isReachable := g.Verification.State == cluster.Verified && len(g.Verification.By) == verifiers
		return g.Owner == shapeOwner && isReachable && g.HasReadyStandby(), fmt.Sprintf("%+v", g.Verification)
	})
}

func (s *shapeSite) groupStatus() (api.Status, api.GroupStatus) {
	st, err := s.Status(s.ctx)
	s.must(err)
	g, _ := st.FindGroup(s.name)
	return st, g
}

// waitGroupAlert waits for a notification about the group of the shape.
func (s *shapeSite) waitGroupAlert(code catalog.Code, limit time.Duration) notify.Message {
	s.t.Helper()
	alert := s.waitNotification(limit, "the alert "+string(code), func(m notify.Message) bool {
		return m.Subject.Group == s.name && m.Code == code
	})
	s.t.Log(alert.Text)
	return alert
}

// expectOutageReport causes a fault. A client must get errors, and the notification must arrive within a minute.
func (s *shapeSite) expectOutageReport(code catalog.Code, causeFault func()) notify.Message {
	s.t.Helper()
	s.expectNoOutage()
	causeFault()
	deadline := time.Now().Add(time.Minute)

	s.within(time.Until(deadline), "a client gets an error", func() (bool, string) {
		works, output := s.openPage()
		return !works, output
	})
	return s.waitGroupAlert(code, time.Until(deadline))
}

// waitServedByStandby shows that the cluster can also start the shape. On shapeOwner, it has only adopted it.
func (s *shapeSite) waitServedByStandby() {
	s.t.Helper()
	s.within(3*time.Minute, "the other member serves clients", func() (bool, string) {
		if _, g := s.groupStatus(); g.Owner != OtherMember(shapeOwner) || g.Availability != cluster.Up {
			return false, fmt.Sprintf("the group is %s on %s", g.Availability, g.Owner)
		}
		return s.openPage()
	})
}

// expectNoOutage checks that a client is served, and that the cluster has not claimed the opposite.
func (s *shapeSite) expectNoOutage() {
	s.t.Helper()
	if works, output := s.openPage(); !works {
		s.t.Fatalf("a request has failed: %s", output)
	}
	if slices.ContainsFunc(s.notifications(), func(m notify.Message) bool {
		return m.Subject.Group == s.name && (m.Code == catalog.GroupDown || m.Code == catalog.GroupUnreachable)
	}) {
		s.t.Fatalf("an outage was reported:\n%s", s.notificationTitles())
	}
}

// expectUndisturbed checks for 30 seconds that clients are served, and that the group is in one of the given states.
// TestRecoveryOutcomes shows that a group that is up or impaired is not restarted later either.
func (s *shapeSite) expectUndisturbed(states ...cluster.Availability) {
	s.t.Helper()
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		s.expectNoOutage()
		if _, g := s.groupStatus(); g.Owner != shapeOwner || !slices.Contains(states, g.Availability) {
			s.t.Fatalf("the group is %s on %s, want %v on %s", g.Availability, g.Owner, states, shapeOwner)
		}
	}
	s.expectNoRestart()
}

func (s *shapeSite) expectNoRestart() {
	s.t.Helper()
	if now := s.invocations(); now != s.firstInvocations {
		s.t.Errorf("a unit was restarted or stopped:\n%s\nbefore:\n%s", now, s.firstInvocations)
	}
}
