//go:build integration && release

package e2e

import (
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

var (
	readmeStepNumber = regexp.MustCompile(`(?m)^\d+\. `)
	readmeCommand    = regexp.MustCompile(`(?m)^ {7}(\S.*)$`)
	readmePlace      = regexp.MustCompile(`[Oo]n (each server|tomcat1|tomcat2|the witness)\b`)
)

var readmePlaces = map[string][]string{
	"each server": Nodes, "tomcat1": {"tomcat1"}, "tomcat2": {"tomcat2"}, "the witness": {"witness"},
}

// parseReadme returns the numbered steps of the installation. A step runs on the first place that it names.
func parseReadme(readme string) (steps []tutorialStep) {
	_, section, _ := strings.Cut(readme, "\n## Install\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, text := range readmeStepNumber.Split(section, -1)[1:] {
		var commands []string
		for _, match := range readmeCommand.FindAllStringSubmatch(text, -1) {
			commands = append(commands, match[1])
		}
		step := tutorialStep{script: strings.Join(commands, "\n")}
		if place := readmePlace.FindStringSubmatch(text); place != nil {
			step.nodes = readmePlaces[place[1]]
		}
		steps = append(steps, step)
	}
	return steps
}

// newSingleShop returns the machines of a reader of the README: tomcat1 runs a shop with uploads, tomcat2 runs Tomcat as
// its package has installed it, and no machine has had.
func newSingleShop(t *testing.T) *shopSite {
	t.Helper()
	f := newSystemdFixture(t, Options{OnlyBoot: true, Cold: true, Package: buildTutorialPackage(t)})
	s := &shopSite{tomcatSite: &tomcatSite{fixture: f}, Layout: layoutDebian}
	server := members[0]
	s.installLayout(server)
	s.copyVersion(server, 1)
	s.prepareUploadDir(server, s.Layout.Unit)
	for _, node := range members {
		s.runCommand(node, "systemctl", "enable", "--now", TomcatUnit)
	}
	s.within(shopWaitLimit, "the single server stores an upload", func() (bool, string) {
		out, err := s.Shell(s.ctx, server, "curl", "-fsS", "-X", "PUT", "-H", "Content-Type: text/plain", "-d", "before",
			"http://127.0.0.1:8080/shop/upload?before")
		return err == nil, out
	})
	return s
}

// This test runs the steps of the README as they are printed, with the addresses of the lab and the printed tokens.
// They must be enough to protect an application with uploads, which loses none in a switchover and in a reboot.
func TestReadmeProtectsUploads(t *testing.T) {
	t.Parallel()
	if runtime.GOARCH != "amd64" {
		t.Skip("the README installs the package for amd64")
	}
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := parseReadme(string(readme))
	build, setup, switchover := steps[0], steps[1:len(steps)-1], steps[len(steps)-1]
	if !strings.HasPrefix(build.script, tutorialBuild+"\n") || !strings.HasPrefix(switchover.script, "hactl switchover") {
		t.Fatalf("the steps do not lead from %q to a switchover: %+v", tutorialBuild, steps)
	}

	s := newSingleShop(t)
	t.Cleanup(s.reportState)
	reader := &tutorialRun{fixture: s.fixture}
	reader.performAction(tutorialBuildAction)
	ownAddresses := strings.NewReplacer(tutorialAddresses["tomcat1"], s.addr("tomcat1"), "10.0.0.5/24", s.VIP.String())
	for _, step := range setup {
		step.script = ownAddresses.Replace(step.script)
		t.Log(reader.runStep(step))
	}
	s.waitStandbyReady()

	s.expectNoUploadLost("switchover", func() { t.Log(reader.runStep(switchover)) })
	if owner := s.owner(); owner != members[1] {
		t.Fatalf("after the switchover, the owner is %s", owner)
	}
	s.expectView(s.viewOf(1))
	s.must(s.download("before"))

	s.expectNoUploadLost("reboot", func() { s.rebootAndWait(members[1]) })
	s.expectView(s.viewOf(1))
	s.must(s.download("before"))
}
