package tidy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// allowed says which packages of this module each package may import: downward only, and only where it has a reason. A
// new edge is a decision; it is made here, in a change that somebody reviews.
var allowed = map[string][]string{
	".": {},
	"cmd/had": {"config", "internal/buildinfo", "internal/control", "internal/howto", "internal/identity",
		"internal/manual", "internal/pki", "internal/realtime", "internal/sleep", "lease", "node", "placement", "raft",
		"raft/votes", "resources/driver", "resources/driver/bus", "resources/driver/systemd", "supervisor",
		"supervisor/deadline", "supervisor/watchdog", "vip", "vip/lifetime", "vip/nftgate", "vip/stack"},
	"cmd/hactl": {"api", "balancer", "balancer/httpd", "config", "config/strict", "drift", "explain", "forecast",
		"health", "internal/buildinfo", "internal/control", "internal/howto", "internal/identity",
		"internal/manual", "internal/oneline", "internal/password", "internal/pki", "internal/proc",
		"internal/secret", "internal/similar", "internal/sleep", "internal/wire", "lease", "placement",
		"placement/rolling", "raft", "render", "resources", "resources/ocf", "supervisor/watchdog", "traps",
		"validation"},
	"node": {"api", "balancer", "config", "console", "drift", "health", "internal/boottime", "internal/control",
		"internal/howto", "internal/identity", "internal/oneline", "internal/pki", "internal/places",
		"internal/sleep", "internal/wire", "lease", "node/actor", "node/admin", "node/admission",
		"node/apply",
		"node/controller", "node/disk", "node/evidence", "node/floatingip",
		"node/floatingip/tickle", "node/gate", "node/leases", "node/metrics",
		"node/network", "node/outside", "node/pauses", "node/peer",
		"node/recall", "node/runner", "node/status", "notify", "placement", "raft", "raft/votes", "supervisor",
		"supervisor/watchdog", "traps", "vip", "vip/nftgate", "vip/stack"},
	"node/actor": {"config", "internal/boottime", "internal/pki", "internal/sleep", "lease", "node/floatingip",
		"node/floatingip/drain", "node/floatingip/drain/progress", "node/floatingip/tickle", "node/gate", "node/leases",
		"node/runner", "placement", "placement/reconcile", "resources", "supervisor", "supervisor/deadline", "vip",
		"vip/forward", "vip/stack"},
	"node/admin": {"api", "balancer", "config", "drift", "fence", "internal/boottime", "internal/control",
		"internal/howto", "internal/sleep", "internal/wire", "lease", "node/admission",
		"node/apply",
		"node/controller", "node/status", "notify", "placement", "placement/balancing", "placement/leader",
		"placement/leader/known", "placement/rolling"},
	"node/disk":    {"internal/sleep", "placement"},
	"node/outside": {"config", "health", "internal/sleep", "placement"},
	"node/evidence": {"internal/boottime", "internal/jvm", "internal/oneline", "internal/proc", "internal/realtime",
		"internal/secret", "internal/sleep", "resources", "resources/driver", "resources/driver/output"},
	"node/controller": {"api", "fence", "internal/boottime", "internal/sleep", "lease", "membership",
		"node/leases", "placement", "placement/leader", "placement/leader/fenced", "placement/leader/known",
		"placement/phases", "placement/rolling", "raft", "raft/votes"},
	"node/floatingip": {"internal/boottime", "internal/howto", "internal/sleep", "lease", "node/gate", "placement",
		"placement/reconcile", "resources", "vip", "vip/arp", "vip/nftgate"},
	"node/floatingip/iptest": {"internal/boottime", "internal/eventually", "internal/nettest", "node/floatingip",
		"node/gate", "placement", "vip", "vip/nftgate", "vip/stack"},
	"node/floatingip/drain": {"internal/boottime", "internal/sleep", "node/floatingip/drain/progress", "node/gate",
		"placement", "vip", "vip/forward", "vip/tcp"},
	"node/floatingip/drain/progress": {"placement"},
	"node/floatingip/tickle": {"internal/boottime", "internal/sleep", "node/gate", "node/peer", "placement",
		"placement/reconcile", "vip", "vip/tcp"},
	"node/gate":   {"internal/boottime", "lease", "vip", "vip/nftgate", "vip/tcp"},
	"node/pauses": {"internal/pki", "internal/sleep", "placement"},
	"node/leases": {"internal/boottime", "internal/howto", "internal/pki", "internal/sleep", "lease", "node/pauses",
		"node/peer",
		"placement", "placement/leader", "raft", "supervisor", "vip/lifetime"},
	"node/metrics": {"api", "balancer", "health", "internal/places", "internal/sleep", "placement"},
	"node/recall":  {"api", "health", "node/evidence", "node/peer", "placement"},
	"node/peer":    {},
	"node/runner": {"config", "health", "internal/boottime", "internal/howto", "internal/sleep",
		"node/runner/resource", "placement", "placement/phases", "placement/reconcile", "resources",
		"resources/containment", "resources/driver"},
	"node/runner/resource": {"health", "placement", "placement/reconcile", "resources"},
	"api": {"balancer", "drift", "health", "internal/control", "internal/howto", "internal/oneline",
		"internal/similar", "lease", "placement", "placement/phases", "placement/rolling", "traps"},
	"validation":  {"api", "internal/howto", "lease", "placement", "traps"},
	"api/apitest": {"api", "internal/control", "lease", "placement"},
	"balancer": {"balancer/httpd", "internal/boottime", "internal/sleep", "placement",
		"placement/balancing"},
	"balancer/httpd":           {"internal/busy", "internal/secret", "internal/trust"},
	"balancer/httpd/httpdtest": {},
	"config": {"balancer", "config/depends", "config/strict", "drift", "fence", "health", "internal/secret",
		"internal/similar", "lease", "notify", "placement", "placement/dependency", "resources",
		"supervisor/watchdog"},
	"config/depends": {"config/strict", "placement/dependency"},
	"config/strict":  {"internal/secret", "internal/similar"},
	"forecast": {"api", "config", "health", "lease", "node/runner/resource", "placement", "placement/leader",
		"placement/leader/fenced", "placement/reconcile", "raft/votes", "resources"},
	"render": {"config", "config/strict", "health", "placement"},
	"resources/driver": {"internal/busy", "internal/oneline", "internal/proc",
		"internal/secret", "internal/sleep", "resources", "resources/driver/bus", "resources/driver/output",
		"resources/driver/pidfile", "resources/driver/program", "resources/driver/service",
		"resources/driver/sharedunit", "resources/driver/systemd", "resources/driver/tomcat", "resources/ocf"},
	"resources/containment": {"health", "internal/boottime", "internal/busy", "internal/oneline", "internal/proc",
		"internal/sleep", "resources"},
	"resources/driver/bus":        {"internal/sleep"},
	"resources/driver/output":     {"internal/oneline", "internal/secret"},
	"resources/driver/pidfile":    {"internal/busy", "internal/proc"},
	"resources/driver/program":    {"internal/proc"},
	"resources/driver/service":    {"internal/howto", "internal/proc", "internal/sleep", "resources"},
	"resources/driver/sharedunit": {"internal/sleep", "resources"},
	"resources/driver/drivertest": {"internal/proc", "resources", "resources/driver/bus"},
	"resources/driver/systemd": {"internal/boottime", "internal/oneline", "internal/proc", "internal/realtime",
		"internal/secret", "internal/sleep", "resources", "resources/driver/bus", "resources/driver/output"},
	"resources/driver/tomcat": {"internal/boottime", "internal/busy", "internal/jvm", "internal/oneline",
		"internal/secret", "internal/sleep", "resources"},
	"supervisor/watchdog": {"internal/boottime"},
	"node/admission": {"api", "config", "internal/howto", "internal/identity", "internal/oneline", "internal/password",
		"internal/pki", "internal/sleep", "lease", "node/controller", "node/peer", "placement"},
	"node/network": {"config", "internal/boottime", "internal/identity", "internal/inet", "internal/pki",
		"internal/seldom", "internal/sleep", "internal/wire", "lease", "membership", "node/controller", "node/peer",
		"node/runner/resource", "placement", "raft", "vip"},
	"node/apply": {"api", "balancer", "config", "fence", "health", "internal/boottime", "internal/busy",
		"internal/howto", "internal/sleep", "lease", "node/controller",
		"node/floatingip", "node/peer", "placement", "placement/leader", "placement/leader/known", "resources",
		"resources/containment", "resources/driver", "resources/driver/program", "resources/ocf",
		"vip", "vip/arp"},
	"node/status": {"api", "config", "config/strict", "health", "internal/boottime", "internal/howto",
		"internal/inet", "lease", "membership", "node/controller", "node/leases", "placement", "placement/leader",
		"placement/rolling", "raft", "raft/votes"},
	"raft": {"internal/sleep", "internal/wire", "lease", "placement", "raft/boltfile", "raft/guest",
		"raft/quiet"},
	"raft/boltfile": {},
	"raft/guest":    {},
	"raft/quiet":    {"internal/seldom"},
	"raft/votes":    {"placement"},
	"fence": {"internal/oneline", "internal/proc", "internal/realtime", "internal/secret", "internal/sleep",
		"resources/ocf"},
	"notify": {"internal/boottime", "internal/howto", "internal/oneline", "internal/proc", "internal/realtime",
		"internal/secret", "internal/sleep", "internal/trust", "placement"},
	"supervisor": {"internal/boottime", "internal/busy", "internal/sleep", "resources", "resources/driver",
		"supervisor/deadline", "supervisor/watchdog", "vip/stack"},
	"supervisor/deadline": {"resources"},
	"membership":          {"internal/seldom", "internal/sleep", "placement"},
	"placement": {"lease", "placement/balancing", "placement/dependency", "placement/phases", "placement/quarantine",
		"placement/rolling"},
	"lease":   {},
	"drift":   {"internal/busy", "internal/javaprops", "internal/secret", "internal/sleep"},
	"traps":   {"balancer/httpd", "internal/busy", "internal/javaprops", "internal/secret", "internal/sleep"},
	"explain": {"api", "balancer", "health", "placement"},
	"console": {"api", "config", "explain", "forecast", "health", "internal/control", "internal/password",
		"internal/pki", "internal/places", "internal/seldom", "internal/sleep", "placement"},
	"internal/password":   {},
	"internal/places":     {"internal/sleep"},
	"placement/balancing": {},
	"placement/leader": {"placement", "placement/leader/fenced", "placement/leader/history", "placement/leader/known",
		"placement/leader/say", "placement/rolling"},
	"placement/leader/history": {"placement", "placement/leader/known", "placement/leader/say"},
	"placement/leader/known":   {"placement", "placement/leader/fenced"},
	"placement/leader/fenced":  {"placement"},
	"placement/leader/say":     {"placement"},
	"placement/reconcile":      {"placement", "resources"},
	"placement/placementtest":  {"placement"},
	"health/icmp":              {"internal/inet"},
	"health": {"balancer/httpd", "config/strict", "health/icmp", "internal/busy", "internal/oneline", "internal/proc",
		"internal/realtime", "internal/secret", "internal/sleep", "internal/trust"},
	"resources":          {"config/strict"},
	"resources/ocf":      {"internal/proc", "internal/realtime", "internal/secret", "internal/similar", "resources"},
	"vip":                {"internal/boottime", "internal/sleep", "vip/netlink"},
	"vip/lifetime":       {"internal/boottime", "lease", "vip"},
	"vip/arp":            {"internal/inet", "vip", "vip/netlink"},
	"vip/forward":        {"internal/inet", "vip", "vip/netlink", "vip/nft", "vip/nftgate", "vip/tcp"},
	"vip/netlink":        {},
	"vip/nft":            {"vip/netlink"},
	"vip/nftgate":        {"internal/boottime", "vip/netlink", "vip/nft"},
	"vip/stack":          {"vip", "vip/arp", "vip/forward", "vip/nftgate", "vip/tcp"},
	"vip/tcp":            {"internal/inet", "vip/netlink"},
	"vip/viptest":        {"internal/boottime", "internal/nettest"},
	"internal/boottime":  {},
	"internal/jvm":       {"internal/proc"},
	"internal/proc":      {"internal/boottime", "internal/realtime", "internal/sleep"},
	"internal/buildinfo": {},
	"internal/control":   {"internal/sleep"},
	"internal/howto":     {},
	"internal/inet":      {},
	"internal/javaprops": {},
	"internal/linked":    {},
	"internal/manual":    {},
	"internal/realtime":  {},
	"internal/similar":   {},
	"internal/oneline":   {},
	"internal/secret":    {},
	"internal/seldom":    {},
	"internal/sleep":     {},
	"internal/trust":     {"internal/busy"},
	"internal/identity":  {"internal/pki", "placement"},
	"internal/busy":      {},
	"internal/pki":       {"internal/busy"},
	"internal/wire": {"internal/inet", "internal/oneline", "internal/pki", "internal/places", "internal/seldom",
		"internal/sleep"},
	"internal/sim": {"api", "health", "lease", "node/floatingip/drain/progress", "node/gate",
		"node/runner/resource", "placement", "placement/dependency", "placement/leader", "placement/leader/fenced",
		"placement/leader/known", "placement/placementtest", "placement/reconcile", "raft/votes", "resources",
		"supervisor/deadline", "vip", "vip/nftgate"},
	"internal/sim/simrun":      {"internal/document", "internal/sim"},
	"internal/lab":             {"internal/inet"},
	"internal/lab/labctl":      {"internal/lab", "internal/wine"},
	"internal/lab/testservice": {},
	"internal/drill":           {"api", "internal/document", "internal/lab", "internal/sleep", "raft/votes"},
	"internal/drill/demo":      {"internal/drill", "internal/lab"},
	"internal/drill/nemesis":   {"internal/document", "internal/drill", "internal/lab"},
	"internal/testrun":         {},
	"internal/bench":           {"internal/document", "internal/drill", "internal/lab", "internal/sleep"},
	"internal/document":        {},
	"internal/mutants":         {},
	"internal/eventually":      {},
	"internal/nettest":         {},
	"internal/scale":           {"api", "internal/drill", "internal/lab", "internal/sleep", "placement"},
	"internal/soak":            {"api", "internal/drill", "internal/lab", "internal/sleep"},
	"internal/tidy":            {},
	"internal/wine":            {"internal/lab"},
	"docs/model":               {},

	"placement/quarantine": {},
	"placement/rolling":    {},
	"placement/phases":     {},
	"placement/dependency": {},
}

