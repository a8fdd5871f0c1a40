package agent

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"hacluster/internal/balancer"
	"hacluster/internal/cluster"
	"hacluster/internal/tomcatlint"
	"hacluster/internal/transport"
)

// Questions about the Tomcats of a node.
var (
	askTomcats = transport.Kind[struct{}, tomcatlint.Facts]{Name: "tomcats"}
	askSession = transport.Kind[tomcatlint.Session, tomcatlint.Session]{Name: "session"}
)

const (
	tomcatsWait = 3 * time.Second
	sessionWait = 5 * time.Second
	trapsWait   = 15 * time.Second // for all of it
)

// answerTraps has a node answer the questions of others. A Tomcat may trust whoever asks it from its own machine, so no
// witness chooses what that is.
func answerTraps(s *transport.Server, witness func(node string) bool) {
	transport.Handle(s, askTomcats, func(ctx context.Context, _ string, _ struct{}) (tomcatlint.Facts, error) {
		return ownTomcats(ctx)
	})
	transport.Handle(s, askSession, func(ctx context.Context, from string, s tomcatlint.Session) (tomcatlint.Session, error) {
		if witness(from) {
			return s, errors.New("ask a member: this node tries no session for a witness")
		}
		ctx, cancel := context.WithTimeout(ctx, sessionWait)
		defer cancel()
		return s.Try(ctx)
	})
}

// ownTomcats takes no longer than another node waits for it.
func ownTomcats(ctx context.Context) (tomcatlint.Facts, error) {
	ctx, cancel := context.WithTimeout(ctx, tomcatsWait)
	defer cancel()
	return tomcatlint.Look(ctx)
}

// theClock is what is read of the traps.Facts of a witness.
type theClock struct {
	Now time.Time `json:"now"`
}

// inspector looks for traps on all nodes.
type inspector struct {
	node      string // this one
	state     func() cluster.State
	links     *transport.Links
	balancers *balancer.Keeper
	witness   func(node string) bool
}

// look leaves a node out that does not answer.
func (i inspector) look(ctx context.Context) []tomcatlint.Finding {
	ctx, cancel := context.WithTimeout(ctx, trapsWait)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	nodes := map[string]tomcatlint.Facts{}
	for name := range i.state().Nodes { // order-free: fills a map
		asked.Go(func() {
			begun, f, err := time.Now(), tomcatlint.Facts{}, error(nil)
			switch {
			case name == i.node:
				f, err = ownTomcats(ctx)
			case i.witness(name): // a stolen one would invent a million Tomcats
				var said theClock
				said, err = transport.Ask(ctx, i.links, name, transport.Kind[struct{}, theClock]{Name: askTomcats.Name}, struct{}{},
					tomcatsWait)
				f.Now = said.Now
			default:
				f, err = transport.Ask(ctx, i.links, name, askTomcats, struct{}{}, tomcatsWait)
			}
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			f.Asked, f.Answered = begun, time.Now()
			nodes[name] = f
		})
	}
	asked.Wait()
	return slices.Concat(tomcatlint.Clocks(nodes), tomcatlint.Find(nodes, i.fronts(ctx)), tomcatlint.Sessions(ctx, nodes, i.try))
}

func (i inspector) try(ctx context.Context, node string, s tomcatlint.Session) (tomcatlint.Session, error) {
	if node == i.node {
		return s.Try(ctx)
	}
	return transport.Ask(ctx, i.links, node, askSession, s, sessionWait)
}

// fronts are the Tomcats as the web servers in front know them.
func (i inspector) fronts(ctx context.Context) (all []tomcatlint.Member) {
	for page, members := range i.balancers.Pages() { // order-free: sorted below
		for _, m := range members {
			addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", m.Host)
			for i, a := range addresses {
				addresses[i] = a.Unmap()
			}
			all = append(all, tomcatlint.Member{Page: page, Member: m, Addresses: addresses})
		}
	}
	slices.SortStableFunc(all, func(a, b tomcatlint.Member) int { return cmp.Compare(a.Page, b.Page) })
	return all
}
