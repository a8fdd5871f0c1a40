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
	"strings"
	"testing"
	"time"

	"hacluster/test/lab"
)

const cliManualFile = "../../docs/cli.md"

// manualExample matches a command and its output in the manual. A preceding HTML comment names an entry of
// exampleSetups.
var manualExample = regexp.MustCompile("(?s)(?:<!-- ([^\n]*?) -->\n)?```console\n\\$ (hactl[^\n]*)\n(.*?)```\n")

// exampleSetups has the steps that prepare the cluster for an example.
var exampleSetups = map[string]func(r *fixture, s *powerStrip){
	"tomcat2 has lost its power": func(r *fixture, _ *powerStrip) {
		r.eventually("tomcat2 leads, which owns nothing", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return st.Leader == "tomcat2", fmt.Sprint(st.Leader, err)
		})
		r.powerOffAndWait("tomcat2")
	},
	"and the witness too": func(r *fixture, _ *powerStrip) { r.powerOffAndWait("witness") },
	"both are back": func(r *fixture, _ *powerStrip) {
		r.must(r.PowerOn("tomcat2"))
		r.must(r.PowerOn("witness"))
		r.mustBeReady()
	},
	"the service on tomcat1 was killed": func(r *fixture, _ *powerStrip) {
		r.must(r.signalService("tomcat1", (*lab.Node).Kill9))
		r.eventually("tomcat2 has the group", func() (bool, string) {
			owner, err := r.Owner(r.ctx)
			return owner == "tomcat2", fmt.Sprint(owner, err)
		})
		r.mustBeReady()
	},
	// The outage must be recorded even though the group does not move (E1).
	"tomcat1 is drained, and the service on tomcat2 was killed": func(r *fixture, _ *powerStrip) {
		_, err := r.Hactl(r.ctx, "tomcat1", "node", "drain", "tomcat1", "--force") // Prevents a failover.
		r.must(err)
		r.must(r.signalService("tomcat2", (*lab.Node).Kill9))
		r.eventually("the outage is told", func() (bool, string) {
			st, err := r.Status(r.ctx)
			return MainGroup(st).Outage != nil, fmt.Sprint(MainGroup(st).State, err)
		})
	},
	"and the witness has no power": func(r *fixture, _ *powerStrip) { r.powerOffAndWait("witness") },
	"all is well again": func(r *fixture, _ *powerStrip) {
		r.must(r.PowerOn("witness"))
		_, err := r.Hactl(r.ctx, "tomcat1", "node", "resume", "tomcat1")
		r.must(err)
		r.mustBeReady()
	},
	"the group is on tomcat1": func(r *fixture, _ *powerStrip) {
		r.eventually("tomcat1 has the group", func() (bool, string) {
			owner, err := r.Owner(r.ctx)
			return owner == "tomcat1", fmt.Sprint(owner, err)
		})
		r.mustBeReady()
	},
	"it has power again": func(_ *fixture, s *powerStrip) { s.bootAfterPowerOn("tomcat2") },
}

// powerOffAndWait cuts the power of a node and waits until the status shows the loss.
func (r *fixture) powerOffAndWait(node string) {
	r.must(r.Lab.Node(node).PowerCut())
	r.eventually(node+" is missed", func() (bool, string) {
		st, err := r.Status(r.ctx)
		for _, n := range st.Nodes {
			if n.Name == node && n.State != "up" && (st.Stale || n.State == "down") {
				return true, ""
			}
		}
		return false, fmt.Sprint(err)
	})
	time.Sleep(2 * time.Second) // Allow time for the resulting events to be recorded.
}

