package protect

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"hacluster/health"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
)

const vipResource = "vip"

// NewConfig returns a cluster.toml without any groups.
func NewConfig(clusterName string) string {
	return "# To change this configuration, run: hactl config edit\n" + fmt.Sprintf("name = %q\n", clusterName)
}

// TOML returns the commented tables of the group. They can be appended to a cluster.toml.
func (g Group) TOML() string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n# The resources of a group fail over together.\n[[group]]\nname = %q\n", g.Name)
	if g.Standby == cluster.StandbyHot {
		b.WriteString("# Hot standby: the service runs on all members, and only the virtual IP moves.\n")
	} else {
		b.WriteString("# Cold standby: the service runs on one member at a time, and starts on another at a failover.\n")
	}
	fmt.Fprintf(&b, "standby = %q\n", g.Standby)
	if len(g.Owners) > 0 {
		b.WriteString("# The group starts on the first of these nodes. After a failover, it does not move back by itself.\n")
		fmt.Fprintf(&b, "preferred_owners = [%s]\n", joinList(g.Owners, strconv.Quote))
	}
	if g.VerifyURL != "" {
		b.WriteString("# The other nodes request this URL. It cannot be tested before the virtual IP is online.\n")
		fmt.Fprintf(&b, "verify_url = %s\n", quote(g.VerifyURL))
	}
	b.WriteString(g.dataTOML())
	b.WriteString(g.filesTOML())

	b.WriteString(g.ServicesTOML())

	b.WriteString("\n# Clients connect to this virtual IP. It comes online after the service has started.\n")
	fmt.Fprintf(&b, "[[group.resource]]\nname = %q\ntype = %q\naddress = %q\n", vipResource, resources.KindAddress, g.VIP)
	var all []string
	for _, r := range g.Resources {
		all = append(all, r.Name)
	}
	if len(g.listTomcats(all)) > 1 {
		fmt.Fprintf(&b, "depends_on = %q\n", g.joinDependencies(all))
	}
	return b.String()
}

// listTomcats returns those of the named resources that are Tomcats.
func (g Group) listTomcats(names []string) (tomcats []string) {
	for _, r := range g.Resources {
		if r.Kind == resources.KindTomcat && slices.Contains(names, r.Name) {
			tomcats = append(tomcats, r.Name)
		}
	}
	return tomcats
}

// joinDependencies returns a value for depends_on. Each Tomcat has its own users, so any one of them is enough.
func (g Group) joinDependencies(names []string) string {
	tomcats := g.listTomcats(names)
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(tomcats, name) })
	switch anyTomcat := strings.Join(tomcats, " or "); {
	case len(tomcats) < 2:
		return strings.Join(names, " and ")
	case len(others) == 0:
		return anyTomcat
	default:
		return "(" + anyTomcat + ") and " + strings.Join(others, " and ")
	}
}

// ServicesTOML returns the tables of the services and their probes. They can be appended to any group.
func (g Group) ServicesTOML() string {
	var b strings.Builder
	hasTomcat := false
	for _, r := range g.Resources {
		b.WriteString("\n# The cluster starts, monitors and restarts this service. Do not enable its start at boot.\n")
		fmt.Fprintf(&b, "[[group.resource]]\nname = %q\ntype = %q\nunit = %s\n", r.Name, r.Kind, quote(r.Unit))
		if strings.HasPrefix(r.Tomcat.Base, "/") { // On Windows, the registry names the directory.
			b.WriteString("# The cluster compares Tomcat's files between the members. To copy them, run: hactl sync\n")
			fmt.Fprintf(&b, "catalina_base = %s\n", quote(r.Tomcat.Base))
		}
		if g.Standby == cluster.StandbyHot {
			fmt.Fprintf(&b, "run_on = %q\n", cluster.RunOnEveryNode)
		}
		if r.Kind == resources.KindTomcat && hasTomcat && g.Standby != cluster.StandbyHot {
			b.WriteString("# A move would also interrupt the first Tomcat, so this one is only restarted in place.\n")
			fmt.Fprintf(&b, "restart_action = %q\n", cluster.RestartOnly)
		}
		hasTomcat = hasTomcat || r.Kind == resources.KindTomcat
		if len(r.DependsOn) > 0 {
			fmt.Fprintf(&b, "depends_on = %q\n", g.joinDependencies(r.DependsOn))
		}
		if len(r.Dependencies) > 0 {
			b.WriteString("# Its databases and directory servers. If an address can change, write the host name instead.\n")
			fmt.Fprintf(&b, "external_dependencies = [%s]\n", joinList(r.Dependencies, quote))
		}
		for _, remote := range r.OtherConnections {
			fmt.Fprintf(&b, "# The service is also connected to %s.\n", remote)
		}
		for _, p := range r.Probes {
			p.writeTOML(&b, len(r.Probes) > 1 || r.Kind == resources.KindTomcat)
		}
	}
	return b.String()
}

func (p Probe) writeTOML(b *strings.Builder, withApplication bool) {
	fmt.Fprintf(b, "\n# %s\n[[group.resource.probe]]\nname = %q\ntype = %q\n", p.Comment, p.Name, p.Kind)
	if p.Kind != health.KindHTTP {
		fmt.Fprintf(b, "host = %q\nport = %d\n", p.Host, p.Port)
		return
	}

	header := joinList(slices.Sorted(maps.Keys(p.Header)), func(name string) string { return name + " = " + quote(p.Header[name]) })
	for _, key := range []struct {
		name, value string
		isSet       bool
	}{
		{"url", quote(p.URL), true},
		{"header", "{ " + header + " }", header != ""},
		{"status", "[" + joinList(p.Status, strconv.Itoa) + "]", p.Status != nil},
		{"follow_redirects", "true", p.FollowRedirects},
		{"verify_certificate", "false # A new certificate must not cause a restart.", p.SkipVerify},
		{"cert_file", quote(p.CertFile), p.CertFile != ""},
		{"key_file", quote(p.KeyFile), p.KeyFile != ""},
		{"timeout", quote(timefmt.Setting(p.Timeout)), p.Timeout > 0},
		{"max_latency", quote(timefmt.Setting(p.MaxLatency)), p.MaxLatency > 0},
		{"application", quote(p.Application), withApplication},
		{"alert_only", "true", p.AlertOnly},
	} {
		if key.isSet {
			fmt.Fprintf(b, "%s = %s\n", key.name, key.value)
		}
	}
}

// quote returns untrusted text as a TOML string on one line.
func quote(s string) string { return schema.Quote(text.OneLine(s)) }

func joinList[T any](items []T, format func(T) string) string {
	var texts []string
	for _, item := range items {
		texts = append(texts, format(item))
	}
	return strings.Join(texts, ", ")
}
