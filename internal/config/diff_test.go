package config

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/health"
	"hacluster/resources"
)

func TestDiff(t *testing.T) {
	const old = `name = "idm"
[[group]]
name = "idm"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10"
[[group.resource.probe]]
type = "ajp"
[[group.resource.probe]]
type = "tcp"
port = 8080
[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.5/24"
[[group]]
name = "web"
[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.9/24"
`
	before := mustParse(t, old)
	for _, c := range []struct {
		name string
		edit []string
		want []string
	}{
		{"nothing", nil, nil},
		{"address", []string{"10.0.0.5", "10.0.0.6"},
			[]string{"group idm: resource vip: address 10.0.0.5/24 -> 10.0.0.6/24"}},
		{"reset_connections", []string{"10.0.0.5/24\"", "10.0.0.5/24\"\nreset_connections = false"},
			[]string{"group idm: resource vip: reset_connections true -> false"}},
		{"group renamed", []string{`"web"`, `"www"`}, []string{"group web: renamed to www"}},
		{"resource renamed", []string{`"tomcat"`, `"app"`}, []string{"group idm: resource tomcat: renamed to app"}},
		{"renamed, and another address", []string{`"web"`, `"www"`, "10.0.0.9", "10.0.0.8"},
			[]string{"group web: removed (vip)", "group www: added (vip)"}},
		{"all renamed", []string{"[[group]]\nname = \"idm\"", "[[group]]\nname = \"login\"", `"tomcat"`, `"app"`,
			"port = 8080", "port = 8443"}, []string{"group idm: renamed to login",
			"group login: resource tomcat: renamed to app", "group login: resource app: probe tcp: port 8080 -> 8443"}},
		{"probe exchanged", []string{`"ajp"`, `"systemd"`}, []string{"group idm: resource tomcat: probe ajp: removed (ajp)",
			"group idm: resource tomcat: probe systemd: added (systemd)"}},
		{"values", []string{"name = \"web\"\n", "name = \"web\"\npreferred_owners = [\"a\", \"b\"]\nfailback_window = " +
			"\"22-4\"\nretry_period_on_failure = \"never\"\nfailover_threshold = 2\n", "port = 8080", "port = 8443"},
			[]string{"group idm: resource tomcat: probe tcp: port 8080 -> 8443", "group web: preferred_owners none -> a, b",
				"group web: failover_threshold nodes - 1 -> 2",
				"group web: failback_window none -> 22-4", "group web: retry_period_on_failure 1h -> never"}},
		{"kernel lease", []string{"name = \"idm\"\n[[group]]",
			"name = \"idm\"\ntiming = \"lan\"\nlease_enforcement = \"gate\"\n[[group]]"}, []string{
			"timing standard -> lan", "lease_enforcement auto -> gate", "effective lease_enforcement address -> gate",
			"heartbeat 500ms -> 100ms", "lease 12.5s -> 2.5s", "extended_lease 12.5s -> 2.5s", "max_lease 12.5s -> 2.5s",
			"suspect_after 1.5s -> 300ms", "raft_heartbeat 500ms -> 150ms", "raft_election 500ms -> 150ms",
			"raft_leader_lease 500ms -> 150ms"}},
		{"timing", []string{"name = \"idm\"\n[[group]]",
			"name = \"idm\"\ntiming_override = { suspect_after = \"2s\" }\n[[group]]"}, []string{"suspect_after 1.5s -> 2s"}},
	} {
		got := Diff(before, mustParse(t, strings.NewReplacer(c.edit...).Replace(old)))
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s:\n%s", c.name, d)
		}
	}
	swapped := mustParse(t, old)
	slices.Reverse(swapped.Groups[0].Resources)
	if d := cmp.Diff([]string{"group idm: order of resources tomcat, vip -> vip, tomcat"},
		Diff(before, swapped)); d != "" {
		t.Error(d)
	}
}

