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

// manualExample is a command in the manual and what it shows; before it may stand a comment that names a scene.
var manualExample = regexp.MustCompile("(?s)(?:<!-- ([^\n]*?) -->\n)?```console\n\\$ (hactl[^\n]*)\n(.*?)```\n")

// exampleSetups are what happens to the cluster before an example.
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
	// E1: nothing moves, and there is an event
	"tomcat1 is drained, and the service on tomcat2 was killed": func(r *fixture, _ *powerStrip) {
		_, err := r.Hactl(r.ctx, "tomcat1", "node", "drain", "tomcat1", "--force") // else it would take the group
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

// powerOffAndWait cuts the power of a node and waits until it is known.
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
	time.Sleep(2 * time.Second) // what follows from it is in the history; the picture is not compared to the second
}

// TestManualMatchesClusterOutput runs each example of docs/cli.md, in order. Figures, times and what a race
// decides may differ; with -rewrite the manual gets what was printed.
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

// hactlTranscript is what a person sees on tomcat1, with the exit code where it is not 0.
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

// variableOutput is what may differ between two runs of a command.
var variableOutput = []struct {
	what *regexp.Regexp
	as   string
}{
	{regexp.MustCompile(`had2\.\S+`), "TOKEN"},
	{regexp.MustCompile(`\b(pending|partial-online)\b`), "HALF"}, // of an address that is on its way
	// only the agent that started a process hears how it ended
	{regexp.MustCompile(`:\s+killed\s+by\s+SIGKILL`), ""},
	// who it was
	{regexp.MustCompile(`(\s+seen: \w+: (it|its agent did not run, or)\s+knew\s+no\s+leader[^\n]*(\n {8,}[^\n]*)*)+`),
		" seen: LEADERLESS"},
	// what the node has noticed by then
	{regexp.MustCompile(`no quorum: [^\n]*(\n +[^\n]*)*`), "WHY"},
	// event
	{regexp.MustCompile(`Newest +[^\n]*(\n +[^\n]*)*`), "NEWEST"},
	// phases that were too short to be seen are left out
	{regexp.MustCompile(`(?m)^(Took|Longest|Clients) +[^\n]*(\n +[^\n]*)*`), ""},
	{regexp.MustCompile(`(?m)^ +took [^\n]*(\n {8,}[^\n]*)*\n`), ""},
	{regexp.MustCompile(`(?m)^(Leader|leader) +(ok +)?\w+`), "LEADER"},
	{regexp.MustCompile(`\b(about|less\s+than)\s`), ""}, // of an outage
	{regexp.MustCompile(`\*`), ""},
	{regexp.MustCompile(`\b(dev|v\d+\.\d+\.\d+\S*|[0-9a-f]{7}\+?)(\s|$)`), "VERSION "},
	{regexp.MustCompile(`\d{4}-\d\d-\d\d\s+(\d\d:)`), "$1"}, // a time beyond midnight has its date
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
