package config

import (
	"maps"
	"net/url"
	"slices"

	"hacluster/health"
	"hacluster/internal/app/balancer"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/secret"
)

// passwordSecret names the secret with which had logs in to the status pages.
const passwordSecret = "password"

// parsedBalancer is a [[balancer]] with the table that it was read from, for error messages.
type parsedBalancer struct {
	table    *schema.Table
	balancer balancer.Balancer
}

func parseBalancer(t *schema.Table) *parsedBalancer {
	const example = `["https://web1.example.org/jk-status"]`
	p := &parsedBalancer{table: t}
	b := &p.balancer
	b.Name = parseName(t, "balancer")
	urls := t.List("url", example)
	for _, e := range urls {
		u, err := url.Parse(e.Value)
		switch {
		case err != nil || !hasHTTPScheme(u) || u.Hostname() == "":
			t.ErrorfAt(e.Line, "url", "example: "+example, "%s is not an http or https URL", schema.FormatValue(e.Value))
		case u.User != nil || secret.RedactQuery(e.Value, "") != e.Value:
			t.ErrorfAt(e.Line, "url", `use username = "had" and secrets = { password = "/etc/had/balancer/password" }`,
				"the URL must not contain credentials, because this file is copied to all nodes in clear text")
		case t.Has("ca_file") && u.Scheme != "https":
			t.ErrorfAt(e.Line, "url", "use an https URL, or remove ca_file", "ca_file requires an https URL")
		}
	}
	b.URLs = schema.Values(urls)
	if !t.Has("url") || t.IsEmptyArray("url") {
		t.Errorf("url", "list the status page of each Apache server, such as "+example, "at least one URL is required")
	}
	b.Access.Username = t.Str("username", "")
	b.Access.PasswordFile = t.StringMap("secrets", func(name, path string) (reason, hint string) {
		if name != passwordSecret {
			return schema.FormatValue(name) + " is not a secret that a balancer uses", "use the name " + passwordSecret
		}
		return validateSecretFile(name, path)
	})[passwordSecret]
	if (b.Access.Username == "") != (b.Access.PasswordFile == "") {
		t.Errorf("username", `set both username = "had" and secrets = { password = "/etc/had/balancer/password" }`,
			"a user name and a password must be set together")
	}
	b.Access.CAFile = t.AbsolutePath("ca_file")
	b.Members = t.StringMap("members", func(_, member string) (reason, hint string) {
		if member == "" {
			return "the member name is empty", "use the name or route of the node's balancer member"
		}
		return "", ""
	})
	b.Drain.SessionTimeout = t.Duration("drain_session_timeout", balancer.DefaultSessionTimeout, 0)
	b.Drain.IdleTimeout = t.Duration("drain_idle_timeout", balancer.DefaultIdleTimeout, 0)
	b.Drain.RequestTimeout = t.Duration("drain_request_timeout", balancer.DefaultRequestTimeout, 0)
	b.Drain.MaxInFlight = t.Int("drain_max_requests", 0, 0, maxCount)
	t.RejectUnknownKeys()
	return p
}

func hasHTTPScheme(u *url.URL) bool { return u.Scheme == "http" || u.Scheme == "https" }

// checkBalancers rejects duplicate names and URLs, and members that are mapped to unknown nodes.
func checkBalancers(all []*parsedBalancer, owners roster) {
	names, urls := map[string]bool{}, map[string]string{}
	for _, p := range all {
		checkUniqueName(p.table, "there are two balancers", p.balancer.Name, names)
		for _, u := range p.balancer.URLs {
			if other, ok := urls[u]; ok {
				p.table.Errorf("url", "list each URL only once", "%s is already used by balancer %q", u, other)
			}
			urls[u] = p.balancer.Name
		}
		for _, node := range slices.Sorted(maps.Keys(p.balancer.Members)) {
			owners.checkOwnerNames(p.table, "members", []schema.Elem{{Value: node, Line: p.table.Line("members")}})
		}
	}
}

// GroupsOnPort returns the groups that have a resource with a probe of port.
func (c Cluster) GroupsOnPort(port int) (groups []string) {
	for _, n := range c.ResourcesOnPort(port) {
		groups = append(groups, n.Group)
	}
	return slices.Compact(groups)
}

// ResourcesOnPort returns the resources that have a probe of port, in file order.
func (c Cluster) ResourcesOnPort(port int) (all []ResourceID) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if slices.ContainsFunc(r.Probes, func(p health.Spec) bool { return port != 0 && p.TargetPort() == port }) {
				all = append(all, ResourceID{Group: g.Name, Resource: r.Name})
			}
		}
	}
	return all
}
