//go:build integration && release

package e2e

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	tutorialFile = "../../docs/get-started/linux.md"

	// tutorialBuildAction replaces the only block that does not run on a node.
	tutorialBuildAction = "build and copy the package"
	tutorialBuild       = "./scripts/package -only linux/amd64"

	// tutorialSettleTime is how long a query is repeated while its output differs from the page. A reader
	// needs some seconds between two steps, and the test does not.
	tutorialSettleTime = 30 * time.Second
)

var (
	// tutorialElement matches a comment with an action, a node name in bold, or a fenced code block.
	tutorialElement = regexp.MustCompile(`<!-- test: (.*?) -->|\*\*(tomcat1|tomcat2|witness)\*\*|` +
		"(?ms)^( *)```(\\w+)\n(.*?)^ *```$")
	tutorialQuery = regexp.MustCompile(`^hactl (status|why|group list)$`)
	joinToken     = regexp.MustCompile(`had2\.\S+`)
)

// tutorialAnswers has what a reader types at each prompt. The only data directory has uploads.
var tutorialAnswers = map[string]string{"[yes/no] ": "yes", "[mirrored/shared/local/later] ": "mirrored"}

var tutorialAddresses = map[string]string{"tomcat1": "10.0.0.11", "tomcat2": "10.0.0.12", "witness": "10.0.0.13"}

// A tutorialStep is either an action that is not a command, such as a power cut, or a block of commands.
type tutorialStep struct {
	action string
	script string
	nodes  []string     // The nodes that the page names in bold before the script.
	output *outputBlock // Nil if the page shows no output.
}

// An outputBlock is the content of a code block, and its position in the page.
type outputBlock struct {
	text       string // Without the indentation.
	indent     string
	start, end int
}

// parseTutorial returns the steps of the page in order. A text block is the output of the sh block before it.
func parseTutorial(page string) (steps []tutorialStep) {
	var nodes []string
	for _, match := range tutorialElement.FindAllStringSubmatchIndex(page, -1) {
		group := func(n int) string {
			if match[2*n] < 0 {
				return ""
			}
			return page[match[2*n]:match[2*n+1]]
		}
		action, node, indent, language := group(1), group(2), group(3), group(4)
		content := strings.ReplaceAll("\n"+group(5), "\n"+indent, "\n")[1:]
		switch {
		case action != "":
			steps = append(steps, tutorialStep{action: action})
		case node != "":
			nodes = append(nodes, node)
		case len(steps) > 0 && language == "text":
			steps[len(steps)-1].output = &outputBlock{text: content, indent: indent, start: match[10], end: match[11]}
		case language == "sh":
			steps = append(steps, tutorialStep{script: strings.TrimSpace(content), nodes: nodes})
			nodes = nil
		}
	}
	return steps
}

// tutorialRun is a reader who follows the tutorial.
type tutorialRun struct {
	*fixture
	tokens []string // The join tokens that were printed and not used yet.
}

// This test runs the commands of the Linux tutorial as they are printed, on the nodes that the page names, and
// compares their output with the page. With -rewrite, it updates the output in the page.
//
// The only substitution in a command is TOKEN. The test also replaces scp, because the nodes have no SSH server.
func TestLinuxTutorial(t *testing.T) {
	t.Parallel()
	if runtime.GOARCH != "amd64" {
		t.Skip("the tutorial installs the package for amd64")
	}
	text, err := os.ReadFile(tutorialFile)
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	r := &tutorialRun{fixture: newSystemdFixture(t, Options{OnlyBoot: true, Cold: true, Package: buildTutorialPackage(t)})}
	r.prepareMachines()

	var rewritten strings.Builder
	copied, outputs := 0, 0
	steps := parseTutorial(page)
	for i, step := range steps {
		if step.action != "" {
			r.performAction(step.action)
			continue
		}
		if i > 0 && steps[i-1].action == tutorialBuildAction {
			if !strings.HasPrefix(step.script, tutorialBuild+"\n") {
				t.Errorf("the page does not build the package with %q", tutorialBuild)
			}
			continue
		}
		got := r.runStep(step)
		if step.output == nil {
			continue
		}
		outputs++
		if step.output.matches(got) {
			continue
		}
		if !*rewriteFlag {
			t.Errorf("$ %s\ngot:\n%s\nthe page has:\n%s", step.script, got, step.output.text)
		}
		rewritten.WriteString(page[copied:step.output.start] + indentLines(got, step.output.indent))
		copied = step.output.end
	}
	if outputs < 10 {
		t.Errorf("only %d output blocks were found", outputs)
	}
	if *rewriteFlag {
		r.must(os.WriteFile(tutorialFile, []byte(rewritten.String()+page[copied:]), 0o644))
	}
}

func (b *outputBlock) matches(output string) bool {
	return normalizeOutput(output) == normalizeOutput(b.text)
}

func indentLines(text, indent string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if line != "\n" {
			b.WriteString(indent)
		}
		b.WriteString(line)
	}
	return b.String()
}

