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

// maxLinks bounds the addresses that are sent and accepted; a node has few.
const maxLinks = 64

// sendTries bounds how often a peer is sent the same link state. A peer that does not receive it notices the dead
// connections later.
const sendTries = 5

// linksOut lists a node's addresses on interfaces without a carrier; its other addresses have one.
type linksOut struct {
	Boot string       `json:"boot"` // the process that reports it
	Seq  uint64       `json:"seq"`  // orders the reports of one process
	Out  []netip.Addr `json:"out,omitempty"`
}

// LinkState closes the connections of this node on a network whose cable is out, at once, because the kernel reports
// the carrier. The peers learn of it over another network. Otherwise each end would wait for DeadAfter before it tried
// another address. This is only about latency: no lease, vote or decision depends on it, and a wrong report costs only
// the connections to its sender.
type LinkState struct {
	LinkConfig

	logged text.LogLimiter
	wake   chan struct{}
	mu     sync.Mutex
	said   linksOut            // newest; Seq 0: no link was ever out
	began  time.Time           // when the first of the current outages began
	heard  map[string]linksOut // node -> newest
}

// LinkConfig of a LinkState.
type LinkConfig struct {
	Net     *Network
	Process string                       // this one, as its leases name it
	Out     func() ([]netip.Addr, error) // addresses of this node that are out
	Clock   clock.Clock
	Record  func(cluster.Step) // writes to the cluster's history
}

// askLinks reports which networks the sender has lost or regained.
var askLinks = transport.Kind[linksOut, struct{}]{Name: "links"}

// NewLinkState also answers the link reports of other nodes.
func NewLinkState(c LinkConfig) *LinkState {
	l := &LinkState{LinkConfig: c, wake: make(chan struct{}, 1), heard: map[string]linksOut{}}
	transport.Handle(&c.Net.Server, askLinks, func(_ context.Context, from string, said linksOut) (_ struct{}, _ error) {
		l.hear(from, said)
		return
	})
	return l
}

// Follow checks the interfaces after an event of one. It is quick, because the events wait for it.
func (l *LinkState) Follow() {
	out, err := l.Out()
	if err != nil {
		l.Net.cfg.Log.Warn("asking which links are down", "err", err)
		return
	}
	l.Net.paths.Out(out)
	out = slices.DeleteFunc(out, func(a netip.Addr) bool { return !slices.Contains(l.Net.cfg.Directory.IPs, a) })
	out = out[:min(len(out), maxLinks)]
	l.mu.Lock()
	news := !slices.Equal(out, l.said.Out)
	was, began, now := l.said.Out, l.began, l.Clock()
	if news {
		l.said = linksOut{Boot: l.Process, Seq: l.said.Seq + 1, Out: out}
	}
	if news && len(was) == 0 {
		l.began = now
	}
	l.mu.Unlock()
	if !news {
		return
	}
	if len(was) > 0 && len(out) == 0 {
		l.back(joinAddresses(was), now.Sub(began))
	}
	l.Net.cfg.Log.Info("links of this node", "out", out)
	clock.Wake(l.wake)
}

// Loop sends each change to every other node.
func (l *LinkState) Loop(ctx context.Context) {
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
func (l *LinkState) sendAll(ctx context.Context) (again bool) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	l.mu.Lock()
	said := l.said
	l.mu.Unlock()
	if len(said.Out) == len(l.Net.cfg.Directory.IPs) {
		return false // no network is left to send it over
	}
	var telling sync.WaitGroup
	for _, node := range l.Net.cfg.Directory.Others() {
		telling.Go(func() { l.tell(ctx, node, said) })
	}
	told := make(chan struct{})
	go func() {
		telling.Wait()
		close(told)
	}()
	select {
	case <-told:
		return false
	case <-l.wake:
		end()
		<-told
		return true
	}
}

// tell sends the link state to one node until it answers. A refusal is an answer, of a version that does not know the
// message.
func (l *LinkState) tell(ctx context.Context, to string, said linksOut) {
	limit := l.Net.cfg.Timing().Suspect
	for range sendTries {
		_, err := transport.Ask(ctx, l.Net.Links, to, askLinks, said, limit)
		if err == nil || errors.As(err, new(transport.Refusal)) {
			return
		}
		if !clock.Sleep(ctx, limit/4) {
			return
		}
	}
}

// hear accepts a peer's report about its own links.
func (l *LinkState) hear(from string, said linksOut) {
	l.mu.Lock()
	old := l.heard[from]
	news := old.Boot != said.Boot || old.Seq < said.Seq
	if news {
		l.heard[from] = said
	}
	l.mu.Unlock()
	if !news {
		return
	}
	out := said.Out[:min(len(said.Out), maxLinks)]
	l.Net.paths.PeerOut(from, out)
	if unlogged, yes := l.logged.Allow(fmt.Sprint(from, len(out) > 0), time.Now()); yes {
		l.Net.cfg.Log.Info("links of another node", "node", from, "out", fmt.Sprintf("%.45s", out), "unlogged", unlogged)
	}
}

// back records a repaired link, now that other nodes can be reached.
func (l *LinkState) back(what string, out time.Duration) {
	if out >= reconcile.Brief {
		l.Record(cluster.Step{Resource: what, Kind: cluster.StepLink,
			Why: fmt.Sprintf("interface without a carrier: %s", what), For: out, At: time.Now()})
	}
}

func joinAddresses(all []netip.Addr) string {
	text := make([]string, len(all))
	for i, a := range all {
		text[i] = a.String()
	}
	return strings.Join(text, ", ")
}
