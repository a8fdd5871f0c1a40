package config

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"hacluster/health"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/fence"
	"hacluster/resources"
)

func mustParse(t *testing.T, text string) Cluster {
	t.Helper()
	c, err := ParseCluster("cluster.toml", []byte(text), Environment{})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func loadFile(t *testing.T, file string) Cluster {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return mustParse(t, string(text))
}

func TestClusterDefaults(t *testing.T) {
	c := mustParse(t, `name = "idm"
[[group]]
name = "idm"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10"
[[group.resource.probe]]
type = "systemd"
[[group.resource.probe]]
type = "ajp"
[[group.resource.probe]]
type = "tcp"
port = 8080
interval = "300ms"
[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.5/24"`)
	standard, err := lease.Derive(lease.Standard, lease.Address, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	tomcat := cluster.ResourcePolicy{Name: "tomcat", RunOn: cluster.RunOnOwner, Exclusive: true,
		RestartAction:    cluster.RestartThenFailover,
		RestartThreshold: 1, RestartPeriod: 15 * time.Minute, RestartDelay: 500 * time.Millisecond,
		PendingTimeout: 3 * time.Minute, KillTimeout: time.Second, RecoveryWait: 30 * time.Second}
	vip := tomcat
	vip.Name, vip.Address, vip.Exclusive, vip.DependsOn = "vip", true, false, &cluster.Dependency{Name: "tomcat"}
	spec := resources.Spec{Group: "idm", Name: "tomcat", Kind: resources.KindSystemd, Unit: "tomcat10.service",
		PendingTimeout: 3 * time.Minute, KillTimeout: time.Second}
	address := spec
	address.Name, address.Kind, address.Unit = "vip", resources.KindAddress, ""
	address.Address, address.Tickle = netip.MustParsePrefix("10.0.0.5/24"), true
	tomcat.FreezeTimeout, spec.FreezeTimeout = 10*time.Minute, 10*time.Minute
	want := Cluster{Name: "idm", LeaseEnforcement: EnforcementAuto, Timing: standard, GroupWaitDelay: 2 * time.Minute,
		FenceAction: fence.Reboot, Groups: []Group{{
			GroupPolicy: cluster.GroupPolicy{Name: "idm", FailoverThreshold: -1, FailoverPeriod: 6 * time.Hour,
				FailbackFrom: -1, FailbackTo: -1, RetryPeriod: time.Hour, Priority: 2000, Standby: cluster.StandbyCold,
				FailingTimeout: 5 * time.Minute},
			Resources: []Resource{
				{ResourcePolicy: tomcat, Spec: spec, HungTimeout: 30 * time.Second, DeadlockTimeout: 30 * time.Second, Probes: []health.Spec{
					{Name: "systemd", Kind: health.KindSystemd, Level: health.LooksAlive, Interval: time.Second, Timeout: time.Second,
						Fall: 1, Rise: 1, Unit: "tomcat10.service", FailureDelay: standard.FailureDelay()},
					{Name: "ajp", Kind: health.KindAJP, Level: health.IsAlive, Interval: 5 * time.Second, Timeout: 10 * time.Second,
						Fall: 3, Rise: 2, Host: "127.0.0.1", Port: 8009, FailureDelay: standard.FailureDelay()},
					{Name: "tcp", Kind: health.KindTCP, Level: health.LooksAlive, Interval: 300 * time.Millisecond,
						Timeout: 300 * time.Millisecond, Fall: 3, Rise: 2, Host: "127.0.0.1", Port: 8080},
				}, IsWebServer: true, WebPorts: []uint16{8009}},
				{ResourcePolicy: vip, Spec: address, HungTimeout: 30 * time.Second, DeadlockTimeout: 30 * time.Second, StaysWithGroup: true},
			},
		}}}
	if d := cmp.Diff(want, c, cmp.Comparer(func(a, b netip.Prefix) bool { return a == b })); d != "" {
		t.Error(d)
	}
}

func TestHotStandbyChangesTheDefaults(t *testing.T) {
	c := loadFile(t, "../../examples/minimal/cluster.toml")
	for _, r := range c.Groups[0].Resources {
		if r.RestartAction != cluster.RestartFailoverFirst || r.Exclusive {
			t.Errorf("%s: restart_action %s, exclusive %v", r.Name, r.RestartAction, r.Exclusive)
		}
	}
}

func TestDefaultDependenciesOfVIP(t *testing.T) {
	const address, service = "\n[[group.resource]]\nname = %\ntype = \"address\"\naddress = \"10.0.0.#/24\"\n",
		"\n[[group.resource]]\nname = %\ntype = \"systemd\"\nunit = #\n"
	res := func(kind, name, arg, deps string) string {
		s := strings.NewReplacer("%", `"`+name+`"`, "#", arg).Replace(kind)
		if deps != "-" {
			s += "depends_on = \"" + deps + "\"\n"
		}
		return s
	}
	for _, c := range []struct {
		name, text string
		want       map[string]string
	}{
		{"two services", res(service, "a", `"a"`, "-") + res(service, "b", `"b"`, "a") + res(address, "vip", "5", "-"),
			map[string]string{"a": "", "b": "a", "vip": "a and b"}},
		{"addresses only", res(address, "vip", "5", "-"), map[string]string{"vip": ""}},
		{"turned off", res(service, "a", `"a"`, "-") + res(address, "vip", "5", ""), map[string]string{"a": "", "vip": ""}},
		{"service binds to it", res(service, "a", `"a"`, "b") + res(service, "b", `"b"`, "vip") +
			res(address, "vip", "5", "-"), map[string]string{"a": "b", "b": "vip", "vip": ""}},
		{"only one of two is bound to", res(service, "a", `"a"`, "v1") + res(address, "v1", "5", "-") +
			res(address, "v2", "6", "-"), map[string]string{"a": "v1", "v1": "", "v2": "a"}},
		{"bound through another address", res(service, "a", `"a"`, "v2") + res(address, "v1", "5", "-") +
			res(address, "v2", "6", "v1"), map[string]string{"a": "v2", "v1": "", "v2": "v1"}},
	} {
		got := map[string]string{}
		for _, r := range mustParse(t, "name = \"c\"\n[[group]]\nname = \"g\"\n"+c.text).Groups[0].Resources {
			got[r.Name] = formatExpr(r.DependsOn)
		}
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s:\n%s", c.name, d)
		}
	}
}

func TestDurationIsCappedAtOneYear(t *testing.T) {
	c := mustParse(t, `name = "idm"
group = [{ name = "g", resource = [{ name = "r", type = "systemd", unit = "u", pending_timeout = "876000h" }] }]`)
	if got := c.Groups[0].Resources[0].Spec.PendingTimeout; got != 8760*time.Hour {
		t.Errorf("pending_timeout is %s", got)
	}
}

func TestPolicyOfEveryKey(t *testing.T) {
	c := loadFile(t, "testdata/valid-everything.toml")
	p := c.Policy()
	var names []string
	for _, g := range p.Groups {
		names = append(names, g.Name)
	}
	if !slices.Equal(names, []string{"idm", "web"}) {
		t.Errorf("groups %v are not sorted", names)
	}
	if p.SuspectAfter != 4*time.Second || p.GroupWaitDelay != 0 {
		t.Errorf("suspect after %v, group wait delay %v", p.SuspectAfter, p.GroupWaitDelay)
	}
	idm, web := p.Groups[0], p.Groups[1]
	if !slices.Equal(web.PossibleOwners, []string{"n2", "n1"}) || idm.PossibleOwners != nil {
		t.Errorf("possible owners %v and %v", web.PossibleOwners, idm.PossibleOwners)
	}
	if web.RetryPeriod != 0 || web.FailbackFrom != 22 || web.FailbackTo != 4 || !web.AutoFailback ||
		web.FailoverThreshold != 0 {
		t.Errorf("web: %+v", web)
	}
	app, _ := web.Resource("app")
	if got := formatExpr(app.DependsOn); got != "disk and (httpd or vip6)" {
		t.Errorf("app depends on %q", got)
	}
	vip4, _ := web.Resource("vip4")
	if got := formatExpr(vip4.DependsOn); got != "httpd and app and disk and db" || !vip4.Address {
		t.Errorf("vip4 depends on %q, address %v", got, vip4.Address)
	}
}

func TestOwnersAreCheckedAgainstTheCluster(t *testing.T) {
	const text = "name = \"c\"\nNODES\n[[group]]\nname = \"g\"\npreferred_owners = [\"n1\", \"n2\"]\n" +
		"[[group.resource]]\nname = \"v\"\ntype = \"address\"\naddress = \"10.0.0.5/24\"\n"
	for _, c := range []struct {
		name, nodes string
		known       Environment
		want        string
	}{
		{"nobody knows", "", Environment{}, ""},
		{"all known", "", Environment{Members: []string{"n1", "n2"}}, ""},
		{"not a member", "", Environment{Members: []string{"n1", "n3"}},
			`cluster.toml:5: group.preferred_owners: node "n2" is not in the cluster. Did you mean "n1"?`},
		{"a witness", "", Environment{Members: []string{"n1"}, Witnesses: []string{"n2"}},
			`cluster.toml:5: group.preferred_owners: node "n2" is a witness and cannot run groups. Remove the name from the list`},
		{"expected later", `nodes = ["n1", "n2"]`, Environment{Members: []string{"n1"}}, ""},
		{"listed as a member", `nodes = ["n1", "n2"]`, Environment{Witnesses: []string{"n2"}}, `"n2" is a witness of the cluster`},
		{"listed as a witness", "nodes = [\"n1\", \"n2\"]\nwitnesses = [\"n3\"]", Environment{Members: []string{"n3"}},
			`"n3" is a member of the cluster, not a witness`},
		{"the address of a node", "", Environment{NodeAddresses: map[netip.Addr]string{netip.MustParseAddr("10.0.0.5"): "n2"}},
			"cluster.toml:9: group.resource.address: 10.0.0.5 is already used by node n2 " +
				"as its own address. Choose an unused address"},
	} {
		_, err := ParseCluster("cluster.toml", []byte(strings.Replace(text, "NODES", c.nodes, 1)), c.known)
		switch {
		case c.want == "" && err != nil:
			t.Errorf("%s: %v", c.name, err)
		case c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: got %v, want %s", c.name, err, c.want)
		}
	}
}

func TestOversizedFileIsRejected(t *testing.T) {
	_, err := ParseCluster("cluster.toml", slices.Repeat([]byte("# fill\n"), 1<<20/7+1), Environment{})
	if len(schema.Errors(err)) != 1 || !strings.Contains(err.Error(), "limit is 1048576") {
		t.Error(err)
	}
}

func FuzzCluster(f *testing.F) {
	seedFuzz(f, "testdata/*.toml")
	f.Fuzz(func(t *testing.T, text []byte) {
		c, err := ParseCluster("cluster.toml", text, Environment{Members: []string{"tomcat1", "tomcat2"},
			Witnesses: []string{"witness"}})
		if err != nil {
			checkErrorsAreComplete(t, string(text), err)
			return
		}
		if lines := Diff(c, c); len(lines) > 0 {
			t.Errorf("differs from itself: %v", lines)
		}
		for _, g := range c.Policy().Groups {
			if len(g.Resources) == 0 {
				t.Errorf("group %s: %+v", g.Name, g)
			}
			for _, r := range g.Resources {
				if r.Exclusive && (r.Address || r.RunOn != cluster.RunOnOwner) || r.Address && r.RunOn != cluster.RunOnOwner {
					t.Errorf("resource %s: %+v", r.Name, r)
				}
			}
		}
	})
}

func TestMissingUnitIsRejected(t *testing.T) {
	file := "name = \"idm\"\n[[group]]\nname = \"idm\"\n[[group.resource]]\nname = \"tomcat\"\n" +
		"type = \"systemd\"\nunit = \"tomcat01\"\n"
	near := NearestUnit("tomcat01.service", []string{"tomcat10.socket", "ssh.service", "tomcat10.service"})
	_, err := ParseCluster("x.toml", []byte(file),
		Environment{MissingUnits: map[string]MissingUnit{"tomcat01.service": {Nodes: []string{"n1", "n2"}, Nearest: near}}})
	want := "x.toml:7: group.resource.unit: unit " + text.Local.Choose("tomcat01.service", "tomcat01") +
		` is not installed on n1 and n2. Did you mean "tomcat10.service"?`
	if err == nil || err.Error() != want {
		t.Errorf("%v\nwant %s", err, want)
	}
	if near := NearestUnit("foo.service", []string{"tomcat10.service"}); near != "" {
		t.Errorf("foo.service looks like %s", near)
	}
}

func TestMisspelledKeyCausesOneError(t *testing.T) {
	text, err := os.ReadFile("../../examples/minimal/cluster.toml")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]string{{`standby = "hot"`, "hott = true"}, {"run_on", "runon"}, {"\ntype", "\ntyp"},
		{"unit", "uint"}, {"url", "ulr"}, {"\naddress", "\nadress"},
		{"[[group]]", "[[gruop]]"}, {"name = \"tomcat\"", "nmae = \"tomcat\""}} {
		_, err := ParseCluster("x.toml", []byte(strings.Replace(string(text), c[0], c[1], 1)), Environment{})
		if errs := schema.Errors(err); len(errs) != 1 || errs[0].Reason != "unknown key" {
			t.Errorf("%s for %s:\n%v", c[1], c[0], err)
		}
	}
}

