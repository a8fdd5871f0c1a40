//go:build release

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

const outputExamplesFile = "testdata/output-examples.md"

// outputExample matches a command and its output in outputExamplesFile. A preceding HTML comment names an entry of
// exampleSetups.
var outputExample = regexp.MustCompile("(?s)(?:<!-- ([^\n]*?) -->\n)?```console\n\\$ (hactl[^\n]*)\n(.*?)```\n")

// exampleSetups has the steps that prepare the cluster for an example.
var exampleSetups = map[string]func(f *fixture, s *powerStrip){
	"tomcat2 has lost its power": func(f *fixture, _ *powerStrip) {
		f.eventually("tomcat2 leads, which owns nothing", func() (bool, string) {
			st, err := f.Status(f.ctx)
			return st.Leader == "tomcat2", fmt.Sprint(st.Leader, err)
		})
		f.powerOffAndWait("tomcat2")
	},
	"the witness has lost its power too": func(f *fixture, _ *powerStrip) { f.powerOffAndWait("witness") },
	"both nodes have power again": func(f *fixture, _ *powerStrip) {
		f.must(f.PowerOn("tomcat2"))
		f.must(f.PowerOn("witness"))
		f.mustBeReady()
	},
	"the service on tomcat1 was killed": func(f *fixture, _ *powerStrip) {
		f.must(f.signalService("tomcat1", (*lab.Node).Kill9))
		f.eventually("tomcat2 has the group", func() (bool, string) {
			owner, err := f.Owner(f.ctx)
			return owner == "tomcat2", fmt.Sprint(owner, err)
		})
		f.mustBeReady()
	},
	// The outage must be recorded even though the group does not move (E1).
	"tomcat1 is drained, and the service on tomcat2 was killed": func(f *fixture, _ *powerStrip) {
		_, err := f.Hactl(f.ctx, "tomcat1", "node", "drain", "tomcat1", "--force", "--yes") // Prevents a failover.
		f.must(err)
		f.waitForStatus("the drain is reported", func(st api.Status) bool { return st.HasIncident(catalog.NoStandby) })
		killed := time.Now()
		f.must(f.signalService("tomcat2", (*lab.Node).Kill9))
		f.eventually("the outage is reported", func() (bool, string) {
			st, err := f.Status(f.ctx)
			return st.HasIncident(catalog.ResourceRestarted) || MainGroup(st).LastOutage != nil && MainGroup(st).LastOutage.End.After(killed), fmt.Sprint(MainGroup(st).State, err)
		})
	},
	"the witness has lost its power": func(f *fixture, _ *powerStrip) {
		f.powerOffAndWait("witness")
		f.eventually("tomcat1 reaches the group", func() (bool, string) {
			st, err := f.Status(f.ctx)
			return slices.Contains(MainGroup(st).Verification.By, "tomcat1"), fmt.Sprint(MainGroup(st).Verification, err)
		})
	},
	"the cluster is healthy again": func(f *fixture, _ *powerStrip) {
		f.must(f.PowerOn("witness"))
		_, err := f.Hactl(f.ctx, "tomcat1", "node", "resume", "tomcat1")
		f.must(err)
		f.mustBeReady()
	},
	"the group is on tomcat1": func(f *fixture, _ *powerStrip) {
		f.eventually("tomcat1 has the group", func() (bool, string) {
			owner, err := f.Owner(f.ctx)
			return owner == "tomcat1", fmt.Sprint(owner, err)
		})
		f.mustBeReady()
	},
	"tomcat2 has power again": func(_ *fixture, s *powerStrip) { s.bootAfterPowerOn("tomcat2") },
}

// This test runs the examples of outputExamplesFile in order. Numbers, times and the results of
// races may differ. With -rewrite, it updates the file.
func TestExamplesMatchClusterOutput(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(outputExamplesFile)
	if err != nil {
		t.Fatal(err)
	}
	f := newFixture(t, Options{})
	s := f.startPowerStrip()
	dir := t.TempDir()
	config, err := f.Config()
	f.must(err)
	config += fmt.Sprintf("\n[[fence]]\nname = \"strip\"\nagent = %q\nparams = { dir = %q }\n"+
		"nodes = { tomcat1 = { plug = \"tomcat1\" }, tomcat2 = { plug = \"tomcat2\" } }\n", s.path("fence_strip"), s.dir)
	file := filepath.Join(dir, "cluster.toml")
	f.must(os.WriteFile(file, []byte(config), 0o644))
	_, err = f.Hactl(f.ctx, "tomcat1", "apply", file, "--wait")
	f.must(err)
	config = strings.Replace(config, "standby = \"hot\"", "standby = \"hot\"\npriority = 3000", 1) +
		fmt.Sprintf("\n[[group]]\nname = \"shop\"\n[[group.resource]]\nname = \"vip\"\ntype = \"address\"\n"+
			"address = %q\n", f.Lab.VIP(1))
	f.must(os.WriteFile(file, []byte(config), 0o644))
	faulty, err := os.ReadFile("../../cmd/hactl/testdata/faulty.toml")
	f.must(err)
	f.must(os.WriteFile(filepath.Join(dir, "faulty.toml"), faulty, 0o644))
	f.mustBeReady()

	shown := 0
	out := outputExample.ReplaceAllStringFunc(string(text), func(block string) string {
		m := outputExample.FindStringSubmatch(block)
		setupName, command, want := m[1], m[2], m[3]
		if setupName != "" {
			setup := exampleSetups[setupName]
			if setup == nil {
				t.Fatalf("no setup %q", setupName)
			}
			setup(f, s)
		}
		shown++
		got := f.hactlTranscript(dir, strings.Fields(command)[1:])
		if normalizeOutput(got) != normalizeOutput(want) {
			if !*rewriteFlag {
				t.Errorf("$ %s\ngot:\n%s\nthe file has:\n%s\ncompared:\n%s\n%s", command, got, want, normalizeOutput(got), normalizeOutput(want))
			}
			return strings.Replace(block, want+"```\n", got+"```\n", 1)
		}
		return block
	})
	if shown < 15 {
		t.Errorf("only %d examples were found", shown)
	}
	if *rewriteFlag {
		f.must(os.WriteFile(outputExamplesFile, []byte(out), 0o644))
	}
}

