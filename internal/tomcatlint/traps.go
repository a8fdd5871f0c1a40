// Package tomcatlint finds in the settings of running Tomcats, and of the web servers in front of them, what works on the
// first day and costs sessions or hours later.
package tomcatlint

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"hacluster/internal/httpd"
)

// Facts are what a node says of itself.
type Facts struct {
	Now       time.Time    `json:"now"` // by its own clock, when it had found out the rest
	Addresses []netip.Addr `json:"addresses"`
	Tomcats   []Tomcat     `json:"tomcats,omitempty"`

	RequestedAt, ReceivedAt time.Time `json:"-"` // by the clock of the node that asked
}

// Tomcat is one that runs, as its settings describe it.
type Tomcat struct {
	Base               string      `json:"base"`            // CATALINA_BASE
	ReadError          string      `json:"fault,omitempty"` // why its settings cannot be read
	Route              string      `json:"route,omitempty"` // jvmRoute
	Connectors         []Connector `json:"ports,omitempty"`
	ReplicatesSessions bool        `json:"cluster,omitempty"` // it copies sessions to others
	Apps               []App       `json:"apps,omitempty"`
}

// Connector is a port of a Tomcat.
type Connector struct {
	Port             int    `json:"port"`
	Address          string `json:"address,omitempty"` // it listens on; empty: on the default one
	AJP              bool   `json:"ajp,omitempty"`
	TLS              bool   `json:"tls,omitempty"`
	HasSecret        bool   `json:"secret,omitempty"`  // AJP: only who knows it is answered
	SecretHash       string `json:"mark,omitempty"`    // AJP: of the secret: shows that two differ, and too short to guess one
	SecretUnresolved bool   `json:"unset,omitempty"`   // AJP: the secret names a property that was not found
	Exposed          bool   `json:"reached,omitempty"` // AJP: other machines reach it
}

// App is a web application.
type App struct {
	Path          string `json:"path"` // in a URL; of the root: /
	Distributable bool   `json:"distributable,omitempty"`
	Packed        bool   `json:"packed,omitempty"` // its WAR is unpacked at each start
}

// Member is a Tomcat as a web server in front knows it.
type Member struct {
	StatusURL string // address of the web server's status page
	httpd.Member
	Addresses []netip.Addr // of its host
}

// Finding is a trap, or says that there is none.
type Finding struct {
	Check     string `json:"check"`   // clock, tomcat or session
	Subject   string `json:"subject"` // node; empty: a web server
	IsProblem bool   `json:"trap"`
	Text      string `json:"text"` // with what to do
}

// CheckTomcats looks at all nodes that have answered, by name.
func CheckTomcats(nodes map[string]Facts, members []Member) (all []Finding) {
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		for _, t := range nodes[node].Tomcats {
			found := t.localProblems()
			if t.ReadError == "" {
				found = append(found, t.routingProblems(node, nodes, members)...)
			}
			for _, text := range found {
				all = append(all, Finding{"tomcat", node, true, text})
			}
			if len(found) == 0 {
				all = append(all, Finding{"tomcat", node, false, t.Base + " has none of the known traps"})
			}
		}
	}
	for _, m := range members {
		if m.NoReplyTimeout {
			all = append(all, Finding{"tomcat", "", true, fmt.Sprintf("%s: httpd waits for ever for an answer of %s when "+
				"that Tomcat hangs: set reply_timeout, as `hactl render mod_jk` does", m.StatusURL, m.Name)})
		}
	}
	return all
}

// localProblems are the traps that a Tomcat has on its own.
func (t Tomcat) localProblems() (found []string) {
	report := func(format string, args ...any) {
		found = append(found, t.Base+": "+fmt.Sprintf(format, args...))
	}
	if t.ReadError != "" {
		report("its settings cannot be read: %s", t.ReadError)
	}
	for _, c := range t.Connectors {
		switch {
		case !c.AJP || !c.Exposed:
		case !c.HasSecret:
			report("whoever reaches port %d can read files of the applications: give the AJP connector a secret, as `hactl render "+
				"server.xml` does", c.Port)
		case c.SecretUnresolved:
			report("the secret of port %d names a property that was not found, and then Tomcat takes that name as the secret: "+
				"set it in catalina.properties", c.Port)
		case c.Address == "" || c.hasWildcardAddress():
			report("its AJP connector listens on every address of the machine: set address to the one that httpd uses")
		}
	}
	var notReplicated, packed []string
	for _, a := range t.Apps {
		if t.ReplicatesSessions && !a.Distributable {
			notReplicated = append(notReplicated, a.Path)
		}
		if a.Packed {
			packed = append(packed, a.Path)
		}
	}
	if len(notReplicated) > 0 {
		report("sessions of %s are not copied to the other Tomcat: its web.xml needs <distributable/>", strings.Join(notReplicated, ", "))
	}
	if len(packed) > 0 {
		report("the WAR of %s is unpacked at each start, which makes a failover longer: set unpackWARs to true",
			strings.Join(packed, ", "))
	}
	return found
}