// everyTest may import this.
const everyTest = "internal/eventually"

// allowedInTests are the edges that only test files may have besides.
var allowedInTests = map[string][]string{
	"api":        {"api/apitest"},
	"balancer":   {"balancer/httpd/httpdtest"},
	"cmd/had":    {"internal/boottime", "vip"},
	"cmd/hactl":  {"api/apitest", "placement/phases"},
	"console":    {"api/apitest", "internal/wire", "lease", "placement/phases"},
	"health":     {"balancer/httpd/httpdtest", "internal/nettest", "resources/driver", "resources/driver/bus"},
	"docs/model": {"lease"},
	"node": {"internal/nettest", "internal/proc", "placement/rolling", "resources",
		"resources/driver", "validation", "vip"},
	"node/apply":      {"placement/balancing", "placement/dependency"},
	"node/status":     {"placement/dependency", "validation"},
	"validation":      {"api/apitest"},
	"node/actor":      {"internal/nettest", "node/floatingip/iptest", "placement/leader", "placement/leader/known"},
	"node/controller": {"config"},
	"node/gate":       {"internal/nettest", "vip/stack"},
	"node/metrics":    {"api/apitest", "placement/phases"},
	"raft": {"internal/pki", "placement/balancing", "placement/phases",
		"placement/placementtest", "placement/rolling"},
	"supervisor": {"vip"},

	"node/runner":     {"lease", "placement/dependency"},
	"node/floatingip": {"internal/nettest", "node/floatingip/iptest", "vip/stack"},
	"node/floatingip/drain": {"internal/nettest", "node/floatingip", "node/floatingip/iptest", "placement/reconcile",
		"vip/nftgate"},
	"node/floatingip/tickle": {"internal/nettest", "node/floatingip/iptest"},
	"node/outside":           {"resources"},

	"vip":         {"internal/nettest", "vip/viptest"},
	"vip/arp":     {"vip/viptest"},
	"vip/forward": {"internal/nettest", "vip/arp", "vip/viptest"},
	"vip/nftgate": {"internal/nettest", "vip", "vip/arp", "vip/viptest"},
	"vip/stack":   {"vip/viptest"},
	"vip/tcp":     {"internal/nettest", "vip", "vip/arp", "vip/nftgate", "vip/viptest"},

	"placement": {"placement/placementtest"},
	"placement/leader": {"lease", "placement/dependency", "placement/phases", "placement/placementtest",
		"placement/reconcile"},
	"placement/reconcile": {"placement/dependency", "placement/placementtest"},

	"resources/driver":         {"internal/boottime", "resources/driver/drivertest"},
	"resources/containment":    {"resources/driver", "resources/driver/drivertest"},
	"resources/driver/systemd": {"resources/driver/drivertest"},

	"internal/drill": {"config", "balancer", "lease", "placement", "validation"},
	"internal/wine":  {"internal/proc"},

	"node/runner/resource": {"placement/dependency"},

	"explain": {"lease", "placement/phases"},

	"forecast": {"placement/phases"},
}