// hactlTranscript runs hactl on tomcat1 and returns its output as the examples show it, followed by any
// nonzero exit code.
func (f *fixture) hactlTranscript(dir string, args []string) string {
	f.t.Helper()
	cmd := f.Lab.Node("tomcat1").Command(f.ctx, filepath.Join(f.Bin, "hactl"),
		append([]string{"--socket", f.socketPath("tomcat1")}, args...)...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.Dir = &out, &out, dir
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		f.t.Fatal(err)
	}
	text := strings.NewReplacer(f.Lab.Node("tomcat1").Path()+"/var/", "/var/", f.Lab.Dir()+"/", "", dir+"/", "").
		Replace(out.String())
	if code := cmd.ProcessState.ExitCode(); code != 0 {
		text += fmt.Sprintf("# exit code %d\n", code)
	}
	return text
}

// variableOutput lists the parts of the output that may differ between runs, and their replacements.
var variableOutput = []struct {
	pattern     *regexp.Regexp
	replacement string
}{
	{regexp.MustCompile(`had2\.\S+`), "TOKEN"},
	{regexp.MustCompile(`\b(pending|partial-online|starting)\b`), "HALF"}, // The state of a VIP that is starting.
	// When quorum returns, the service of the standby may have been stopped already, or may still be starting.
	{regexp.MustCompile(`\sis\s+(offline|online-HALF)\s+\([^)]*\)`), " is NOT READY"},
	// The number of progress lines of --wait depends on the speed of the host.
	{regexp.MustCompile(`(?m)^ +[\d.m]+s  (resource \S+ of group |verifying that )?\S+ (is \S+|works) on \S+(, which is releasing it)?\n`), ""},
	{regexp.MustCompile(`(?m)^ +\d+s  waiting(: no leader is available| for the nodes to check the configuration)\n`), ""},
	// Only the agent that started a process learns its exit status.
	{regexp.MustCompile(`:\s+killed\s+by\s+SIGKILL`), ""},
	// The cause of a lost quorum depends on what the node has detected so far.
	{regexp.MustCompile(`quorum is lost[^\n]*(\n +[^\n]*)*`), "NO QUORUM"},
	// The checks from outside take a few seconds after each change.
	{regexp.MustCompile(`serves\s+users\s+on`), "runs on"},
	// A failover states its downtime only if the outage was too short for a notification of its own.
	{regexp.MustCompile(`\s+after\s+\S+\s+of\s+downtime\s+\(`), " ("},
	{regexp.MustCompile(`\(group-failed-over\)\s+Downtime\s+\S+`), "(group-failed-over)"},
	// A move is measured only when it is complete.
	{regexp.MustCompile(`(?m)^  (Duration|Clients) +[^\n]*(\n {8,}[^\n]*)*`), ""},
	{regexp.MustCompile(`(?m)^ +Duration: .*\n`), ""},
	{regexp.MustCompile(`(?m) +(DETAILS|leader)$`), ""},
	{regexp.MustCompile(`\b[A-Z][a-z]{2} \d\d (\d\d:)`), "$1"}, // The time of an event includes its date.
	{regexp.MustCompile(`(?m)^(Leader|leader) +(ok +)?\w+`), "LEADER"},
	{regexp.MustCompile(`\b(about|at\s+least|less\s+than)\s`), ""}, // These qualify the length of an outage.
	{regexp.MustCompile(`\b(dev|v\d+\.\d+\.\d+\S*|[0-9a-f]{7}\+?)(\s|$)`), "VERSION "},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d\s+(\d\d:)`), "$1"}, // A time on another day includes its date.
	{regexp.MustCompile(`\b\d+(\.\d+)?(ms|µs|[smhd])(\d+[smh])?\b`), "N"},
	{regexp.MustCompile(`\b\d+([:.]\d+)*\b`), "N"},
	{regexp.MustCompile(`\s+`), " "},
}

func normalizeOutput(text string) string {
	for _, l := range variableOutput {
		text = l.pattern.ReplaceAllString(text, l.replacement)
	}
	return text
}
