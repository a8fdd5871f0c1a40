package members

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/clock"
	"hacluster/internal/netutil"
	"hacluster/internal/transport"
)

const (
	spareEvery = 5 * time.Second // between two checks of the other nodes' addresses
	spareTries = 3               // that must all fail
	spareNamed = 4               // addresses that a warning names
)

// Spares notices when another node answers at some of its addresses only, or when this one has lost an address. The
// cluster goes on over the others, so nobody would see that a network is out before the last one fails, too.
//
// An address counts only once it has answered: a cable between two nodes leads nowhere from a third one.
type Spares struct {
	Own       []netip.Addr                                // of this node, by had.toml
	Others    func() []string                             // nodes
	Addresses func(node string) []string                  // HOST:PORT
	Used      func(node string) string                    // the one in use, or where it calls from; empty: no answer
	Ask       func(ctx context.Context, way string) error // NODE@HOST:PORT
	Keep      func(ways map[string]bool)                  // ends the connections to all others
	News      func()                                      // Warnings have changed; must not wait

	failed map[string]int // failures in a row of the addresses that have answered; of the loop only
	mu     sync.Mutex
	silent []string     // sorted
	absent []netip.Addr // those of Own that are on no interface
}

// newSpares watches the addresses of the nodes that n is connected to.
func newSpares(n *Network) *Spares {
	known := n.cfg.Directory
	return &Spares{Own: known.IPs, Others: known.Others, Addresses: known.Recorded, News: n.cfg.News,
		Keep: n.Sides.Keep,
		Used: func(node string) string {
			if c := n.Links.Conn(node); c != nil {
				return c.RemoteAddr().String()
			}
			return ""
		},
		Ask: func(ctx context.Context, way string) error {
			_, err := transport.Ask(ctx, n.Sides, way, askHello, struct{}{}, callTime)
			return err
		}}
}

// Loop checks until ctx ends.
func (s *Spares) Loop(ctx context.Context) {
	for clock.Sleep(ctx, spareEvery) {
		s.check(ctx)
	}
}

// check asks every other node at each address that is not in use.
func (s *Spares) check(ctx context.Context) {
	was, silent := s.failed, []string(nil)
	s.failed = map[string]int{}
	ways := map[string]bool{}
	for _, node := range s.Others() {
		used, addresses := s.Used(node), s.Addresses(node)
		if len(addresses) < 2 {
			continue
		}
		some, dead := false, []string(nil)
		for _, a := range addresses {
			way := node + "@" + a
			ways[way] = true
			failures, answered := was[way]
			switch {
			case used == "": // the node is away, which says nothing about a network
				failures = 0
			case a == used || s.Ask(ctx, way) == nil:
				failures, answered, some = 0, true, true
			default:
				failures++
			}
			if !answered {
				continue
			}
			if s.failed[way] = failures; failures >= spareTries {
				dead = append(dead, way)
			}
		}
		if some { // else no network is out: its port is closed, and it calls the others; see controller.Ports
			silent = append(silent, dead...)
		}
	}
	s.Keep(ways)
	slices.Sort(silent)
	absent := netutil.MissingAddresses(s.Own)
	s.mu.Lock()
	news := !slices.Equal(s.silent, silent) || !slices.Equal(s.absent, absent)
	s.silent, s.absent = silent, absent
	s.mu.Unlock()
	if news && ctx.Err() == nil {
		s.News()
	}
}

// Warnings names the addresses that this node has lost, and those at which others no longer answer.
func (s *Spares) Warnings() (out []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.absent) > 0 {
		out = append(out, controller.AbsentWarning+joinAddresses(s.absent)+", at which the others call this node: if the "+
			"machine got another address, write that to `addresses` in had.toml and restart had; else give it back")
	}
	var where []string
	for i, way := range s.silent {
		if i == spareNamed {
			where = append(where, fmt.Sprintf("%d more", len(s.silent)-i))
			break
		}
		node, addr, _ := strings.Cut(way, "@")
		where = append(where, node+" at "+addr)
	}
	if len(where) == 0 {
		return out
	}
	return append(out, "one network is out: no answer from "+strings.Join(where, ", ")+"; look at its cables, "+
		"its switch and these addresses: when the other network fails, too, nodes lose each other")
}