// rank orders the packages of the product from the core upward. What is not listed (internal/..., tools) is judged by
// allowed alone.
var rank = map[string]int{
	"config/strict": 1, "balancer/httpd": 1, "placement": 1, "placement/balancing": 1, "membership": 1, "lease": 1,
	"supervisor/watchdog":  1,
	"vip/netlink":          1,
	"health/icmp":          1,
	"placement/quarantine": 1, "placement/rolling": 1, "placement/phases": 1, "placement/dependency": 1,
	"placement/leader/say": 2, "placement/leader/fenced": 2, "placement/reconcile": 3,
	"placement/leader/known": 3, "placement/leader/history": 4, "placement/leader": 5,
	"config/depends": 2, "health": 2, "resources": 2,
	"vip": 2, "vip/nft": 2, "vip/tcp": 2,
	"resources/driver/bus": 3, "resources/driver/output": 3, "resources/driver/pidfile": 3, "resources/driver/program": 3,
	"resources/driver/service": 3, "resources/driver/tomcat": 3, "resources/driver/sharedunit": 3, "resources/ocf": 3,
	"resources/containment": 3, "resources/driver/systemd": 4, "resources/driver": 5, "supervisor/deadline": 3,
	"vip/arp": 3, "vip/lifetime": 3, "vip/nftgate": 3,
	"vip/forward": 4, "vip/stack": 5,
	"raft/boltfile": 1, "raft/guest": 1, "raft/quiet": 1, "raft/votes": 2,
	"raft": 6, "balancer": 6, "notify": 6, "fence": 6, "supervisor": 6,
	"drift": 1, "traps": 2, "config": 7, "api": 8, "node/floatingip/drain/progress": 8, "node/gate": 8,
	"node/peer": 8, "node/runner/resource": 8,
	"explain": 9, "forecast": 9, "console": 10, "validation": 9, "render": 8, "node/pauses": 8,
	"node/floatingip": 9, "node/floatingip/drain": 9, "node/floatingip/tickle": 9, "node/leases": 9, "node/runner": 9,
	"node/controller": 10, "node/disk": 10,
	"node/outside": 10, "node/evidence": 10, "node/metrics": 10, "node/status": 11, "node/apply": 11,
	"node/admission": 11, "node/network": 11, "node/recall": 11,
	"node/actor": 11, "node/admin": 12, "node": 13, "cmd/had": 14, "cmd/hactl": 14,
}

