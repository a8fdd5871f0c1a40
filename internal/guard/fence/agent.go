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

	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/resources/ocf"
)

// metadataTimeout limits the metadata action of a fence agent.
const metadataTimeout = 20 * time.Second

// waitDelay limits the wait for an output pipe that a process outside the agent's process group keeps open.
const waitDelay = 100 * time.Millisecond

// agentDirs lists the directories in which common distributions install fence agents.
var agentDirs = []string{"/usr/sbin", "/sbin", "/usr/local/sbin"}

var agentName = regexp.MustCompile(`^[a-z][a-z0-9_-]*$`)

// IsAgentName reports whether s is a well-formed fence agent name, such as fence_ipmilan.
func IsAgentName(s string) bool { return agentName.MatchString(s) }

// Agent is an installed fence agent with its metadata.
type Agent struct {
	Path     string
	Metadata ocf.Metadata // fence agents use the format of OCF agents
}

// loadAgent finds a fence agent by name or absolute path and reads its metadata.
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
		return nil, fmt.Errorf("reading the metadata of %s: %w", path, out.err)
	}
	text, _ := out.stdout.Text()
	m, err := ocf.Parse([]byte(text))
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
			return "", fmt.Errorf("looking for the fence agent: %w", err)
		}
		return name, nil
	}
	if !IsAgentName(name) {
		return "", fmt.Errorf("fence agent %q is neither a name such as fence_ipmilan nor an absolute path", name)
	}
	for _, dir := range agentDirs {
		path := filepath.Join(dir, name)
		if info, err := os.Stat(path); err == nil && !info.IsDir() {
			return path, nil
		}
	}
	return "", fmt.Errorf("fence agent %s is not installed on this node (searched %s). "+
		"Install the package fence-agents: %w",
		name, strings.Join(agentDirs, ", "), fs.ErrNotExist)
}

// call is one invocation of a fence agent.
type call struct {
	agent  *Agent
	device Device
	action Action
	node   string // the node to act on
	epoch  uint64
}

// callResult is the outcome of a call.
type callResult struct {
	exitCode int // -1 if the agent was killed or did not start
	state    State
	output   string // the end of the output on one line, with secrets masked
	took     time.Duration
	err      error // nil on success, which includes a status of "off"
}

// run performs the action once. It passes the options on standard input, because every user can read a
// command line.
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

// statusLine matches the line in which fence agents print the power state.
var statusLine = regexp.MustCompile(`(?im)^\s*status:\s*(on|off)\s*$`)

// parseStatus derives the power state from the exit code (0 is on, 2 is off) and the printed status, which
// must agree. Interpreters and option parsers also exit with 2 when they fail, and then write to standard
// error. Without a printed status, 2 therefore counts only if standard error is empty. A false "off" would
// cause split brain.
func parseStatus(exit int, stdout, stderr string) (State, error) {
	printed := StateUnknown
	for _, match := range statusLine.FindAllStringSubmatch(stdout, -1) {
		state := State(strings.ToLower(match[1]))
		if printed != StateUnknown && printed != state {
			return StateUnknown, errors.New("the status action reported both on and off")
		}
		printed = state
	}
	var state State
	switch exit {
	case 0:
		state = StateOn
	case 2:
		state = StateOff
	default:
		return StateUnknown, fmt.Errorf("the status action exited with code %d instead of 0 (on) or 2 (off)", exit)
	}
	if printed != StateUnknown && printed != state {
		return StateUnknown, fmt.Errorf("the status action printed %s but exited with code %d", printed, exit)
	}
	mayHaveCrashed := printed == StateUnknown && strings.TrimSpace(stderr) != ""
	if state == StateOff && mayHaveCrashed {
		return StateUnknown, errors.New("the status action exited with code 2 and an error message, " +
			"but did not report off")
	}
	return state, nil
}

// formatOptions returns the standard input for a fence agent.
func formatOptions(action Action, p Params) string {
	var b strings.Builder
	b.WriteString("action=" + string(action) + "\n")
	for _, name := range slices.Sorted(maps.Keys(p)) {
		b.WriteString(name + "=" + p[name] + "\n")
	}
	return b.String()
}

// params merges the device's parameters, the node's parameters, the secrets and the default target.
func (c call) params() (Params, error) {
	p := c.device.paramsWithoutSecrets(c.node)
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(c.device.Secrets)) {
		value, err := secret.Read(c.device.Secrets[name])
		if err != nil {
			errs = append(errs, fmt.Errorf("reading the secret %s: %w", name, err))
			continue
		}
		p[name] = value
	}
	c.agent.addTarget(p, c.node)
	c.agent.omitFalseOptions(p)
	return p, errors.Join(errs...)
}

// paramsWithoutSecrets returns a copy of the device's parameters, overridden by those for node.
func (d Device) paramsWithoutSecrets(node string) Params {
	p := Params{}
	maps.Copy(p, d.Params)
	maps.Copy(p, d.Nodes[node])
	return p
}

// processResult is the exit status and output of a process.
type processResult struct {
	exitCode       int // -1 if the process was killed or did not start
	stdout, stderr proc.HeadBuffer
	err            error // why there is no exit code
}

// execute runs a fence agent, and kills all its descendants when it exits or ctx is done. Otherwise a late
// command could power off a node that has rebooted and is in use again.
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
		out.err = fmt.Errorf("starting the fence agent: %w", err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		out.err = fmt.Errorf("the fence agent timed out and was killed: %w", context.DeadlineExceeded)
	case ctx.Err() != nil:
		out.err = fmt.Errorf("the fence agent was killed: %w", ctx.Err())
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		out.exitCode = cmd.ProcessState.ExitCode()
	case errors.As(err, &exit) && exit.Exited():
		out.exitCode = exit.ExitCode()
	default:
		out.err = fmt.Errorf("the fence agent did not exit normally: %w", err)
	}
	return out
}
