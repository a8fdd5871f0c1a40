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