// This test runs the examples of docs/cli.md in order. Numbers, times and the results of races may differ.
// With -rewrite, it updates the manual.
func TestManualMatchesClusterOutput(t *testing.T) {
	beside(t)
	text, err := os.ReadFile(cliManualFile)
	if err != nil {
		t.Fatal(err)
	}
	r := newFixture(t, Options{})
	s := r.startPowerStrip()
	dir := t.TempDir()
	config, err := r.Config()
	r.must(err)
	config += fmt.Sprintf("\n[[fence]]\nname = \"strip\"\nagent = %q\nparams = { dir = %q }\n"+
		"nodes = { tomcat1 = { plug = \"tomcat1\" }, tomcat2 = { plug = \"tomcat2\" } }\n", s.path("fence_strip"), s.dir)
	file := filepath.Join(dir, "cluster.toml")
	r.must(os.WriteFile(file, []byte(config), 0o644))
	_, err = r.Hactl(r.ctx, "tomcat1", "apply", file, "--wait")
	r.must(err)
	config = strings.Replace(config, "standby = \"hot\"", "standby = \"hot\"\npriority = 3000", 1) +
		fmt.Sprintf("\n[[group]]\nname = \"shop\"\n[[group.resource]]\nname = \"vip\"\ntype = \"address\"\n"+
			"address = %q\n", r.Lab.VIP(1))
	r.must(os.WriteFile(file, []byte(config), 0o644))
	faulty, err := os.ReadFile("../../cmd/hactl/testdata/faulty.toml")
	r.must(err)
	r.must(os.WriteFile(filepath.Join(dir, "faulty.toml"), faulty, 0o644))
	r.mustBeReady()

	shown := 0
	out := manualExample.ReplaceAllStringFunc(string(text), func(block string) string {
		m := manualExample.FindStringSubmatch(block)
		if m[1] != "" {
			scene := exampleSetups[m[1]]
			if scene == nil {
				t.Fatalf("no scene %q", m[1])
			}
			scene(r, s)
		}
		shown++
		got := r.hactlTranscript(dir, strings.Fields(m[2])[1:])
		if normalizeOutput(got) != normalizeOutput(m[3]) {
			if !*rewriteFlag {
				t.Errorf("$ %s\ngot:\n%s\nthe manual has:\n%s\ncompared:\n%s\n%s", m[2], got, m[3], normalizeOutput(got), normalizeOutput(m[3]))
			}
			return strings.Replace(block, m[3]+"```\n", got+"```\n", 1)
		}
		return block
	})
	if shown < 15 {
		t.Errorf("only %d examples were found", shown)
	}
	if *rewriteFlag {
		r.must(os.WriteFile(cliManualFile, []byte(out), 0o644))
	}
}

// hactlTranscript runs hactl on tomcat1 and returns its output as the manual shows it, followed by any
// nonzero exit code.
func (r *fixture) hactlTranscript(dir string, args []string) string {
	r.t.Helper()
	cmd := r.Lab.Node("tomcat1").Command(r.ctx, filepath.Join(r.Bin, "hactl"),
		append([]string{"--socket", r.socketPath("tomcat1")}, args...)...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr, cmd.Dir = &out, &out, dir
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		r.t.Fatal(err)
	}
	text := strings.NewReplacer(r.Lab.Node("tomcat1").Path()+"/var/", "/var/", r.Lab.Dir()+"/", "", dir+"/", "").
		Replace(out.String())
	if code := cmd.ProcessState.ExitCode(); code != 0 {
		text += fmt.Sprintf("# exit code %d\n", code)
	}
	return text
}

// variableOutput lists the parts of the output that may differ between runs, and their replacements.
var variableOutput = []struct {
	what *regexp.Regexp
	as   string
}{
	{regexp.MustCompile(`had2\.\S+`), "TOKEN"},
	{regexp.MustCompile(`\b(pending|partial-online)\b`), "HALF"}, // The state of a VIP that is starting.
	// Only the agent that started a process learns its exit status.
	{regexp.MustCompile(`:\s+killed\s+by\s+SIGKILL`), ""},
	// Which nodes were without a leader varies.
	{regexp.MustCompile(`(\s+seen: \w+: (it|its agent did not run, or)\s+knew\s+no\s+leader[^\n]*(\n {8,}[^\n]*)*)+`),
		" seen: LEADERLESS"},
	// The reason depends on what the node has detected so far.
	{regexp.MustCompile(`no quorum: [^\n]*(\n +[^\n]*)*`), "WHY"},
	// The latest event varies.
	{regexp.MustCompile(`Newest +[^\n]*(\n +[^\n]*)*`), "NEWEST"},
	// Very short phases of a move are not printed.
	{regexp.MustCompile(`(?m)^(Took|Longest|Clients) +[^\n]*(\n +[^\n]*)*`), ""},
	{regexp.MustCompile(`(?m)^ +took [^\n]*(\n {8,}[^\n]*)*\n`), ""},
	{regexp.MustCompile(`(?m)^(Leader|leader) +(ok +)?\w+`), "LEADER"},
	{regexp.MustCompile(`\b(about|less\s+than)\s`), ""}, // These qualify the length of an outage.
	{regexp.MustCompile(`\*`), ""},
	{regexp.MustCompile(`\b(dev|v\d+\.\d+\.\d+\S*|[0-9a-f]{7}\+?)(\s|$)`), "VERSION "},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d\s+(\d\d:)`), "$1"}, // A time on another day includes its date.
	{regexp.MustCompile(`\b\d+(\.\d+)?(ms|µs|[smhd])(\d+[smh])?\b`), "N"},
	{regexp.MustCompile(`\b\d+([:.]\d+)*\b`), "N"},
	{regexp.MustCompile(`\s+`), " "},
}

func normalizeOutput(text string) string {
	for _, l := range variableOutput {
		text = l.what.ReplaceAllString(text, l.as)
	}
	return text
}
