package fence

import (
	"context"
	"strings"
)

// Health is the state of one device for one node, for `hactl node fence --check` and the status.
type Health struct {
	Device string
	Node   string
	Level  int
	State  State // empty: the agent has no status
	Err    error
	Reason string // Err in words
}

// CheckDevices checks every device of a node without changing anything: by status if the agent has it, otherwise by monitor.
func (f *Fencer) CheckDevices(ctx context.Context, node string) []Health {
	var all []Health
	for _, l := range Plan(f.devices, node) {
		for _, d := range l.Devices {
			h := Health{Device: d.Name, Node: node, Level: l.Number, Err: f.deviceErrors[d.Name]}
			if h.Err == nil {
				agent := f.agents[d.Agent]
				c := call{agent: agent, device: d, action: Monitor, node: node}
				if agent.Metadata.Supports(Status) {
					c.action = Status
				}
				a := c.run(ctx)
				h.Err = a.err
				if c.action == Status {
					h.State = a.state
				}
			}
			if h.Err != nil {
				h.Reason = strings.ReplaceAll(h.Err.Error(), "\n", "; ")
			}
			all = append(all, h)
		}
	}
	return all
}