// buildTutorialPackage runs the build command of the tutorial with a temporary output directory, and returns the
// path of the .deb. The package gets the version of the release, which readers of the page have.
func buildTutorialPackage(t *testing.T) string {
	t.Helper()
	if *debFlag != "" {
		return *debFlag
	}
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", tutorialBuild+` -o "$1" "$(./scripts/version | cut -d- -f1)"`, "sh", dir)
	cmd.Dir = moduleRoot()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	packages, err := filepath.Glob(filepath.Join(dir, "had_*_amd64.deb"))
	if err != nil || len(packages) != 1 {
		t.Fatalf("the build produced the packages %v: %v", packages, err)
	}
	return packages[0]
}

// prepareMachines gives the nodes the static addresses of the tutorial. It also starts Tomcat as Debian's package
// would: the nodes cannot download packages, so their image already contains Tomcat, with its unit disabled.
func (r *tutorialRun) prepareMachines() {
	const unit = "[Unit]\nBefore=had.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\n" +
		"ExecStart=ip address add %s/24 dev eth0\n[Install]\nWantedBy=multi-user.target\n"
	for _, node := range Nodes {
		r.must(r.System(node).WriteFile("/etc/systemd/system/static-address.service",
			fmt.Appendf(nil, unit, tutorialAddresses[node]), 0o644))
		r.runCommand(node, "systemctl", "enable", "--now", "static-address.service")
	}
	for _, node := range members {
		r.runCommand(node, "systemctl", "enable", "--now", TomcatUnit)
	}
}

func (r *tutorialRun) performAction(action string) {
	r.t.Log(action)
	switch action {
	case tutorialBuildAction:
		for _, node := range Nodes {
			r.must(r.System(node).CopyIn(r.opts.Package, "/tmp/"+filepath.Base(r.opts.Package)))
		}
	case "wait until the cluster is healthy":
		r.eventually("the new nodes are voters", func() (bool, string) {
			out, err := r.Shell(r.ctx, "tomcat1", "hactl", "status")
			return err == nil, out
		})
	case "wait until the standby is ready":
		r.waitForStandby()
	case "power off tomcat2":
		// A reader needs at least this long. Within a second, the switchover and the power cut would be one outage.
		time.Sleep(5 * time.Second)
		r.must(r.Lab.Node("tomcat2").PowerCut())
	case "power on tomcat2":
		r.must(r.PowerOn("tomcat2"))
		r.waitForStandby()
	default:
		r.t.Fatalf("unknown action %q", action)
	}
}

func (r *tutorialRun) waitForStandby() {
	r.eventually("the group is online and has a ready standby", func() (bool, string) {
		out, _ := r.Shell(r.ctx, "tomcat1", "hactl", "group", "list")
		return strings.Contains(out, " online ") && strings.Contains(out, "(ready)"), out
	})
}

// runStep runs a block of commands on each of its nodes, and returns the output of the last node.
func (r *tutorialRun) runStep(step tutorialStep) (output string) {
	if len(step.nodes) == 0 {
		r.t.Fatalf("the page names no node in bold for %q", step.script)
	}
	script := step.script
	if strings.Contains(script, "TOKEN") && len(r.tokens) > 0 {
		script, r.tokens = strings.Replace(script, "TOKEN", r.tokens[0], 1), r.tokens[1:]
	}
	for _, node := range step.nodes {
		var err error
		if tutorialQuery.MatchString(script) {
			output = r.queryUntilMatch(node, script, step.output)
		} else {
			output, err = r.runInTerminal(node, script)
		}
		r.t.Logf("%s# %s", node, script)
		if err != nil || step.output != nil {
			r.t.Log(output)
		}
		r.must(err)
	}
	r.tokens = slices.Concat(r.tokens, joinToken.FindAllString(output, -1))
	return output
}

// queryUntilMatch repeats a read-only command until it prints the wanted output, for at most tutorialSettleTime.
// It ignores the exit code, which reflects the health of the cluster.
func (r *tutorialRun) queryUntilMatch(node, script string, want *outputBlock) string {
	deadline := time.Now().Add(tutorialSettleTime)
	for {
		output, _ := r.runInTerminal(node, script)
		if want == nil || want.matches(output) || time.Now().After(deadline) {
			return output
		}
		time.Sleep(time.Second)
	}
}

// runInTerminal runs shell commands in a pseudoterminal, and answers their prompts.
func (r *tutorialRun) runInTerminal(node, script string) (string, error) {
	cmd := r.System(node).Exec(r.ctx, "env", "NO_COLOR=1", "script", "--quiet", "--return", "--command",
		"set -e\n"+script, "/dev/null")
	keyboard, err := cmd.StdinPipe()
	if err != nil {
		return "", err
	}
	screen := &confirmingWriter{keyboard: keyboard}
	cmd.Stdout, cmd.Stderr = screen, screen
	err = cmd.Run()
	return strings.ReplaceAll(screen.text.String(), "\r\n", "\n"), err
}

// confirmingWriter collects the output of a terminal and types the tutorialAnswers.
type confirmingWriter struct {
	text     strings.Builder
	keyboard io.Writer
}

func (w *confirmingWriter) Write(p []byte) (int, error) {
	w.text.Write(p)
	for prompt, answer := range tutorialAnswers {
		if strings.HasSuffix(w.text.String(), prompt) {
			_, err := io.WriteString(w.keyboard, answer+"\n")
			return len(p), err
		}
	}
	return len(p), nil
}