func TestEveryNodeGroupDefaultsToRestart(t *testing.T) {
	const group = "name = \"idm\"\n[[group]]\nname = \"idm\"\nstandby = \"hot\"\n[[group.resource]]\nname = \"tomcat\"\n" +
		"type = \"systemd\"\nunit = \"tomcat10\"\nrun_on = \"every-node\"\n"
	const vip = "[[group.resource]]\nname = \"vip\"\ntype = \"address\"\naddress = \"10.0.0.5/24\"\n"
	for text, want := range map[string]cluster.RestartAction{
		group:                                 cluster.RestartOnly,
		group + vip:                           cluster.RestartFailoverFirst,
		group + "restart_action = \"none\"\n": cluster.RestartNone,
	} {
		if got := mustParse(t, text).Groups[0].Resources[0].RestartAction; got != want {
			t.Errorf("restart_action %s, want %s, of\n%s", got, want, text)
		}
	}
}

func TestSharedUnit(t *testing.T) {
	c := mustParse(t, `name = "idm"
[[group]]
name = "web"
standby = "hot"
[[group.resource]]
name = "httpd"
type = "systemd"
unit = "apache2"
run_on = "every-node"
[[group]]
name = "shop"
standby = "hot"
[[group.resource]]
name = "httpd"
type = "shared"
unit = "apache2"
[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.7/24"`)
	if r := c.Groups[1].Resources[0]; r.RunOn != cluster.RunOnEveryNode || r.Exclusive {
		t.Errorf("it runs on %s, exclusive %v", r.RunOn, r.Exclusive)
	}
}

