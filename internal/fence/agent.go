package fence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/proc"
	"hacluster/internal/secret"
)

// metadataTimeout bounds the actions that only make the agent describe or check itself.
const metadataTimeout = 20 * time.Second

// waitDelay bounds the wait for a pipe that a process outside the agent's group still holds.
const waitDelay = 100 * time.Millisecond

// agentDirs are where the fence-agents package of the common distributions puts its agents.
var agentDirs = []string{"/usr/sbin", "/sbin", "/usr/local/sbin"}

var agentName = regexp.MustCompile(`^[a-z][a-z0-9_-]*$`)

// IsAgentName reports whether s has the form of the name of an installed agent, such as fence_ipmilan.
func IsAgentName(s string) bool { return agentName.MatchString(s) }

// Agent is an installed agent with its metadata.
type Agent struct {
	Path     string
	Metadata Metadata
}

// loadAgent finds an agent by its name, in the folders of the fence-agents package, or by its absolute path, and
// reads its metadata.
func loadAgent(ctx context.Context, name string) (*Agent, error) {
	path, err := findAgent(name)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	out := execute(ctx, path, "action="+string(actionMetadata)+"\n", nil)
	if out.err == nil && out.exitCode != 0 {
		out.err = fmt.Errorf("exit code %d: %s", out.exitCode, masker{}.summarize(&out.stdout, &out.stderr))
	}
	if out.err != nil {
		return nil, fmt.Errorf("asking %s for its metadata: %w", path, out.err)
	}
	text, _ := out.stdout.Text()
	m, err := parseMetadata([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &Agent{Path: path, Metadata: m}, nil
}

func findAgent(name string) (string, error) {
	if filepath.IsAbs(name) {
		info, err := os.Stat(name)
		if err == nil && info.IsDir() {
			err = fs.ErrInvalid
		}
		if err != nil {
			return "", fmt.Errorf("looking for the agent: %w", err)
		}
		return name, nil
	}
	if !IsAgentName(name) {
		return "", fmt.Errorf("agent %q is neither a name like fence_ipmilan nor an absolute path", name)
	}
	for _, dir := range agentDirs {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			return path, nil
		}
	}
	return "", fmt.Errorf("agent %s is not installed on this node (looked in %s): install the package fence-agents: %w",
		name, strings.Join(agentDirs, ", "), fs.ErrNotExist)
}

// call is one action for one node.
type call struct {
	agent  *Agent
	device Device
	action Action
	node   string // target
	epoch  uint64
}

// callResult is the result of a call.
type callResult struct {
	exitCode int // -1: the agent was killed or did not start
	state    State
	output   string // end of the output, masked, on one line
	took     time.Duration
	err      error // why the action did not succeed; nil for status also when the node is off
}

// run runs the action once. The options go to standard input, never to the command line, which every user can read.
func (c call) run(ctx context.Context) callResult {
	params, err := c.params()
	if err != nil {
		return callResult{exitCode: -1, state: StateUnknown, err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, c.device.Timeout)
	defer cancel()
	start := time.Now()
	out := execute(ctx, c.agent.Path, formatOptions(c.action, params), []string{
		"HAD_NODE=" + c.node, "HAD_EPOCH=" + strconv.FormatUint(c.epoch, 10), "HAD_FENCE_DEVICE=" + c.device.Name,
		"HAD_FENCE_ACTION=" + string(c.action)})
	a := callResult{exitCode: out.exitCode, state: StateUnknown, took: time.Since(start),
		output: newMasker(params, c.device.Secrets).summarize(&out.stdout, &out.stderr), err: out.err}
	stdout, _ := out.stdout.Text()
	stderr, _ := out.stderr.Text()
	switch {
	case a.err != nil:
	case c.action == Status:
		a.state, a.err = parseStatus(out.exitCode, stdout, stderr)
	case out.exitCode != 0:
		a.err = fmt.Errorf("exit code %d", out.exitCode)
	}
	if a.err != nil && a.output != "" {
		a.err = fmt.Errorf("%w: %s", a.err, a.output)
	}
	return a
}

// statusLine is how agents print a state.
var statusLine = regexp.MustCompile(`(?im)^\s*status:\s*(on|off)\s*$`)

// parseStatus reads the state from the exit code (0 on, 2 off) and from the text, where there is one: they must
// agree. Interpreters and option parsers also end with exit code 2 when they cannot start, and then write to standard
// error. So without the text, code 2 counts only if standard error is empty. A wrong "off" here means two owners.
func parseStatus(exit int, stdout, stderr string) (State, error) {
	printed := StateUnknown
	for _, match := range statusLine.FindAllStringSubmatch(stdout, -1) {
		state := State(strings.ToLower(match[1]))
		if printed != StateUnknown && printed != state {
			return StateUnknown, errors.New("status says both on and off")
		}
		printed = state
	}
	code := map[int]State{0: StateOn, 2: StateOff}[exit]
	switch {
	case code == "":
		return StateUnknown, fmt.Errorf("status ended with exit code %d, neither 0 (on) nor 2 (off)", exit)
	case printed != StateUnknown && printed != code:
		return StateUnknown, fmt.Errorf("status prints %s and ends with exit code %d", printed, exit)
	case printed == StateUnknown && code == StateOff && strings.TrimSpace(stderr) != "":
		return StateUnknown, errors.New("status ended with exit code 2 and a complaint, without saying off")
	}
	return code, nil
}

// formatOptions renders the agent's standard input.
func formatOptions(action Action, p Params) string {
	var b strings.Builder
	b.WriteString("action=" + string(action) + "\n")
	for _, name := range slices.Sorted(maps.Keys(p)) {
		b.WriteString(name + "=" + p[name] + "\n")
	}
	return b.String()
}

// params merges the agent's parameters for the node: the device's, the node's, the secrets, and the node's name if
// the agent needs a target and none is configured.
func (c call) params() (Params, error) {
	p := c.device.paramsWithoutSecrets(c.node)
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(c.device.Secrets)) {
		value, err := secret.Read(c.device.Secrets[name])
		if err == nil && strings.ContainsAny(value, "\r\x00") {
			err = errors.New("the first line contains a carriage return or NUL")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("reading the secret %s: %w", name, err))
			continue
		}
		p[name] = value
	}
	c.agent.Metadata.addTarget(p, c.node)
	return p, errors.Join(errs...)
}