// Without pending_timeout, the timeouts of the OCF agent apply, which may be longer than the default of other
// types.
func TestDiffShowsOverrideOfAgentTimeout(t *testing.T) {
	const file = "name = \"c\"\n[[group]]\nname = \"g\"\n[[group.resource]]\nname = \"db\"\ntype = \"ocf\"\n" +
		"agent = \"heartbeat:pgsql\"\n"
	got := Diff(mustParse(t, file), mustParse(t, file+"pending_timeout = \"3m\"\n"))
	if want := []string{"group g: resource db: pending_timeout OCF agent default -> 3m"}; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

// fieldsNotInDiff are the fields that Diff need not show: names, which appear as removed and added, and
// derived values.
var fieldsNotInDiff = []string{"Fences.Name", "Groups.GroupPolicy.Name",
	"Timing.RemovalDelay", "Groups.Resources.Probes.UsesOwnAddress", // set per node, never configured
	"Groups.Resources.ResourcePolicy.MonitorOnly", // derived from the type
	"Groups.Resources.AwaitedUnits",               // derived from the dependencies
	"Groups.Resources.IsWebServer",                // derived from the type and the probes
	"Groups.Resources.HeldPorts",                  // derived from the probes
	"Groups.Resources.WebPorts",                   // derived from the probes
	"Groups.Resources.Backends",                   // derived from the dependencies
	"Groups.Resources.MayBeOnMovingDisk",          // derived from the dependencies
	"Groups.Resources.Probes.FailureDelay",        // derived from the timing, the interval and fall
	"Groups.GroupPolicy.PossibleOwners", "Groups.GroupPolicy.Resources", "Groups.GroupPolicy.HasOutsideCheck",
	"Groups.GroupPolicy.StandbysServe", // derived from the resources and the balancers
	"Groups.GroupPolicy.HasVerifyURL",  // derived from VerifyURL
	"Groups.GroupPolicy.Announce",      // derived from AnnounceCommand, AnnounceTimeout and the addresses
	"Groups.GroupPolicy.FailbackTo",    // shown with FailbackFrom
	"Groups.Resources.Spec.EveryNode",  // shown as run_on
	"Groups.Resources.ResourcePolicy.Address", "Groups.Resources.Spec.Group", "Groups.Resources.Spec.Name",
	"Groups.Resources.Spec.FreezeTimeout",
	"Groups.Resources.Spec.PendingTimeout", "Groups.Resources.Spec.KillTimeout", "Groups.Resources.Spec.StateDir",
	"Groups.Resources.Spec.RunDir", "Groups.Resources.Spec.Exclusive", "Groups.Resources.Spec.Probed",
	"Groups.Resources.Spec.ProbeSecrets"}

// The diff is printed and stored in the event log, so it must not contain passwords.
func TestDiffHidesSecrets(t *testing.T) {
	was := flattenProbe(health.Spec{URL: "http://me:old@h/",
		Header: map[string]string{"Authorization": "Basic old"}}).properties
	is := flattenProbe(health.Spec{URL: "http://me:new@h/",
		Header: map[string]string{"Authorization": "Basic new"}}).properties
	env := flattenResource(Resource{Spec: resources.Spec{Env: map[string]string{"DB_PASSWORD": "old"}}}).properties
	for i, p := range append(is, env...) {
		if strings.Contains(p.DisplayValue(), "new") || strings.Contains(p.DisplayValue(), "old") {
			t.Errorf("%s shows %q", p.Name, p.DisplayValue())
		}
		if hidden := p.Name == "url" || p.Name == "header"; i < len(is) && hidden && p.Value == was[i].Value {
			t.Errorf("%s: the change of a hidden value is not seen", p.Name)
		}
	}
}

// `hactl apply` must show every change, because the administrator confirms only what it shows.
func TestDiffCoversEveryField(t *testing.T) {
	base := func() Cluster { return loadFile(t, "testdata/valid-everything.toml") }
	count := 0
	var visit func(get func(c *Cluster) reflect.Value, path string)
	visit = func(get func(c *Cluster) reflect.Value, path string) {
		c := base()
		v := get(&c)
		if slices.Contains(fieldsNotInDiff, path) {
			return
		}
		switch {
		case v.Kind() == reflect.Struct && v.Type() != reflect.TypeFor[netip.Prefix]():
			for i := range v.NumField() {
				name := v.Type().Field(i).Name
				visit(func(c *Cluster) reflect.Value { return get(c).Field(i) }, strings.TrimPrefix(path+"."+name, "."))
			}
			return
		case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct &&
			path != "Groups.Resources.ResourcePolicy.DependsOn":
			visit(func(c *Cluster) reflect.Value { return get(c).Index(0) }, path)
			return
		}
		mutateField(t, path, v)
		count++
		if lines := Diff(base(), c); len(lines) == 0 {
			t.Errorf("a change of %s is not seen", path)
		}
	}
	visit(func(c *Cluster) reflect.Value { return reflect.ValueOf(c).Elem() }, "")
	if count < 70 {
		t.Errorf("only %d fields were changed", count)
	}
}

// mutateField sets v to a different value.
func mutateField(t *testing.T, path string, v reflect.Value) {
	t.Helper()
	switch v.Kind() {
	case reflect.String:
		v.SetString(v.String() + "x")
	case reflect.Int, reflect.Int64:
		v.SetInt(v.Int() + 1)
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.Slice:
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
		if last := v.Index(v.Len() - 1); last.Kind() == reflect.String {
			last.SetString("x")
		}
	case reflect.Map:
		m := reflect.MakeMap(v.Type())
		entry := reflect.New(v.Type().Elem()).Elem()
		if path == "Groups.Resources.Probes.Options" {
			entry.SetString("x") // An empty option is the same as none.
		}
		m.SetMapIndex(reflect.ValueOf("x"), entry)
		v.Set(m)
	case reflect.Pointer:
		e, err := parseExpr("x")
		if err != nil {
			t.Fatal(err)
		}
		v.Set(reflect.ValueOf(e))
	case reflect.Struct:
		v.Set(reflect.ValueOf(netip.MustParsePrefix("10.9.9.9/24")))
	default:
		t.Fatalf("%s: no change for a %s", path, v.Kind())
	}
}

// The event log keeps these lines longer than the old configurations from which a support bundle learns what
// to redact.
func TestDiffShowsOnlyTheHostOfAWebhook(t *testing.T) {
	const text = "name = \"c\"\n[[notify]]\nname = \"ops\"\ntype = \"webhook\"\n" +
		"url = \"https://chat.example/hooks/one\"\nheader = { X-Room = \"one\" }\n"
	got := Diff(mustParse(t, text), mustParse(t, strings.ReplaceAll(text, "one", "two")))
	want := []string{"notify ops: url https://chat.example: a hidden value has changed",
		"notify ops: header X-Room: a hidden value has changed"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestChangedGroups(t *testing.T) {
	group := func(name string) string {
		return "[[group]]\nname = \"" + name + "\"\n[[group.resource]]\nname = \"app\"\ntype = \"systemd\"\nunit = \"" + name + "\"\n"
	}
	file := "name = \"c\"\n" + group("same") + group("changed")
	next := "timing = \"lan\"\n" + file + "probe = [{ type = \"tcp\", port = 80 }]\n" + group("added")
	if got := ChangedGroups(mustParse(t, file), mustParse(t, next)); !slices.Equal(got, []string{"changed"}) {
		t.Errorf("got %q", got)
	}
}
