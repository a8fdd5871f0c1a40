package ocf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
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
	"hacluster/internal/base/text"
	"hacluster/resources"
)

const (
	root = "/usr/lib/ocf" // Packages install agents below it, in resource.d/PROVIDER.

	// StateDir is where OCF agents keep the state of running services.
	StateDir = "/run/resource-agents"

	metadataTimeout = 30 * time.Second
)

// ErrNotInstalled reports that an OCF agent is not installed on this machine.
var ErrNotInstalled = errors.New("is not installed")

// Path returns the executable of an agent. name is PROVIDER:TYPE or an absolute path.
func Path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	provider, kind := splitName(name)
	return filepath.Join(root, "resource.d", provider, kind)
}

// splitName returns the provider and type of an agent. For a path, these are its last two elements.
func splitName(name string) (provider, kind string) {
	if filepath.IsAbs(name) {
		return filepath.Base(filepath.Dir(name)), filepath.Base(name)
	}
	provider, kind, _ = strings.Cut(name, ":")
	return provider, kind
}

// Names lists the installed agents as PROVIDER:TYPE.
func Names() (names []string) {
	files, _ := filepath.Glob(filepath.Join(root, "resource.d", "*", "*")) // The pattern is valid.
	for _, f := range files {
		name := filepath.Base(filepath.Dir(f)) + ":" + filepath.Base(f)
		if filepath.Base(f)[0] != '.' && IsInstalled(name) {
			names = append(names, name)
		}
	}
	return names
}

// IsInstalled reports whether an agent is installed on this machine.
func IsInstalled(name string) bool {
	st, err := os.Stat(Path(name))
	return err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0
}

// summaryPattern finds the short description in the source code of an agent.
var summaryPattern = regexp.MustCompile(`<shortdesc[^>]*>([^<$]*)</shortdesc>\s*<parameters`)

// Summary returns the one-line description of an agent, or "" if it is not a literal in the agent's source.
// It does not run the agent, because running all installed agents takes about 10 seconds.
func Summary(name string) string {
	f, err := os.Open(Path(name))
	if err != nil {
		return ""
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, maxMetadataSize))
	m := summaryPattern.FindSubmatch(text)
	if m == nil {
		return ""
	}
	return collapseSpaces(string(m[1]))
}

// Load runs the meta-data action of an agent, which takes about 0.1 seconds. The error wraps ErrNotInstalled
// if the agent is missing.
func Load(ctx context.Context, name string) (Metadata, error) {
	if !IsInstalled(name) {
		return Metadata{}, fmt.Errorf("OCF agent %s %w", name, ErrNotInstalled)
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, Path(name), "meta-data")
	cmd.Dir = "/"
	cmd.WaitDelay = time.Second // A loaded machine needs time to read the remaining output.
	cmd.Env = []string{"PATH=" + proc.SearchPath, "HOME=/", "OCF_ROOT=" + root}
	output := &metadataBuffer{onOverflow: cancel}
	cmd.Stdout = output
	err := proc.WithNormalPriority(cmd.Start)
	if err == nil {
		err = cmd.Wait()
	}
	// ErrWaitDelay only means that a child of the agent kept the output open. Parse reports oversized output.
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) && len(output.text) <= maxMetadataSize {
		return Metadata{}, fmt.Errorf("reading the metadata of OCF agent %s: %w", name, err)
	}
	m, err := Parse(output.text)
	if err != nil {
		return Metadata{}, fmt.Errorf("OCF agent %s: %w", name, err)
	}
	return m, nil
}

// metadataBuffer keeps up to one byte more than maxMetadataSize, and calls onOverflow when it is full.
type metadataBuffer struct {
	text       []byte
	onOverflow func()
}

func (b *metadataBuffer) Write(p []byte) (int, error) {
	b.text = append(b.text, p[:min(len(p), maxMetadataSize+1-len(b.text))]...)
	if len(b.text) > maxMetadataSize {
		b.onOverflow()
	}
	return len(p), nil
}

// Environment returns the variables that describe a resource to its agent. It does not include secrets.
func Environment(a resources.Agent, instance string) map[string]string {
	provider, kind := splitName(a.Name)
	env := map[string]string{"OCF_ROOT": root, "OCF_RA_VERSION_MAJOR": "1", "OCF_RA_VERSION_MINOR": "0",
		"OCF_RESOURCE_INSTANCE": instance, "OCF_RESOURCE_PROVIDER": provider, "OCF_RESOURCE_TYPE": kind,
		"OCF_CHECK_LEVEL": strconv.Itoa(a.Level)}
	for name, value := range a.Params {
		env[ParamVariable(name)] = value
	}
	return env
}

// ParamVariable returns the name of the environment variable for an agent parameter.
func ParamVariable(param string) string { return "OCF_RESKEY_" + param }

// Check verifies that an agent is installed and supported, and checks its parameters against its metadata.
func Check(ctx context.Context, a resources.Agent) []resources.AgentProblem {
	m, err := Load(ctx, a.Name)
	if err != nil {
		hint := fmt.Sprintf("run `%s meta-data` on that node and fix the reported error", Path(a.Name))
		if errors.Is(err, ErrNotInstalled) {
			hint = cmp.Or(text.DidYouMean(a.Name, Names()), "install the package resource-agents")
		}
		return []resources.AgentProblem{{Key: "agent", Reason: err.Error(), Hint: hint}}
	}
	if why, instead := UnsupportedReason(a); why != "" {
		return []resources.AgentProblem{{Key: "agent", Reason: a.Name + " " + why, Hint: instead}}
	}
	return slices.Concat(m.checkGiven(a.Name, "params", a.Params), m.checkGiven(a.Name, "secrets", a.Secrets),
		m.checkRequired(a))
}

// checkGiven checks the parameters under one configuration key, which is "params" or "secrets".
func (m Metadata) checkGiven(agent, key string, values map[string]string) (problems []resources.AgentProblem) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		problem := resources.AgentProblem{Key: key, Param: name}
		param, known := m.Parameter(name)
		switch {
		case !known:
			problem.Reason = fmt.Sprintf("OCF agent %s has no such parameter", agent)
			problem.Hint = cmp.Or(m.SuggestParameter(name), "valid parameters: "+strings.Join(m.ParameterNames(), ", "))
		case key == "params": // The values of secrets are file names, so their type cannot be checked.
			problem.Reason = param.Check(values[name])
			problem.Hint = "for a description, run `hactl resource agents " + agent + "`"
		}
		if problem.Reason != "" {
			problems = append(problems, problem)
		}
	}
	return problems
}

// checkRequired reports required parameters that have neither a value nor a default.
func (m Metadata) checkRequired(a resources.Agent) (problems []resources.AgentProblem) {
	for _, p := range m.Parameters {
		_, inParams := a.Params[p.Name]
		_, inSecrets := a.Secrets[p.Name]
		hasValue := inParams || inSecrets || p.Default != ""
		if p.Required && !hasValue {
			problems = append(problems, resources.AgentProblem{
				Key: "params",
				Reason: fmt.Sprintf("OCF agent %s requires the parameter %s (%s)",
					a.Name, p.Name, strings.ToLower(p.Summary)),
				Hint: fmt.Sprintf(`add params = { %s = "..." }`, p.Name),
			})
		}
	}
	return problems
}
