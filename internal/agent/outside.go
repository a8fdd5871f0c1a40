// This file tries from this node whether a group of another one accepts connections at its floating address, as
// clients do. Probes ask a service on its own machine: they do not see a firewall that keeps clients out.

package agent

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/health"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
)

const (
	everyOfOutside    = 10 * time.Second
	tries             = 3               // in a row that fail before it is told: the service may restart
	patienceOfOutside = 2 * time.Second // for one connection
)

// Outside tries the groups of other nodes.
type Outside struct {
	Node  string // this one
	State func() cluster.State
	News  func() // KeptOut has changed; must not wait
	// Own is the report of this node, and whether it holds a lease.
	Own func() (r cluster.Report, leased bool)

	entrances atomic.Pointer[[]entrance]
	keptOut   atomic.Pointer[map[string]string]
}

// entrance is where clients connect.
type entrance struct{ group, at string }

// Configure follows the configuration: what probes ask on the node itself, clients ask at the floating addresses.
func (o *Outside) Configure(c config.Cluster) {
	var all []entrance
	for _, g := range c.Groups {
		for _, r := range g.Needed() {
			if floating := r.Spec.Address.Addr(); floating.IsValid() {
				all = append(all, entrancesOf(g, floating)...)
			}
		}
	}
	o.entrances.Store(&all)
}

func entrancesOf(g config.Group, floating netip.Addr) (out []entrance) {
	for _, r := range g.Needed() {
		for _, p := range r.Probes {
			at := entrance{g.Name, netip.AddrPortFrom(floating, uint16(p.AskedPort())).String()}
			if web(p) && own(p, floating) && !slices.Contains(out, at) {
				out = append(out, at)
			}
		}
	}
	return out
}

// web reports whether a probe asks a web server or Tomcat. Other servers may punish connections that never log in:
// MariaDB locks a host out after a hundred (max_connect_errors), and so the application of a standby.
func web(p health.Spec) bool { return p.URL != "" || p.Kind == health.KindAJP }

// own reports whether a probe asks the node itself.
func own(p health.Spec, floating netip.Addr) bool {
	at, err := netip.ParseAddr(p.AskedHost())
	return p.AsksThisMachine() || err == nil && at == floating
}

// Loop tries until ctx ends.
func (o *Outside) Loop(ctx context.Context) {
	failed := map[entrance]int{}
	for clock.Sleep(ctx, everyOfOutside) {
		o.look(failed, func(at string) error {
			d := net.Dialer{Timeout: patienceOfOutside}
			conn, err := d.DialContext(ctx, "tcp", at)
			if err == nil {
				err = conn.Close()
			}
			return err
		})
	}
}

// look tries each entrance once. failed counts the failures in a row, but only of entrances that this node has reached
// before: any other may be closed to it on purpose.
func (o *Outside) look(failed map[entrance]int, dial func(at string) error) {
	entrances := o.entrances.Load()
	if entrances == nil {
		return
	}
	now, st := map[string]string{}, o.State()
	troubles := st.Unended()
	for _, e := range *entrances {
		g, trouble := st.Groups[e.group], troubles[e.group]
		n, reached := failed[e]
		switch {
		case g.Phase != cluster.PhaseOwned || g.Owner == o.Node || len(g.Resources) > 0: // an administrator stopped some
			n = 0
		case g.Drain != nil: // its former owner still has the address, and would reach itself
			n = 0
		case trouble.Sign() == cluster.SignBad: // known to be down: these tries would still count when it is back
			n = 0
		case dial(e.at) == nil:
			n, reached = 0, true
		case o.cutOff(e.group, g.Owner): // these tries would still count when the network is back
			n = 0
		default:
			n++
		}
		if reached {
			failed[e] = n
		}
		if reached && n >= tries {
			now[e.group] = e.at
		}
	}
	if !maps.Equal(o.KeptOut(), now) {
		o.keptOut.Store(&now)
		o.News()
	}
}

// cutOff reports that this node may not reach the network of a group's clients, or does not reach its owner at all.
func (o *Outside) cutOff(group, owner string) bool {
	r, leased := o.Own()
	return !leased || r.Groups[group].Broken() || slices.Contains(r.Unreached, owner)
}

// KeptOut has, by group, an address that this node reached before, and does not any more.
func (o *Outside) KeptOut() map[string]string {
	if k := o.keptOut.Load(); k != nil {
		return *k
	}
	return nil
}
