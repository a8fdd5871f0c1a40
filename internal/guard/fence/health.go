package fence

import (
	"context"
	"strings"
)

// Health is the result of checking one device for one node, as `hactl node fence --check` shows it.
type Health struct {
	Device string
	Node   string
	Level  int
	State  State // empty if the status action was not run
	Err    error
	Reason string // Err on one line
}

// CheckDevices checks every device of a node without switching anything. It uses the status action if the
// fence agent has one, and monitor otherwise.
func (f *Fencer) CheckDevices(ctx context.Context, node string) []Health {
	var all []Health
	for _, l := range Plan(f.devices, node) {
		for _, d := range l.Devices {
			h := Health{Device: d.Name, Node: node, Level: l.Number}
			h.State, h.Err = f.queryDevice(ctx, d, node)
			if h.Err != nil {
				h.Reason = strings.ReplaceAll(h.Err.Error(), "\n", "; ")
			}
			all = append(all, h)
		}
	}
	return all
}

// queryDevice tests that a device responds. It returns the node's power state if the agent can report it.
func (f *Fencer) queryDevice(ctx context.Context, d Device, node string) (State, error) {
	if err := f.deviceErrors[d.Name]; err != nil {
		return "", err
	}
	agent := f.agents[d.Agent]
	if !agent.Supports(Status) {
		result := call{agent: agent, device: d, action: Monitor, node: node}.run(ctx)
		return "", result.err
	}
	result := call{agent: agent, device: d, action: Status, node: node}.run(ctx)
	return result.state, result.err
}
