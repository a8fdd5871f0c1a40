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

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/internal/text"
	"hacluster/internal/transport"
)

// maxReportedLinks bounds the addresses that are sent and accepted; a node has few.
const maxReportedLinks = 64

// maxSendAttempts bounds how often a peer is sent the same link state. A peer that does not receive it notices the dead
// connections later.
const maxSendAttempts = 5

// linkReport lists a node's addresses on interfaces without a carrier; its other addresses have one.
type linkReport struct {
	Process string       `json:"boot"` // the process that reports it
	Seq     uint64       `json:"seq"`  // orders the reports of one process
	Down    []netip.Addr `json:"out,omitempty"`
}

// LinkMonitor closes the connections of this node on a network whose cable is out, at once, because the kernel reports
// the carrier. The peers learn of it over another network. Otherwise each end would wait for DeadAfter before it tried
// another address. This is only about latency: no lease, vote or decision depends on it, and a wrong report costs only
// the connections to its sender.
type LinkMonitor struct {
	LinkConfig

	logLimit  text.LogLimiter
	wake      chan struct{}
	mu        sync.Mutex
	local     linkReport            // newest; Seq 0: no link was ever out
	downSince time.Time             // when the first of the current outages began
	peers     map[string]linkReport // node -> newest
}

// LinkConfig of a LinkMonitor.
type LinkConfig struct {
	Net           *Network
	Process       string                       // this one, as its leases name it
	DownAddresses func() ([]netip.Addr, error) // addresses of this node that are out
	Clock         clock.Clock
	Record        func(cluster.Step) // writes to the cluster's history
}

// linksRPC reports which networks the sender has lost or regained.
var linksRPC = transport.Kind[linkReport, struct{}]{Name: "links"}

// NewLinkMonitor also answers the link reports of other nodes.
func NewLinkMonitor(c LinkConfig) *LinkMonitor {
	l := &LinkMonitor{LinkConfig: c, wake: make(chan struct{}, 1), peers: map[string]linkReport{}}
	transport.Handle(&c.Net.Server, linksRPC, func(_ context.Context, from string, report linkReport) (_ struct{}, _ error) {
		l.handleReport(from, report)
		return
	})
	return l
}

// Check checks the interfaces after an event of one. It is quick, because the events wait for it.
func (l *LinkMonitor) Check() {
	out, err := l.DownAddresses()
	if err != nil {
		l.Net.cfg.Log.Warn("asking which links are down", "err", err)
		return
	}
	l.Net.paths.Out(out)
	out = slices.DeleteFunc(out, func(a netip.Addr) bool { return !slices.Contains(l.Net.cfg.Directory.IPs, a) })
	out = out[:min(len(out), maxReportedLinks)]
	l.mu.Lock()
	news := !slices.Equal(out, l.local.Down)
	was, began, now := l.local.Down, l.downSince, l.Clock()
	if news {
		l.local = linkReport{Process: l.Process, Seq: l.local.Seq + 1, Down: out}
	}
	if news && len(was) == 0 {
		l.downSince = now
	}
	l.mu.Unlock()
	if !news {
		return
	}
	if len(was) > 0 && len(out) == 0 {
		l.recordRecovery(joinAddresses(was), now.Sub(began))
	}
	l.Net.cfg.Log.Info("links of this node", "out", out)
	clock.Wake(l.wake)
}

// Run sends each change to every other node.
func (l *LinkMonitor) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		}
		for l.sendAll(ctx) {
		}
	}
}

// sendAll sends the newest link state to every other node, until all have acknowledged it. It returns true if the
// state has changed meanwhile, and must be sent again.
func (l *LinkMonitor) sendAll(ctx context.Context) (again bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	l.mu.Lock()
	report := l.local
	l.mu.Unlock()
	if len(report.Down) == len(l.Net.cfg.Directory.IPs) {
		return false // no network is left to send it over
	}
	var wg sync.WaitGroup
	for _, node := range l.Net.cfg.Directory.OtherNodes() {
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

// send sends the link state to one node until it answers. A refusal is an answer, of a version that does not know the
// message.
func (l *LinkMonitor) send(ctx context.Context, to string, report linkReport) {
	limit := l.Net.cfg.Timing().Suspect
	for range maxSendAttempts {
		_, err := transport.Ask(ctx, l.Net.Links, to, linksRPC, report, limit)
		if err == nil || errors.As(err, new(transport.Refusal)) {
			return
		}
		if !clock.Sleep(ctx, limit/4) {
			return
		}
	}
}

// handleReport accepts a peer's report about its own links.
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
	l.Net.paths.PeerOut(from, down)
	if unlogged, ok := l.logLimit.Allow(fmt.Sprint(from, len(down) > 0), time.Now()); ok {
		l.Net.cfg.Log.Info("links of another node", "node", from, "out", fmt.Sprintf("%.45s", down), "unlogged", unlogged)
	}
}

// recordRecovery records a repaired link, now that other nodes can be reached.
func (l *LinkMonitor) recordRecovery(addresses string, downtime time.Duration) {
	if downtime >= reconcile.MinRecordedOutage {
		l.Record(cluster.Step{Resource: addresses, Kind: cluster.StepLink,
			Why: fmt.Sprintf("interface without a carrier: %s", addresses), For: downtime, At: time.Now()})
	}
}

func joinAddresses(all []netip.Addr) string {
	text := make([]string, len(all))
	for i, a := range all {
		text[i] = a.String()
	}
	return strings.Join(text, ", ")
}
