package agent

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"hacluster/internal/app/balancer"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/transport"
)

// tomcatFactsRPC queries the settings of a node's Tomcats, and sessionRPC makes a node send a test request to
// one of them. The second is not for a witness, because a Tomcat may trust requests from its own machine.
var (
	tomcatFactsRPC = transport.Method[struct{}, tomcatlint.Facts]{Name: "tomcats", AllowsWitness: true}
	sessionRPC     = transport.Method[tomcatlint.Session, tomcatlint.Session]{Name: "session"}
)

const (
	tomcatFactsTimeout = 3 * time.Second
	sessionTimeout     = 5 * time.Second
	lintTimeout        = 15 * time.Second // for the checks of all nodes together
)

// registerLintHandlers makes s answer the requests of tomcatLinter.
func registerLintHandlers(s *transport.Server, services *serviceList) {
	transport.Handle(s, tomcatFactsRPC, func(ctx context.Context, _ string, _ struct{}) (tomcatlint.Facts, error) {
		return localTomcatFacts(ctx, services)
	})
	transport.Handle(s, sessionRPC, func(ctx context.Context, _ string, s tomcatlint.Session) (tomcatlint.Session, error) {
		ctx, cancel := context.WithTimeout(ctx, sessionTimeout)
		defer cancel()
		return tryLocalSession(ctx, services, s)
	})
}

// localTomcatFacts inspects this node's Tomcats, with the same timeout that a remote caller uses.
func localTomcatFacts(ctx context.Context, services *serviceList) (tomcatlint.Facts, error) {
	ctx, cancel := context.WithTimeout(ctx, tomcatFactsTimeout)
	defer cancel()
	found, err := services.findProcesses(ctx)
	if err != nil {
		return tomcatlint.Facts{}, err
	}
	return tomcatlint.CollectFacts(ctx, found)
}

// tryLocalSession sends a test request to one of this node's Tomcats.
func tryLocalSession(ctx context.Context, services *serviceList, s tomcatlint.Session) (tomcatlint.Session, error) {
	found, err := services.findProcesses(ctx)
	if err != nil {
		return s, err
	}
	return s.SendTestRequest(ctx, found)
}

// witnessFacts is the only part of tomcatlint.Facts that is decoded from a witness. A stolen witness could
// otherwise invent any number of Tomcats.
type witnessFacts struct {
	Now time.Time `json:"now"`
}

// nodeDirectory lists the nodes and their rights. *members.Directory implements it.
type nodeDirectory interface {
	State() cluster.State
	IsWitness(node string) bool
}

// tomcatLinter runs the configuration checks of package tomcatlint across all nodes.
type tomcatLinter struct {
	node      string // name of this node
	directory nodeDirectory
	isDown    func(node string) bool
	links     *transport.Client
	balancers *balancer.Manager
	services  *serviceList
}

// lint returns the findings for all nodes.
func (l tomcatLinter) lint(ctx context.Context) []tomcatlint.Finding {
	ctx, cancel := context.WithTimeout(ctx, lintTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var unchecked []tomcatlint.Finding
	nodes := map[string]tomcatlint.Facts{}
	for name := range l.directory.State().Nodes { // order-free: fills a map
		wg.Go(func() {
			begun := time.Now()
			f, err := l.queryFacts(ctx, name)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				unchecked = append(unchecked, tomcatlint.Unchecked("tomcat", name, catalog.New(catalog.UncheckedNode, "error", err)))
				return
			}
			f.RequestedAt, f.ReceivedAt = begun, time.Now()
			nodes[name] = f
		})
	}
	wg.Wait()
	members, unread := l.balancerMembers(ctx)
	unchecked = append(unchecked, unread...)
	slices.SortFunc(unchecked, func(a, b tomcatlint.Finding) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Text, b.Text))
	})
	tomcatlint.ObserveSessions(ctx, nodes, members, l.trySession)
	return slices.Concat(tomcatlint.CheckClocks(nodes), tomcatlint.CheckTomcats(nodes, members),
		tomcatlint.CheckStickiness(nodes, members), tomcatlint.CheckSessions(ctx, nodes, l.trySession), unchecked)
}

// queryFacts returns the facts about a node's Tomcats and clock.
func (l tomcatLinter) queryFacts(ctx context.Context, node string) (tomcatlint.Facts, error) {
	if node == l.node {
		return localTomcatFacts(ctx, l.services)
	}
	if l.isDown(node) {
		return tomcatlint.Facts{}, errNodeDown
	}
	if l.directory.IsWitness(node) {
		rpc := transport.Method[struct{}, witnessFacts]{Name: tomcatFactsRPC.Name}
		facts, err := transport.Call(ctx, l.links, node, rpc, struct{}{}, tomcatFactsTimeout)
		return tomcatlint.Facts{Now: facts.Now}, err
	}
	return transport.Call(ctx, l.links, node, tomcatFactsRPC, struct{}{}, tomcatFactsTimeout)
}

// trySession makes a node send a test request to its own Tomcat.
func (l tomcatLinter) trySession(ctx context.Context, node string, s tomcatlint.Session) (tomcatlint.Session, error) {
	if node == l.node {
		return tryLocalSession(ctx, l.services, s)
	}
	return transport.Call(ctx, l.links, node, sessionRPC, s, sessionTimeout)
}

// balancerMembers returns the Tomcats as the Apache load balancers know them, and a finding for each status page
// that lists none.
func (l tomcatLinter) balancerMembers(ctx context.Context) (all []tomcatlint.Member, unread []tomcatlint.Finding) {
	for page, members := range l.balancers.MembersByURL() { // order-free: sorted below
		if len(members) == 0 {
			unread = append(unread, tomcatlint.Unchecked("sticky", "", catalog.New(catalog.UncheckedStatusPage, "url", page)))
		}
		for _, m := range members {
			addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", m.Host)
			for i, a := range addresses {
				addresses[i] = a.Unmap()
			}
			all = append(all, tomcatlint.Member{StatusURL: page, Member: m, Addresses: addresses})
		}
	}
	slices.SortStableFunc(all, func(a, b tomcatlint.Member) int { return cmp.Compare(a.StatusURL, b.StatusURL) })
	return all, unread
}
