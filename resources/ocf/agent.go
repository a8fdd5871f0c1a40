package ocf

import (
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

	"hacluster/internal/proc"
	"hacluster/internal/text"
	"hacluster/resources"
)

const (
	root = "/usr/lib/ocf" // where packages install agents: below it, in resource.d/PROVIDER

	// StateDir is where agents keep what they must remember of a running service.
	StateDir = "/run/resource-agents"

	metadataTimeout = 30 * time.Second
)

// ErrNotInstalled: the agent is not installed here. Test with errors.Is.
var ErrNotInstalled = errors.New("is not installed")

// Path is the program of an agent: PROVIDER:TYPE, or its absolute path.
func Path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	provider, kind := split(name)
	return filepath.Join(root, "resource.d", provider, kind)
}

// split returns provider and type. Those of a path are its last two names.
func split(name string) (provider, kind string) {
	if filepath.IsAbs(name) {
		return filepath.Base(filepath.Dir(name)), filepath.Base(name)
	}
	provider, kind, _ = strings.Cut(name, ":")
	return provider, kind
}

// Names lists the agents of this machine: PROVIDER:TYPE.
func Names() (names []string) {
	files, _ := filepath.Glob(filepath.Join(root, "resource.d", "*", "*")) // the pattern is valid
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

// summary is the description of an agent in its own text. To ask all agents takes ten seconds.
var summary = regexp.MustCompile(`<shortdesc[^>]*>([^<$]*)</shortdesc>\s*<parameters`)

// Summary says in a line what an agent is for; empty: it computes its description.
func Summary(name string) string {
	f, err := os.Open(Path(name))
	if err != nil {
		return ""
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, maxMetadata))
	m := summary.FindSubmatch(text)
	if m == nil {
		return ""
	}
	return fold(string(m[1]))
}

// Load asks an agent of this machine for its metadata, which takes about 0.1 s.
func Load(ctx context.Context, name string) (Metadata, error) {
	if !IsInstalled(name) {
		return Metadata{}, fmt.Errorf("agent %s %w", name, ErrNotInstalled)
	}
	ctx, cancel := context.WithTimeout(ctx, metadataTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, Path(name), "meta-data")
	cmd.Dir, cmd.WaitDelay = "/", time.Second // on a busy machine the end of its answer is read late
	cmd.Env = []string{"PATH=" + proc.SearchPath, "HOME=/", "OCF_ROOT=" + root}
	said := &answer{enough: cancel}
	cmd.Stdout = said
	err := proc.WithNormalPriority(cmd.Start)
	if err == nil {
		err = cmd.Wait()
	}
	// what it leaves running may keep its output open
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) && len(said.text) <= maxMetadata {
		return Metadata{}, fmt.Errorf("asking agent %s for its metadata: %w", name, err)
	}
	m, err := Parse(said.text)
	if err != nil {
		return Metadata{}, fmt.Errorf("agent %s: %w", name, err)
	}
	return m, nil
}

// answer keeps a little more than maxMetadata of what an agent prints. Then it calls enough.
type answer struct {
	text   []byte
	enough func()
}

func (a *answer) Write(p []byte) (int, error) {
	a.text = append(a.text, p[:min(len(p), maxMetadata+1-len(a.text))]...)
	if len(a.text) > maxMetadata {
		a.enough()
	}
	return len(p), nil
}

// Environment is what an agent learns of its resource, without secrets.
func Environment(a resources.Agent, instance string) map[string]string {
	provider, kind := split(a.Name)
	env := map[string]string{"OCF_ROOT": root, "OCF_RA_VERSION_MAJOR": "1", "OCF_RA_VERSION_MINOR": "0",
		"OCF_RESOURCE_INSTANCE": instance, "OCF_RESOURCE_PROVIDER": provider, "OCF_RESOURCE_TYPE": kind,
		"OCF_CHECK_LEVEL": strconv.Itoa(a.Level)}
	for name, value := range a.Params {
		env[ParamVariable(name)] = value
	}
	return env
}

// ParamVariable is how an agent learns a parameter.
func ParamVariable(param string) string { return "OCF_RESKEY_" + param }

// Check returns what is wrong with the agent of a resource and its parameters on this machine.
func Check(ctx context.Context, a resources.Agent) (faults []resources.AgentProblem) {
	found := func(key, param, hint, format string, args ...any) {
		faults = append(faults, resources.AgentProblem{Key: key, Param: param, Reason: fmt.Sprintf(format, args...),
			Hint: hint})
	}
	m, err := Load(ctx, a.Name)
	if err != nil {
		hint := "install the package resource-agents"
		if meant := text.DidYouMean(a.Name, Names()); meant != "" {
			hint = meant
		}
		if !errors.Is(err, ErrNotInstalled) {
			hint = fmt.Sprintf("run %s meta-data there, and fix what it says", Path(a.Name))
		}
		found("agent", "", hint, "%v", err)
		return faults
	}
	if why, instead := UnsupportedReason(a); why != "" {
		found("agent", "", instead, "%s %s", a.Name, why)
		return faults
	}
	given := map[string]string{} // parameters, by the key that has them
	for _, key := range []string{"params", "secrets"} {
		of := map[string]map[string]string{"params": a.Params, "secrets": a.Secrets}[key]
		for _, name := range slices.Sorted(maps.Keys(of)) {
			given[name] = key
			known, ok := m.Parameter(name)
			if !ok {
				hint := m.SuggestParameter(name)
				if hint == "" {
					hint = "it has " + strings.Join(m.ParameterNames(), ", ")
				}
				found(key, name, hint, "agent %s has no such parameter", a.Name)
			} else if why := known.Check(of[name]); why != "" && key == "params" {
				found(key, name, "`hactl agent show "+a.Name+"` describes it", "%s", why)
			}
		}
	}
	for _, p := range m.Parameters {
		if p.Required && p.Default == "" && given[p.Name] == "" {
			found("params", "", fmt.Sprintf(`write params = { %s = "..." }`, p.Name), "agent %s needs %s (%s)", a.Name, p.Name,
				strings.ToLower(p.Summary))
		}
	}
	return faults
}