// sameRank are the edges between neighbours: lease and placement are what the world of the others is made of.
var sameRank = map[[2]string]bool{{"membership", "placement"}: true, {"placement", "lease"}: true,
	{"placement", "placement/balancing"}: true, {"placement", "placement/quarantine"}: true,
	{"placement", "placement/dependency"}: true, {"placement", "placement/phases"}: true,
	{"placement", "placement/rolling"}: true}

// onlyIn says which package alone may import a library: whoever else needs it asks that package.
var onlyIn = map[string][]string{
	"github.com/hashicorp/raft":        {"raft", "raft/guest"},
	"github.com/hashicorp/raft-boltdb": {"raft"},
	"github.com/hashicorp/memberlist":  {"membership"},
	"github.com/vishvananda/netlink":   {"vip", "internal/lab", "internal/drill"},
	"github.com/google/nftables":       {"vip/forward", "vip/nft", "vip/nftgate"},
	"github.com/mdlayher/netlink":      {"vip/nft"},
	"github.com/coreos/go-systemd":     {"resources/driver/bus", "resources/driver/systemd", "cmd/had", "internal/lab"},
	"github.com/BurntSushi/toml":       {"config/strict", "cmd/hactl"},
	"github.com/prometheus":            {"node/metrics"},
}

func TestImportsGoDownward(t *testing.T) {
	fset, files := tree(t)
	for _, f := range files {
		if _, known := allowed[f.pkg]; !known {
			t.Errorf("%s: package %s is new: say in allowed and rank (internal/tidy/imports_test.go) what it may import",
				f.path, f.pkg)
		}
		for _, spec := range f.file.Imports {
			path, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			if why := refuseImport(f.pkg, path, f.test); why != "" {
				t.Errorf("%s: imports %s: %s", fset.Position(spec.Pos()), path, why)
			}
		}
	}
}