func (c Connector) hasWildcardAddress() bool {
	a, err := netip.ParseAddr(c.Address)
	return err == nil && a.IsUnspecified()
}

// routingProblems are the traps of a Tomcat whose users a web server finds by its jvmRoute.
func (t Tomcat) routingProblems(node string, nodes map[string]Facts, members []Member) (found []string) {
	behindBalancer := slices.ContainsFunc(t.Connectors, func(c Connector) bool { return c.AJP && c.Exposed })
	for _, m := range members {
		if !t.matchesMember(m, nodes[node]) {
			continue
		}
		behindBalancer = true
		if t.Route != "" && m.Route != t.Route {
			text := fmt.Sprintf("%s: its jvmRoute is %s, but httpd calls it %s (%s): users are logged out at random; make them "+
				"equal", t.Base, t.Route, cmp.Or(m.Route, "nothing"), m.StatusURL)
			if !slices.Contains(found, text) { // it may be in many balancers
				found = append(found, text)
			}
		}
	}
	if !behindBalancer {
		return nil
	}
	for _, other := range slices.Sorted(maps.Keys(nodes)) {
		if slices.ContainsFunc(nodes[other].Tomcats, func(o Tomcat) bool { return o.Base == t.Base && t.hasDifferentSecret(o) }) {
			found = append(found, fmt.Sprintf("%s: its AJP secret is not that of %s: users of one of them get error "+
				"403, unless httpd knows both secrets; make them equal", t.Base, other))
		}
	}
	const advice = "users are logged out at random; `hactl render server.xml` prints the right one"
	if t.Route == "" {
		return append(found, t.Base+": it has no jvmRoute: "+advice)
	}
	for _, other := range slices.Sorted(maps.Keys(nodes)) {
		if other != node && slices.ContainsFunc(nodes[other].Tomcats, func(o Tomcat) bool {
			return o.Base == t.Base && o.Route == t.Route
		}) {
			found = append(found, fmt.Sprintf("%s: its jvmRoute is %s, as on %s: %s", t.Base, t.Route, other, advice))
		}
	}
	return found
}

// hasDifferentSecret reports whether a web server that has the secret of another Tomcat would be refused by this one.
func (t Tomcat) hasDifferentSecret(o Tomcat) bool {
	return slices.ContainsFunc(t.Connectors, func(c Connector) bool {
		return c.Exposed && c.HasSecret && slices.ContainsFunc(o.Connectors, func(d Connector) bool {
			return d.Exposed && d.HasSecret && c.Port == d.Port && c.SecretHash != "" && d.SecretHash != "" && c.SecretHash != d.SecretHash
		})
	})
}

// matchesMember reports whether a member is this Tomcat.
func (t Tomcat) matchesMember(m Member, node Facts) bool {
	return slices.ContainsFunc(t.Connectors, func(c Connector) bool { return c.Port == m.Port }) &&
		slices.ContainsFunc(m.Addresses, func(a netip.Addr) bool { return slices.Contains(node.Addresses, a) })
}

// maxClockSkew is how far clocks may differ. Tokens of a single sign-on are refused from a few seconds on.
const maxClockSkew = time.Second

// CheckClocks names the nodes whose clock differs from that of the node that asked them.
func CheckClocks(nodes map[string]Facts) (all []Finding) {
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		if f := checkClock(node, nodes[node]); f.IsProblem {
			all = append(all, f)
		}
	}
	if len(all) == 0 {
		return []Finding{{"clock", "", false, "the clocks of all nodes that respond agree"}}
	}
	return all
}

func checkClock(node string, f Facts) Finding {
	skew, direction := f.Now.Sub(f.ReceivedAt), "ahead"
	if lag := f.RequestedAt.Sub(f.Now); lag > skew {
		skew, direction = lag, "behind"
	}
	if skew <= maxClockSkew {
		return Finding{}
	}
	return Finding{"clock", node, true, fmt.Sprintf("its clock is %s %s: logins with tokens fail for some users; let all "+
		"nodes follow the same time servers", skew.Round(100*time.Millisecond), direction)}
}
