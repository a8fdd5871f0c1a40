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
	tomcatFactsRPC = transport.Method[struct{}, tomcatlint.Facts]{Name: "tomcats"}
	sessionRPC     = transport.Method[tomcatlint.Session, tomcatlint.Session]{Name: "session"}
)

const (
	tomcatFactsTimeout = 3 * time.Second
	sessionTimeout     = 5 * time.Second
	lintTimeout        = 15 * time.Second // for all of it
)

// registerLintHandlers has a node answer the questions of others. A Tomcat may trust whoever asks it from its own machine, so no
// witness chooses what that is.
func registerLintHandlers(s *transport.Server, isWitness func(node string) bool) {
	transport.Handle(s, tomcatFactsRPC, func(ctx context.Context, _ string, _ struct{}) (tomcatlint.Facts, error) {
		return localTomcatFacts(ctx)
	})
	transport.Handle(s, sessionRPC, func(ctx context.Context, from string, s tomcatlint.Session) (tomcatlint.Session, error) {
		if isWitness(from) {
			return s, errors.New("ask a member: this node tries no session for a witness")
		}
		ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
		defer cancel()
		return s.Try(ctx)
	})
}

// localTomcatFacts takes no longer than another node waits for it.
func localTomcatFacts(ctx context.Context) (tomcatlint.Facts, error) {
	ctx, cancel := context.WithTimeout(ctx, tomcatFactsTimeout)
	defer cancel()
	return tomcatlint.Look(ctx)
}

// witnessFacts is what is read of the traps.Facts of a witness.
type witnessFacts struct {
	Now time.Time `json:"now"`
}

// tomcatLinter looks for traps on all nodes.
type tomcatLinter struct {
	node      string // this one
	state     func() cluster.State
	links     *transport.Client
	balancers *balancer.Keeper
	witness   func(node string) bool
}

// lint leaves a node out that does not answer.
func (i tomcatLinter) lint(ctx context.Context) []tomcatlint.Finding {
	ctx, cancel := context.WithTimeout(ctx, lintTimeout)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	nodes := map[string]tomcatlint.Facts{}
	for name := range i.state().Nodes { // order-free: fills a map
		asked.Go(func() {
			begun, f, err := time.Now(), tomcatlint.Facts{}, error(nil)
			switch {
			case name == i.node:
				f, err = localTomcatFacts(ctx)
			case i.witness(name): // a stolen one would invent a million Tomcats
				var said witnessFacts
				said, err = transport.Call(ctx, i.links, name, transport.Method[struct{}, witnessFacts]{Name: tomcatFactsRPC.Name}, struct{}{},
					tomcatFactsTimeout)
				f.Now = said.Now
			default:
				f, err = transport.Call(ctx, i.links, name, tomcatFactsRPC, struct{}{}, tomcatFactsTimeout)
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
	return slices.Concat(tomcatlint.Clocks(nodes), tomcatlint.Find(nodes, i.balancerMembers(ctx)), tomcatlint.Sessions(ctx, nodes, i.trySession))
}

func (i tomcatLinter) trySession(ctx context.Context, node string, s tomcatlint.Session) (tomcatlint.Session, error) {
	if node == i.node {
		return s.Try(ctx)
	}
	return transport.Call(ctx, i.links, node, sessionRPC, s, sessionTimeout)
}

// balancerMembers are the Tomcats as the web servers in front know them.
func (i tomcatLinter) balancerMembers(ctx context.Context) (all []tomcatlint.Member) {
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