func TestInvalidRecoverySettings(t *testing.T) {
	for setting, want := range map[string]string{
		`failing_timeout = "off"`:                   `"never"`,
		`failing_timeout = "0s"`:                    `"never"`,
		`verify_url = "http://198.18.0.100:99999/"`: "1 to 65535",
	} {
		text := "name = \"idm\"\n[[group]]\nname = \"web\"\n" + setting
		if _, err := ParseCluster("cluster.toml", []byte(text), Environment{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", setting, err, want)
		}
	}
}

func TestStandbysServe(t *testing.T) {
	const (
		tomcat = `{ name = "tomcat", type = "systemd", unit = "tomcat10", run_on = "every-node" },`
		apache = `{ name = "apache", type = "systemd", unit = "apache2", run_on = "every-node" },`
		logs   = `{ name = "logs", type = "systemd", unit = "logs", run_on = "every-node", restart_action = "none" },`
		vip    = `{ name = "vip", type = "address", address = "10.0.0.5/24" },`
		shared = `{ name = "apache", type = "shared", unit = "apache2" }, { name = "vip", type = "address", address = "10.0.0.6/24" }`
	)
	group := func(name, resources string) string {
		return "[[group]]\nname = '" + name + "'\nstandby = 'hot'\nresource = [" + resources + "]\n"
	}
	for name, c := range map[string]struct {
		text string
		want bool
	}{
		"Tomcat behind a virtual IP":      {group("a", tomcat+vip), false},
		"with an optional service":        {group("a", tomcat+logs+vip), false},
		"without a virtual IP":            {group("a", tomcat), true},
		"Apache in front of both Tomcats": {group("a", apache+tomcat+vip), true},
		"another group shares the unit":   {group("a", apache+vip) + group("b", shared), true},
		"a load balancer":                 {group("a", tomcat+vip) + "[[balancer]]\nname = 'front'\nurl = ['http://10.0.0.13/jk']", true},
	} {
		if got := mustParse(t, "name = 'idm'\n"+c.text).Policy().Groups[0].StandbysServe; got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
