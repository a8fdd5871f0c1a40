package members

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
)

// maxReportedLinks limits the addresses in a linkReport, both sent and accepted.
const maxReportedLinks = 64

// maxSendAttempts limits how often one report is sent to a peer. A peer that misses it only notices the dead
// connections later.
const maxSendAttempts = 5

// linkReport lists a node's addresses whose interface has no carrier.
type linkReport struct {
	Process string       `json:"process"` // ID of the reporting process
	Seq     uint64       `json:"seq"`     // orders the reports of one process
	Down    []netip.Addr `json:"down,omitempty"`
}

// LinkMonitor closes this node's connections on a network as soon as the kernel reports the loss of carrier,
// and notifies the peers over another network. Otherwise both ends would wait for a timeout before trying
// another address.
//
// This only reduces latency. No lease, vote or decision depends on it, and a false report affects only the
// connections to its sender.
type LinkMonitor struct {
	cfg     LinkConfig
	network *Network

	logLimit  text.LogLimiter
	wake      chan struct{}
	mu        sync.Mutex
	local     linkReport            // this node's latest report; Seq is 0 if no link was ever down
	downSince time.Time             // since when at least one link has been down
	peers     map[string]linkReport // latest report of each other node
	losses    []cluster.Pause       // see RecentLosses; replaced, never modified
}

// LinkConfig configures a LinkMonitor. All fields are required.
type LinkConfig struct {
	Node          string
	Process       string                       // ID of this agent process
	DownAddresses func() ([]netip.Addr, error) // returns the local addresses whose interface has no carrier
	Clock         clock.Clock
	Record        func(cluster.Step) // adds an event to the cluster's event log
}

// linksRPC delivers a linkReport.
var linksRPC = transport.Method[linkReport, struct{}]{Name: "links", AllowsWitness: true}

// NewLinkMonitor creates a LinkMonitor and registers its handler for the reports of other nodes.
func NewLinkMonitor(n *Network, c LinkConfig) *LinkMonitor {
	l := &LinkMonitor{cfg: c, network: n, wake: make(chan struct{}, 1), peers: map[string]linkReport{}}
	transport.Handle(&n.Server, linksRPC, func(_ context.Context, from string, report linkReport) (_ struct{}, _ error) {
		l.handleReport(from, report)
		return
	})
	return l
}

// Check examines the interfaces after a link event. It does not wait for the network, because it delays
// further events.
func (l *LinkMonitor) Check() {
	down, err := l.cfg.DownAddresses()
	if err != nil {
		l.network.cfg.Log.Warn("failed to query the link state of the network interfaces", "err", err)
		return
	}
	l.network.paths.SetLocalDown(down)
	down = slices.DeleteFunc(down, func(a netip.Addr) bool { return !slices.Contains(l.network.cfg.Directory.IPs, a) })
	down = down[:min(len(down), maxReportedLinks)]

	l.mu.Lock()
	wasDown := l.local.Down
	if slices.Equal(down, wasDown) {
		l.mu.Unlock()
		return
	}
	l.local = linkReport{Process: l.cfg.Process, Seq: l.local.Seq + 1, Down: down}
	now := l.cfg.Clock()
	if len(wasDown) == 0 {
		l.downSince = now
	}
	downtime := now.Sub(l.downSince)
	l.mu.Unlock()

	if len(down) == 0 {
		l.recordRecovery(joinAddresses(wasDown), downtime)
	}
	l.network.cfg.Log.Info("local link state changed", "down", down)
	clock.Wake(l.wake)
}

// Run sends each change to all other nodes until ctx is canceled.
func (l *LinkMonitor) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		}
		for again := true; again; {
			again = l.sendAll(ctx)
		}
	}
}

// sendAll sends the latest report to all other nodes. It stops early and returns true if the report changes
// meanwhile.
func (l *LinkMonitor) sendAll(ctx context.Context) (again bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l.mu.Lock()
	report := l.local
	l.mu.Unlock()
	if len(report.Down) == len(l.network.cfg.Directory.IPs) {
		return false // no network is left to send it over
	}
	var wg sync.WaitGroup
	for _, node := range l.network.cfg.Directory.OtherNodes() {
		wg.Go(func() { l.send(ctx, node, report) })
	}
	done := make(chan struct{})
	go func() {
		wg.Wait()
		close(done)
	}()
	select {
	case <-done:
		return false
	case <-l.wake:
		cancel()
		<-done
		return true
	}
}

// send delivers a report to one node, with retries. A refusal is final: it comes from a version that does not
// know the request.
func (l *LinkMonitor) send(ctx context.Context, to string, report linkReport) {
	limit := l.network.cfg.Timing().Suspect
	for range maxSendAttempts {
		_, err := transport.Call(ctx, l.network.Links, to, linksRPC, report, limit)
		if err == nil || errors.As(err, new(transport.RemoteError)) {
			return
		}
		if !clock.Sleep(ctx, limit/4) {
			return
		}
	}
}

// handleReport applies a peer's report about its links, unless a newer one has already arrived.
func (l *LinkMonitor) handleReport(from string, report linkReport) {
	l.mu.Lock()
	old := l.peers[from]
	isNew := old.Process != report.Process || old.Seq < report.Seq
	if isNew {
		l.peers[from] = report
	}
	l.mu.Unlock()
	if !isNew {
		return
	}
	down := report.Down[:min(len(report.Down), maxReportedLinks)]
	l.network.paths.SetPeerDown(from, down)
	if unlogged, ok := l.logLimit.Allow(fmt.Sprint(from, len(down) > 0), time.Now()); ok {
		l.network.cfg.Log.Info("link state of a peer changed", "node", from, "down", fmt.Sprintf("%.45s", down), "suppressed", unlogged)
	}
}

// recordRecovery records a link outage after it has ended, when the leader is reachable again. Brief outages
// are ignored.
func (l *LinkMonitor) recordRecovery(addresses string, downtime time.Duration) {
	if downtime < cluster.MinInterruption {
		return
	}
	now := time.Now()
	l.cfg.Record(cluster.Step{Resource: addresses, Kind: cluster.StepLink, Why: catalog.New(catalog.NoCarrier, "addresses", addresses),
		For: downtime, At: now})

	const maxLosses = 32
	l.mu.Lock()
	defer l.mu.Unlock()
	l.losses = append(slices.Clone(l.losses[max(0, len(l.losses)+1-maxLosses):]), cluster.Pause{Node: l.cfg.Node, End: now.UTC(), Length: downtime})
}

// RecentLosses returns the result for cluster.Report.LinkLosses. The caller must not modify it.
func (l *LinkMonitor) RecentLosses() []cluster.Pause {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.losses) > 0 && time.Since(l.losses[0].End) > cluster.InterruptionWindow {
		l.losses = l.losses[1:]
	}
	return l.losses
}

func joinAddresses(all []netip.Addr) string {
	text := make([]string, len(all))
	for i, a := range all {
		text[i] = a.String()
	}
	return strings.Join(text, ", ")
}
