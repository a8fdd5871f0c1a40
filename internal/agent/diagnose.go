package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/api"
	"hacluster/vip"
	"hacluster/vip/filter"
)

// diagnose describes this node for those who help from afar. It reads, and runs no program.
func (n *Node) diagnose(ctx context.Context) (d api.Diagnosis) {
	var err error
	if d.Network, err = vip.Describe(n.stack.VIPs); err != nil {
		d.Network += err.Error() + "\n"
	}
	d.Gate = n.describeGate()
	if n.Service != nil {
		d.Service = n.Service(ctx)
	}
	if n.Newest != nil {
		d.Log = n.Newest()
	}
	d.Evidence = diagnostics.Newest(n.Config.DataDir, mostEvidence)
	return d
}

// mostEvidence bounds what a diagnosis has of services that did not answer, in bytes.
const mostEvidence = 4 << 20

// describeGate lists the addresses behind the gate. Its rules are the same on every node, so it is enough to know that
// they are complete.
func (n *Node) describeGate() string {
	entries, err := n.stack.Gate.Entries()
	if errors.Is(err, filter.ErrNoGate) {
		return err.Error() + "\n"
	}
	var b strings.Builder
	if err != nil {
		fmt.Fprintln(&b, err)
	} else {
		fmt.Fprintln(&b, filter.Whole)
	}
	for _, e := range entries {
		if e.Alive {
			fmt.Fprintf(&b, "%s  open for %v\n", e.Address, e.Left.Round(time.Millisecond))
		} else {
			fmt.Fprintf(&b, "%s  closed\n", e.Address)
		}
	}
	drains, err := n.stack.Forwards.Drains()
	if err != nil {
		fmt.Fprintln(&b, err)
	}
	for _, d := range drains {
		fmt.Fprintf(&b, "connections finish: %+v\n", d)
	}
	return b.String()
}
