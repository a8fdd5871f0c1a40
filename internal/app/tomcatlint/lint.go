// Package tomcatlint checks running Tomcats, and the web servers in front of them, for settings that work at
// first but later cause lost sessions, slow failovers or security holes.
package tomcatlint

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
)

// Facts is what one node reports about itself.
type Facts struct {
	Now       time.Time    `json:"now"` // The node's wall clock after it collected the other fields.
	Addresses []netip.Addr `json:"addresses"`
	Tomcats   []Tomcat     `json:"tomcats,omitempty"`

	RequestedAt, ReceivedAt time.Time `json:"-"` // By the clock of the requesting node.
}

// Tomcat describes the configuration of a running Tomcat.
type Tomcat struct {
	Base               string      `json:"base"`                 // CATALINA_BASE
	ReadError          string      `json:"read_error,omitempty"` // Why the configuration could not be read.
	Route              string      `json:"route,omitempty"`      // jvmRoute
	Connectors         []Connector `json:"connectors,omitempty"`
	ReplicatesSessions bool        `json:"replicates_sessions,omitempty"` // server.xml has a <Cluster> element.
	Apps               []App       `json:"apps,omitempty"`
	Edited             bool        `json:"edited,omitempty"`  // server.xml was changed after the process started.
	Unknown            []string    `json:"unknown,omitempty"` // The attributes in server.xml whose values could not be determined.
	SessionCookie      string      `json:"-"`                 // The name of the cookie that ObserveSessions received, if any.

	// HasOtherLogFormat means that the agent cannot read the catalina log.
	HasOtherLogFormat bool `json:"has_other_log_format,omitempty"`

	// MembershipTimeout is how long Tomcat keeps replicating sessions to a silent member, or 0 if that is unknown.
	MembershipTimeout time.Duration `json:"membership_timeout,omitempty"`

	Stops Stops `json:"stops,omitzero"` // It is set only on Windows.
	// UnawaitedStop is the ExecStop= command after which systemd may end Tomcat before it has saved its sessions.
	UnawaitedStop string `json:"unawaited_stop,omitempty"`

	Contexts []Context                   `json:"-"` // Everything that Tomcat deploys. Unlike Apps, it includes static content.
	Sessions installation.SessionStorage `json:"-"`
}

// Context says where Tomcat serves a deployment.
type Context struct {
	Host string // The virtual host, or empty for the default host.
	Path string // The context path; "/" for the root application.
}

// Connector describes a <Connector> element of server.xml.
type Connector struct {
	Port             int            `json:"port"`
	Address          string         `json:"address,omitempty"` // The bind address, or empty for the default.
	AJP              bool           `json:"ajp,omitempty"`
	TLS              bool           `json:"tls,omitempty"`
	HasSecret        bool           `json:"secret,omitempty"`            // An AJP secret is configured.
	SecretHash       string         `json:"secret_hash,omitempty"`       // Long enough to show a mismatch, too short to reveal the secret.
	SecretUnresolved bool           `json:"secret_unresolved,omitempty"` // The secret refers to an undefined property.
	Exposed          bool           `json:"exposed,omitempty"`           // The AJP port accepts non-loopback connections.
	SecretOptional   bool           `json:"secret_optional,omitempty"`   // secretRequired is false.
	State            ConnectorState `json:"state,omitempty"`
}

// App is a web application.
type App struct {
	Path          string `json:"path"` // The context path; "/" for the root application.
	Distributable bool   `json:"distributable,omitempty"`
	Packed        bool   `json:"packed,omitempty"` // The WAR file is unpacked at each start.

	// See installation.Application.
	DropsLogins      bool `json:"drops_logins,omitempty"`
	OverridesCluster bool `json:"overrides_cluster,omitempty"`
}

// Member is a load balancer member together with its origin and resolved addresses.
type Member struct {
	StatusURL string // The status page that lists the member.
	httpd.Member
	Addresses []netip.Addr // The addresses that Host resolves to.
}