func TestImportTablesAgree(t *testing.T) {
	for from, list := range allowed {
		if !slices.IsSorted(list) {
			t.Errorf("%s: the list is not sorted", from)
		}
		for _, to := range list {
			a, b := rank[from], rank[to]
			if a != 0 && b != 0 && a <= b && !sameRank[[2]string{from, to}] {
				t.Errorf("%s may import %s, which is not below it", from, to)
			}
			if strings.HasPrefix(from, "internal/") == false && b == 0 && !strings.HasPrefix(to, "internal/") {
				t.Errorf("%s may import %s, which has no rank", from, to)
			}
		}
	}
	for _, c := range []struct {
		pkg, path string
		test      bool
		refused   bool
	}{
		{"lease", "hacluster/placement", false, true},
		{"placement", "time", false, false},
		{"node", "github.com/hashicorp/raft", false, true},
		{"raft", "github.com/hashicorp/raft", false, false},
		{"api", "hacluster/node", false, true},
		{"api", "hacluster/api/apitest", true, false},
		{"api", "hacluster/api/apitest", false, true},
		{"cmd/had", "hacluster/node", false, false},
	} {
		if got := refuseImport(c.pkg, c.path, c.test) != ""; got != c.refused {
			t.Errorf("%s imports %s (test %v): refused %v, want %v", c.pkg, c.path, c.test, got, c.refused)
		}
	}
}

