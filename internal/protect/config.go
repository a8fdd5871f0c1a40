package protect

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/resources"
)

// Group is a proposed group that consists of one service and one virtual IP.
type Group struct {
	Name    string
	Service Service
	Probes  []Probe
	VIP     netip.Prefix
	Standby cluster.Standby
	Owners  []string // The preferred owners. The node on which the service was inspected comes first.
}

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
		fmt.Fprintf(&b, "preferred_owners = %s\n", formatList(g.Owners, strconv.Quote))
	}
	if g.Service.WARs != "" {
		b.WriteString("\n# The cluster does not copy these files, but it warns you if they differ between the members.\n")
		fmt.Fprintf(&b, "[[group.files]]\npaths = [%q]\n", g.Service.WARs)
	}

	name, kind := "service", resources.KindSystemd
	if g.Service.Tomcat != nil {
		name, kind = "tomcat", resources.KindTomcat
	}
	b.WriteString("\n# The cluster starts, monitors and restarts this unit. Do not enable its start at boot.\n")
	fmt.Fprintf(&b, "[[group.resource]]\nname = %q\ntype = %q\nunit = %q\n", name, kind, g.Service.Unit)
	if g.Standby == cluster.StandbyHot {
		fmt.Fprintf(&b, "run_on = %q\n", cluster.RunOnEveryNode)
	}
	for _, p := range g.Probes {
		b.WriteString(p.toml())
	}

	b.WriteString("\n# Clients connect to this virtual IP. It comes online after the service has passed its probes.\n")
	fmt.Fprintf(&b, "[[group.resource]]\nname = \"vip\"\ntype = %q\naddress = %q\n", resources.KindAddress, g.VIP)
	return b.String()
}

func (p Probe) toml() string {
	text := "\n# " + strings.ReplaceAll(p.Comment, "\n", "\n# ") + "\n" +
		fmt.Sprintf("[[group.resource.probe]]\nname = %q\ntype = %q\n", p.Name, p.Kind)
	if p.Kind != health.KindHTTP {
		return text + fmt.Sprintf("host = %q\nport = %d\n", p.Host, p.Port)
	}
	text += fmt.Sprintf("url = %q\n", p.URL())
	if p.Status != nil {
		text += fmt.Sprintf("status = %s\n", formatList(p.Status, strconv.Itoa))
	}
	return text
}

func formatList[T any](items []T, format func(T) string) string {
	var texts []string
	for _, item := range items {
		texts = append(texts, format(item))
	}
	return "[" + strings.Join(texts, ", ") + "]"
}