// Finding is the result of one check, whether it passed or not.
type Finding struct {
	Check      string `json:"check"`   // For example clock, firewall, tomcat, sticky or session.
	Subject    string `json:"subject"` // The node, or empty if the finding is not about one node.
	IsProblem  bool   `json:"problem"`
	NotChecked bool   `json:"not_checked,omitempty"` // True if the check could not be performed. The text gives the reason.
	Text       string `json:"text"`                  // The description, including advice.
}

// CheckFirewall is the Finding.Check for a port that is filtered on a standby.
const CheckFirewall = "firewall"

// Unchecked returns the finding for a check that could not be performed.
func Unchecked(check, subject string, reason catalog.Message) Finding {
	return Finding{Check: check, Subject: subject, NotChecked: true, Text: describe(reason)}
}

// describe returns a message with its remedy. The first letter stays as it is, because it may belong to a URL.
func describe(m catalog.Message) string {
	return strings.TrimSuffix(m.String()+". "+strings.TrimSuffix(m.Remedy(nil, nil), "."), ". ")
}

// CheckTomcats checks each Tomcat alone, against the other nodes and against the load balancer members. nodes
// is keyed by node name.
func CheckTomcats(nodes map[string]Facts, members []Member) (all []Finding) {
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		for _, t := range nodes[node].Tomcats {
			found := t.localProblems()
			if t.ReadError == "" {
				found = append(found, t.routingProblems(node, nodes, members)...)
			}
			if advice, isProblem := t.AdviseOnStop(); isProblem {
				found = append(found, t.Base+": "+advice)
			} else if advice != "" {
				all = append(all, Finding{Check: "tomcat", Subject: node, Text: t.Base + ": " + advice})
			}
			for _, text := range found {
				all = append(all, Finding{Check: "tomcat", Subject: node, IsProblem: true,
					Text: text})
			}
			gaps := t.uncheckedReasons()
			for _, reason := range gaps {
				all = append(all, Unchecked("tomcat", node, reason))
			}
			switch {
			case len(found) > 0, len(gaps) > 0:
			case slices.ContainsFunc(t.Connectors, func(c Connector) bool { return c.State == NotObserved }):
				all = append(all, Unchecked("tomcat", node, catalog.New(catalog.UncheckedPorts, "base", t.Base)))
			default:
				all = append(all, Finding{Check: "tomcat", Subject: node,
					Text: t.Base + ": all connectors are listening, and no known configuration problems were found"})
			}
		}
	}
	for _, m := range members {
		if m.NoReplyTimeout {
			all = append(all, Finding{Check: "tomcat", IsProblem: true,
				Text: fmt.Sprintf("%s: member %s has no reply_timeout, so Apache waits indefinitely if that Tomcat "+
					"hangs. Set reply_timeout as in the output of `hactl config render mod_jk`", m.StatusURL, m.Name)})
		}
	}
	return all
}

// uncheckedReasons returns why the facts about this Tomcat are incomplete.
func (t Tomcat) uncheckedReasons() (reasons []catalog.Message) {
	if t.ReadError != "" {
		reasons = append(reasons, catalog.New(catalog.UncheckedUnreadable, "base", t.Base, "error", t.ReadError))
	}
	if t.Edited {
		reasons = append(reasons, catalog.New(catalog.UncheckedEdited, "base", t.Base))
	}
	if t.HasOtherLogFormat {
		reasons = append(reasons, catalog.New(catalog.UncheckedLogFormat, "base", t.Base))
	}
	if len(t.Unknown) > 0 {
		reasons = append(reasons, catalog.New(catalog.UncheckedAttributes, "base", t.Base, "attributes", t.Unknown))
	}
	return reasons
}

// snapshotPause is the pause of a node that the standard timing profile tolerates.
const snapshotPause = 10 * time.Second