// TestHactlLinksNoDrivers: it runs on any machine, and starts in no time.
func TestHactlLinksNoDrivers(t *testing.T) {
	_, files := tree(t)
	imports := map[string][]string{}
	for _, f := range files {
		for _, spec := range f.file.Imports {
			if path, err := strconv.Unquote(spec.Path.Value); err == nil && !f.test {
				imports[f.pkg] = append(imports[f.pkg], path)
			}
		}
	}
	seen := map[string]bool{}
	var walk func(pkg string)
	walk = func(pkg string) {
		if seen[pkg] {
			return
		}
		seen[pkg] = true
		for _, path := range imports[pkg] {
			for _, lib := range []string{"netlink", "nftables", "dbus"} {
				if strings.Contains(path, lib) {
					t.Errorf("hactl links %s, by package %s", path, pkg)
				}
			}
			if to, mine := strings.CutPrefix(path, module+"/"); mine {
				walk(to)
			}
		}
	}
	walk("cmd/hactl")
	if len(seen) < 5 {
		t.Errorf("only %v was looked at", seen)
	}
}

// refuseImport says why a package must not import another; empty when it may.
func refuseImport(pkg, path string, test bool) string {
	for lib, owners := range onlyIn {
		if (path == lib || strings.HasPrefix(path, lib+"/")) && !slices.Contains(owners, pkg) {
			return fmt.Sprintf("only %s may", strings.Join(owners, ", "))
		}
	}
	to, mine := strings.CutPrefix(path, module+"/")
	if !mine || to == pkg {
		return ""
	}
	if slices.Contains(allowed[pkg], to) || test && (to == everyTest || slices.Contains(allowedInTests[pkg], to)) {
		return ""
	}
	return "allowed (internal/tidy/imports_test.go) does not list it for " + pkg
}