// paramsWithoutSecrets is the device's parameters for a node without the secrets.
func (d Device) paramsWithoutSecrets(node string) Params {
	p := Params{}
	maps.Copy(p, d.Params)
	maps.Copy(p, d.Nodes[node])
	return p
}

// addTarget adds the node's name: as nodename if the agent supports it, and as the plug if one is required.
func (m Metadata) addTarget(p Params, node string) {
	if node == "" {
		return
	}
	set := func(name string) bool { _, ok := p[name]; return ok }
	if _, ok := m.Parameter("nodename"); ok && !set("nodename") {
		p["nodename"] = node
	}
	for _, name := range []string{"plug", "port"} {
		if q, ok := m.Parameter(name); ok && q.Required && !set("plug") && !set("port") {
			p[name] = node
		}
	}
}

// processResult is how a program ended.
type processResult struct {
	exitCode       int // -1: it was killed or did not start
	stdout, stderr proc.HeadBuffer
	err            error // it could not be started, or was killed at its timeout
}

// execute runs a program in a process group of its own, which is killed whole when the program ends or its time is up,
// so that none of its commands reaches the node late, when it was fenced, rebooted and is in use again.
func execute(ctx context.Context, path, stdin string, env []string) *processResult {
	out := &processResult{exitCode: -1, stdout: proc.HeadBuffer{Limit: maxOutput}, stderr: proc.HeadBuffer{Limit: maxOutput}}
	cmd := exec.CommandContext(ctx, path)
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stdout, cmd.Stderr = &out.stdout, &out.stderr
	cmd.WaitDelay = waitDelay
	err := runAndKillDescendants(cmd, env)
	var exit *exec.ExitError
	switch {
	case cmd.Process == nil:
		out.err = fmt.Errorf("starting the agent: %w", err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		out.err = fmt.Errorf("the agent was killed at its timeout: %w", context.DeadlineExceeded)
	case ctx.Err() != nil:
		out.err = fmt.Errorf("the agent was killed: %w", ctx.Err())
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		out.exitCode = cmd.ProcessState.ExitCode()
	case errors.As(err, &exit) && exit.Exited():
		out.exitCode = exit.ExitCode()
	default:
		out.err = fmt.Errorf("the agent did not end on its own: %w", err)
	}
	return out
}