// localProblems returns the problems that are evident from this Tomcat alone.
func (t Tomcat) localProblems() (found []string) {
	report := func(format string, args ...any) {
		found = append(found, t.Base+": "+fmt.Sprintf(format, args...))
	}
	for _, c := range t.Connectors {
		switch failure := c.failure(); {
		case failure != "":
			found = append(found, describe(catalog.New(failure, "base", t.Base, "port", c.Port, "address", c.Address)))
		case !c.AJP || !c.Exposed:
		case !c.HasSecret:
			report("the AJP connector on port %d has no secret, so anyone who can reach it can read application files. "+
				"Set a secret as in the output of `hactl config render server.xml`", c.Port)
		case c.SecretUnresolved:
			report("the secret of the AJP connector on port %d refers to an undefined property, so Tomcat uses the "+
				"property's name as the secret. Define the property in catalina.properties", c.Port)
		case c.Address == "" || c.hasWildcardAddress():
			report("the AJP connector listens on all addresses. Set its address attribute to the address that Apache connects to")
		}
	}
	var notReplicated, overridden, loggedOut, packed []string
	for _, a := range t.Apps {
		if t.ReplicatesSessions && !a.Distributable {
			notReplicated = append(notReplicated, a.Path)
		}
		if a.OverridesCluster {
			overridden = append(overridden, a.Path)
		} else if a.DropsLogins {
			loggedOut = append(loggedOut, a.Path)
		}
		if a.Packed {
			packed = append(packed, a.Path)
		}
	}
	if len(notReplicated) > 0 {
		report("sessions of %s are not replicated, because web.xml lacks <distributable/>. Ask the application's developers "+
			"whether it supports replication", strings.Join(notReplicated, ", "))
	}
	if len(overridden) > 0 {
		report("sessions of %s are not replicated, because a <Manager> element overrides the manager of the <Cluster>. "+
			"Remove the element from conf/context.xml or from the application's own <Context>", strings.Join(overridden, ", "))
	}
	if t.MembershipTimeout > 0 && t.MembershipTimeout <= snapshotPause {
		report("Tomcat stops replicating to a member after a pause of %s, as during a snapshot, and never resends the missed "+
			"sessions. Use the timeouts in the output of `hactl config render replication`", timefmt.Duration(t.MembershipTimeout))
	}
	if len(loggedOut) > 0 {
		report("%s uses Tomcat's FORM login, but Tomcat saves sessions without the login. "+
			`Set persistAuthentication="true" in the <Manager> element of context.xml`, strings.Join(loggedOut, ", "))
	}
	if len(packed) > 0 {
		report("the WAR file of %s is unpacked at every start, which slows down failover. Set unpackWARs to true",
			strings.Join(packed, ", "))
	}
	return found
}

func (c Connector) hasWildcardAddress() bool {
	a, err := netip.ParseAddr(c.Address)
	return err == nil && a.IsUnspecified()
}

