package tomcatlint

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/core/catalog"
)

const (
	defaultSessionCookie = "JSESSIONID"
	// observeTimeout leaves time for the test of session replication, even if an application hangs.
	observeTimeout  = 4 * time.Second
	maxObservedApps = 3
)

// ObserveSessions creates a test session on each Tomcat that is a balancer member, and records the name and the route
// of its cookie in nodes. The route in the cookie replaces the one from the files, because Apache sees only the cookie.
func ObserveSessions(ctx context.Context, nodes map[string]Facts, members []Member, try TryFunc) {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for node, facts := range nodes { // order-free: the nodes are independent
		wg.Go(func() {
			for i, t := range facts.Tomcats {
				if slices.ContainsFunc(members, func(m Member) bool { return t.matchesMember(m, facts) }) {
					facts.Tomcats[i].observeSession(ctx, node, try)
				}
			}
		})
	}
	wg.Wait()
}

func (t *Tomcat) observeSession(ctx context.Context, node string, try TryFunc) {
	for _, app := range t.Apps[:min(len(t.Apps), maxObservedApps)] {
		s, err := try(ctx, node, Session{Base: t.Base, Page: startPage(app.Path)})
		if err != nil {
			continue
		}
		name, id, _ := strings.Cut(s.Cookie, "=")
		_, route, _ := strings.Cut(id, ".")
		t.SessionCookie, t.Route = name, route
		t.Unknown = slices.DeleteFunc(t.Unknown, func(attribute string) bool { return attribute == routeAttribute })
		return
	}
}

func startPage(app string) string { return strings.TrimSuffix(app, "/") + "/" }

// usesRoute reports whether the balancer of m routes by the suffix of this Tomcat's session IDs. Apache can instead
// set a cookie of its own, which makes jvmRoute irrelevant.
func (t Tomcat) usesRoute(m Member) bool {
	return m.SessionCookie == "" || m.SessionCookie == defaultSessionCookie || m.SessionCookie == t.SessionCookie
}

// backend is a running Tomcat behind a balancer.
type backend struct {
	node   string
	tomcat Tomcat
	member Member
}

// CheckStickiness checks that each balancer keeps a session on one Tomcat. Call ObserveSessions first.
func CheckStickiness(nodes map[string]Facts, members []Member) (all []Finding) {
	type balancerID struct{ url, name string }
	var order []balancerID
	byBalancer := map[balancerID][]Member{}
	for _, m := range members {
		id := balancerID{m.StatusURL, m.Balancer}
		if byBalancer[id] == nil {
			order = append(order, id)
		}
		byBalancer[id] = append(byBalancer[id], m)
	}
	for _, id := range order {
		if len(byBalancer[id]) > 1 {
			all = append(all, checkBalancer(byBalancer[id][0], findBackends(nodes, byBalancer[id]))...)
		}
	}
	return all
}

func findBackends(nodes map[string]Facts, members []Member) (all []backend) {
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		for _, t := range nodes[node].Tomcats {
			if i := slices.IndexFunc(members, func(m Member) bool { return t.matchesMember(m, nodes[node]) }); i >= 0 {
				all = append(all, backend{node, t, members[i]})
			}
		}
	}
	return all
}

// checkBalancer checks the balancer that m belongs to. It returns nothing if another check covers the balancer.
func checkBalancer(m Member, backends []backend) []Finding {
	message := func(code catalog.Code, args ...any) catalog.Message {
		return catalog.New(code, append(args, "url", m.StatusURL, "balancer", m.Balancer)...)
	}
	unchecked := func(code catalog.Code, args ...any) []Finding {
		return []Finding{Unchecked("sticky", "", message(code, args...))}
	}
	if len(backends) < 2 {
		return unchecked(catalog.UncheckedBalancerMembers)
	}
	if m.NotSticky {
		if !slices.ContainsFunc(backends, func(b backend) bool { return !b.tomcat.ReplicatesSessions }) {
			return nil // CheckSessions tests whether every Tomcat knows the session.
		}
		return []Finding{{Check: "sticky", IsProblem: true, Text: describe(message(catalog.BalancerNotSticky))}}
	}
	expected := m.SessionCookie
	if expected == "" { // The status page of mod_jk does not show session_cookie.
		expected = defaultSessionCookie
	}
	routes := map[string]bool{}
	for _, b := range backends {
		cookie, route := b.tomcat.SessionCookie, b.tomcat.Route
		switch {
		case cookie == "":
			return unchecked(catalog.UncheckedNoSession, "node", b.node)
		case cookie != expected && m.SessionCookie == "":
			return unchecked(catalog.UncheckedCookie, "cookie", cookie, "unknown", expected)
		case cookie != expected:
			return unchecked(catalog.UncheckedCookie, "cookie", cookie, "balancer_cookie", expected)
		case route == "", route != b.member.Route, routes[route]:
			return nil // CheckTomcats reports the route.
		}
		routes[route] = true
	}
	return []Finding{{Check: "sticky", Text: describe(message(catalog.BalancerSticky, "cookie", expected))}}
}
