package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/agent/diagnostics"
	"hacluster/internal/manage/api"
	"hacluster/vip/filter"
)

// diagnose collects this node's diagnostics for a support request. It changes nothing and runs no program.
func (n *Node) diagnose(ctx context.Context) (d api.Diagnosis) {
	var err error
	if d.Network, err = n.stack.VIPs.Describe(); err != nil {
		d.Network += err.Error() + "\n"
	}
	d.FilterRules = n.describeFilter()
	if n.opts.DescribeService != nil {
		d.Service = n.opts.DescribeService(ctx)
	}
	if n.opts.RecentLog != nil {
		d.Log = n.opts.RecentLog()
	}
	d.Evidence = diagnostics.LatestReports(n.cfg.DataDir, maxDiagnosticsBytes)
	return d
}

// maxDiagnosticsBytes limits the size of the captures of hung services that diagnose includes.
const maxDiagnosticsBytes = 4 << 20

// describeFilter lists the VIPs in the nftables filter and the connection drains. The rules are the same on
// every node, so it only states whether they are complete.
func (n *Node) describeFilter() string {
	entries, err := n.stack.Filter.Entries()
	if errors.Is(err, filter.ErrNotSetUp) {
		return err.Error() + "\n"
	}
	var b strings.Builder
	if err != nil {
		fmt.Fprintln(&b, err)
	} else {
		fmt.Fprintln(&b, filter.IntactMessage)
	}
	for _, e := range entries {
		if e.Alive {
			fmt.Fprintf(&b, "%s  allowed for another %v\n", e.Address, e.Remaining.Round(time.Millisecond))
		} else {
			fmt.Fprintf(&b, "%s  blocked\n", e.Address)
		}
	}
	drains, err := n.stack.Forwarder.Drains()
	if err != nil {
		fmt.Fprintln(&b, err)
	}
	for _, d := range drains {
		fmt.Fprintf(&b, "draining connections: %+v\n", d)
	}
	return b.String()
}