// routingProblems checks the jvmRoute and AJP secret of a Tomcat that is behind a load balancer.
func (t Tomcat) routingProblems(node string, nodes map[string]Facts, members []Member) (found []string) {
	// An open AJP port suggests a balancer that the cluster does not know, but only two running Tomcats can share the users.
	runsTwice := slices.ContainsFunc(slices.Collect(maps.Keys(nodes)), func(other string) bool {
		return other != node && slices.ContainsFunc(nodes[other].Tomcats, func(o Tomcat) bool { return o.Base == t.Base })
	})
	behindBalancer := runsTwice && slices.ContainsFunc(t.Connectors, func(c Connector) bool { return c.AJP && c.Exposed })
	checkRoute := !slices.Contains(t.Unknown, routeAttribute)
	for _, m := range members {
		if !t.matchesMember(m, nodes[node]) {
			continue
		}
		behindBalancer = true
		checkRoute = checkRoute && t.usesRoute(m)
		if checkRoute && t.Route != "" && m.Route != t.Route {
			text := fmt.Sprintf("%s: jvmRoute is %s, but the route in Apache is %s (%s), so users are logged out at "+
				"random. Set both to the same value", t.Base, t.Route, cmp.Or(m.Route, "empty"), m.StatusURL)
			if !slices.Contains(found, text) { // A Tomcat can be a member of several balancers.
				found = append(found, text)
			}
		}
	}
	if !behindBalancer {
		return nil
	}
	for _, other := range slices.Sorted(maps.Keys(nodes)) {
		if slices.ContainsFunc(nodes[other].Tomcats, func(o Tomcat) bool { return o.Base == t.Base && t.hasDifferentSecret(o) }) {
			found = append(found, fmt.Sprintf("%s: the AJP secret differs from the secret on %s. Unless Apache is "+
				"configured with both secrets, one of the nodes returns error 403. Use the same secret on all nodes", t.Base, other))
		}
	}
	if !checkRoute {
		return found
	}
	const advice = "so users are logged out at random. Set jvmRoute as in the output of `hactl config render server.xml`"
	if t.Route == "" {
		return append(found, t.Base+": jvmRoute is not set, "+advice)
	}
	for _, other := range slices.Sorted(maps.Keys(nodes)) {
		if other != node && slices.ContainsFunc(nodes[other].Tomcats, func(o Tomcat) bool {
			return o.Base == t.Base && o.Route == t.Route
		}) {
			found = append(found, fmt.Sprintf("%s: jvmRoute %s is also used on %s, %s", t.Base, t.Route, other, advice))
		}
	}
	return found
}

// hasDifferentSecret reports whether both Tomcats expose the same AJP port with different secrets.
func (t Tomcat) hasDifferentSecret(other Tomcat) bool {
	for _, a := range t.Connectors {
		for _, b := range other.Connectors {
			bothProtected := a.isExposedWithSecret() && b.isExposedWithSecret()
			if bothProtected && a.Port == b.Port && a.SecretHash != b.SecretHash {
				return true
			}
		}
	}
	return false
}

func (c Connector) isExposedWithSecret() bool { return c.Exposed && c.HasSecret && c.SecretHash != "" }

// matchesMember reports whether m points to this Tomcat on the given node.
func (t Tomcat) matchesMember(m Member, node Facts) bool {
	return slices.ContainsFunc(t.Connectors, func(c Connector) bool { return c.Port == m.Port }) &&
		slices.ContainsFunc(m.Addresses, func(a netip.Addr) bool { return slices.Contains(node.Addresses, a) })
}

// maxClockSkew is the tolerated difference between clocks. A few seconds are enough to invalidate single
// sign-on tokens.
const maxClockSkew = time.Second

// CheckClocks reports the nodes whose clock differs from that of the requesting node.
func CheckClocks(nodes map[string]Facts) (all []Finding) {
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		if f := checkClock(node, nodes[node]); f.IsProblem {
			all = append(all, f)
		}
	}
	if len(all) == 0 && len(nodes) < 2 {
		return []Finding{Unchecked("clock", "", catalog.New(catalog.UncheckedClocks))}
	}
	if len(all) == 0 {
		return []Finding{{Check: "clock",
			Text: "the clocks of all reachable nodes are in sync"}}
	}
	return all
}

// checkClock measures how far the node's time lies outside the interval between request and response. It returns
// the zero Finding if that is within maxClockSkew.
func checkClock(node string, f Facts) Finding {
	skew, direction := f.Now.Sub(f.ReceivedAt), "ahead"
	if lag := f.RequestedAt.Sub(f.Now); lag > skew {
		skew, direction = lag, "behind"
	}
	if skew <= maxClockSkew {
		return Finding{}
	}
	return Finding{Check: "clock", Subject: node, IsProblem: true,
		Text: fmt.Sprintf("the clock is %s %s, which can break token-based logins. Synchronize all nodes with the same "+
			"time servers", timefmt.Duration(skew.Round(100*time.Millisecond)), direction)}
}
