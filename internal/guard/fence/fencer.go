package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Level is a list of devices that must all succeed, in the order of the configuration. It corresponds to a
// level of Pacemaker's fencing topology.
type Level struct {
	Number  int
	Devices []Device
}

// Plan returns the levels for a node in the order in which they are tried. It returns nil if no device can
// fence the node.
func Plan(devices []Device, node string) []Level {
	var levels []Level
	for _, d := range devices {
		if _, ok := d.Nodes[node]; !ok {
			continue
		}
		i := slices.IndexFunc(levels, func(l Level) bool { return l.Number == d.Level })
		if i < 0 {
			i = len(levels)
			levels = append(levels, Level{Number: d.Level})
		}
		levels[i].Devices = append(levels[i].Devices, d)
	}
	slices.SortFunc(levels, func(a, b Level) int { return a.Number - b.Number })
	return levels
}

// Options are the settings of a Fencer.
type Options struct {
	Self string       // name of the local node, which is never fenced; required
	Log  *slog.Logger // optional
}

// Fencer runs fence operations with the devices of one configuration. It reads the agents' metadata in
// advance, because in an emergency the disk may be full and the machine busy. It is safe for concurrent use.
type Fencer struct {
	self         string
	log          *slog.Logger
	devices      []Device
	agents       map[string]*Agent // by Device.Agent
	deviceErrors map[string]error  // by Device.Name: why a device cannot be used

	mu         sync.Mutex
	inProgress map[string]nodeLock // by node
}

// Load reads the metadata of all fence agents and validates the devices against it. The error joins all
// problems. Even then the Fencer is usable with the valid devices, because a broken first level must not
// disable the second.
func Load(ctx context.Context, devices []Device, o Options) (*Fencer, error) {
	f := &Fencer{self: o.Self, log: o.Log, agents: map[string]*Agent{}, deviceErrors: map[string]error{},
		inProgress: map[string]nodeLock{}}
	if f.log == nil {
		f.log = slog.New(slog.DiscardHandler)
	}
	var errs []error
	loadErrors := map[string]error{}
	for _, d := range devices {
		d = d.withDefaults()
		f.devices = append(f.devices, d)
		if f.agents[d.Agent] == nil && loadErrors[d.Agent] == nil {
			f.agents[d.Agent], loadErrors[d.Agent] = loadAgent(ctx, d.Agent)
		}
		problems := []error{loadErrors[d.Agent]}
		if a := f.agents[d.Agent]; a != nil {
			problems = a.checkDevice(d)
		}
		if err := errors.Join(problems...); err != nil {
			f.deviceErrors[d.Name] = err
		}
		for _, problem := range problems {
			if problem != nil {
				errs = append(errs, fmt.Errorf("fence %s: %w", d.Name, problem))
			}
		}
	}
	return f, errors.Join(append(errs, f.checkLevels()...)...)
}

// Check validates the devices of a proposed configuration on this node. In addition to the checks of Load, it
// runs the validate-all action of the agents that have one. It contacts no device. Each error names its
// device.
func Check(ctx context.Context, devices []Device) []error {
	f, err := Load(ctx, devices, Options{})
	var errs []error
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		errs = joined.Unwrap()
	}
	for _, d := range f.devices {
		agent := f.agents[d.Agent]
		if f.deviceErrors[d.Name] != nil || agent == nil || !agent.Supports(actionValidate) {
			continue
		}
		seen := map[string]bool{}
		for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
			a := call{agent: agent, device: d, action: actionValidate, node: node}.run(ctx)
			if a.err != nil && !seen[a.err.Error()] {
				seen[a.err.Error()] = true
				errs = append(errs, fmt.Errorf("fence %s: node %s: %w", d.Name, node, a.err))
			}
		}
	}
	return errs
}

// checkDevice validates a device against the agent's metadata. An invalid parameter is reported only for the
// first node that has it.
func (a *Agent) checkDevice(d Device) []error {
	var errs []error
	if !a.canFence() {
		errs = append(errs, fmt.Errorf("fence agent %s supports neither off nor reboot", d.Agent))
	}
	if d.Method == Cycle && !a.Supports(Reboot) {
		errs = append(errs, fmt.Errorf("fence agent %s does not support the action reboot. Use method = %q", d.Agent, OnOff))
	}
	seen := map[string]bool{}
	for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
		p := d.paramsWithoutSecrets(node)
		for name := range d.Secrets {
			if _, twice := p[name]; twice {
				errs = append(errs, fmt.Errorf("parameter %s is set in both secrets and params", name))
			}
			p[name] = "0" // This is a placeholder. The secret is read when the agent runs.
		}
		a.addTarget(p, node)
		for _, err := range a.checkParams(p) {
			if !seen[err.Error()] {
				seen[err.Error()] = true
				errs = append(errs, fmt.Errorf("node %s: %w", node, err))
			}
		}
	}
	return errs
}

// checkLevels rejects levels that contain only heuristics agents. These agents test the health of the local
// node and fence nothing, so a real device must follow them.
func (f *Fencer) checkLevels() []error {
	var errs []error
	for _, node := range f.Nodes() {
		for _, l := range Plan(f.devices, node) {
			hasRealDevice := slices.ContainsFunc(l.Devices, func(d Device) bool {
				return !strings.HasPrefix(filepath.Base(d.Agent), "fence_heuristics_")
			})
			if !hasRealDevice {
				errs = append(errs, fmt.Errorf("fence %s: level %d of node %s has no device that stops the node. "+
					"Add such a device to this level",
					l.Devices[0].Name, l.Number, node))
			}
		}
	}
	return errs
}

// Nodes lists the nodes that can be fenced, sorted.
func (f *Fencer) Nodes() []string {
	all := map[string]bool{}
	for _, d := range f.devices {
		for node := range d.Nodes {
			all[node] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}
