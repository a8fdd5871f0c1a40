package longrun

import (
	"fmt"
	"strings"

	"hacluster/internal/core/cluster"
)

const (
	groupName   = "shop"
	serviceName = "tomcat"
	serviceURL  = "http://127.0.0.1:8080"

	databaseAddress = "db1:5432"
)

// configText returns a cluster.toml like those that `hactl protect` writes. It sets no timeout and no limit.
func (s setup) configText() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	probe := func(name string, p page) {
		line("[[group.resource.probe]]\nname = %q\ntype = 'http'\nurl = '%s%s'", name, serviceURL, p)
	}

	line("name = 'sim'")
	line("[[group]]\nname = %q\nstandby = %q\npreferred_owners = ['n1', 'n2']", groupName, s.standby)
	line("[[group.resource]]\nname = %q\ntype = 'tomcat'\nunit = 'tomcat10.service'", serviceName)
	if s.standby == cluster.StandbyHot {
		line("run_on = 'every-node'")
	}
	if s.namesDatabase {
		line("external_dependencies = [%q]", databaseAddress)
	}
	probe("health", probedPage)
	if s.probesLogin {
		probe("login", loginPage)
	}
	if s.reports != noReports && s.reports != reportsUnprobed {
		probe("reports", reportsPage)
	}
	if s.reports == reportsOnlyAlert {
		line("alert_only = true")
	}
	line("[[group.resource]]\nname = 'vip'\ntype = 'address'\naddress = '192.0.2.5/24'")
	return b.String()
}
