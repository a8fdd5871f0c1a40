package config

import (
	"fmt"
	"strings"
	"testing"

	"hacluster/resources"
)

const onDisk = `
name = "idm"
[[fence]]
name = "bmc"
agent = "fence_ipmilan"
nodes = { n1 = {} }
[[group]]
name = "db"
[[group.resource]]
name = "disk"
type = "ocf"
agent = "heartbeat:Filesystem"
params = { device = "/dev/sdb1", directory = "/srv", fstype = "ext4" }
`

// Two nodes that write to one disk destroy its data, and a frozen node flushes its buffers when it resumes.
func TestSharedDeviceRequiresFencingOrWatchdog(t *testing.T) {
	for name, c := range map[string]struct {
		old, new  string
		unguarded []string
		want      string // empty if the file is valid
	}{
		"a fence device for one, a watchdog for the other": {"", "", []string{"n1"}, ""},
		"neither for one": {"", "", []string{"n1", "n2"}, "n2 could keep writing"},
		"only the other may own it": {`fstype = "ext4" }`, "fstype = \"ext4\" }\npossible_owners = [\"n1\"]",
			[]string{"n1", "n2"}, ""},
		"its server decides": {`"ext4"`, `"nfs"`, []string{"n1", "n2"}, ""},
		"two may have it":    {`fstype = "ext4" }`, "fstype = \"ext4\" }\nexclusive = false", []string{"n1", "n2"}, ""},
		"named by its path":  {"heartbeat:Filesystem", "/opt/ocf/Filesystem", []string{"n2"}, "n2 could keep writing"},
		"on every node": {`fstype = "ext4" }`, "fstype = \"ext4\" }\nrun_on = \"every-node\"", nil,
			"write to the device at the same time"},
		"on every node, on purpose": {`fstype = "ext4" }`,
			"fstype = \"gfs2\" }\nrun_on = \"every-node\"\nexclusive = false", nil, ""},
		"in a second group": {`"ext4" }`, `"ext4" }` + strings.Replace(onDisk[strings.Index(onDisk, "\n[[group]]"):],
			`"db"`, `"copy"`, 1), nil, `group "db" also uses device /dev/sdb1`},
		"in a second group, and only one says so": {`"ext4" }`, "\"ext4\" }\nexclusive = false" + strings.Replace(
			onDisk[strings.Index(onDisk, "\n[[group]]"):], `"db"`, `"copy"`, 1), nil, `group "db" also uses device`},
		"another agent":        {"Filesystem", "pgsql", []string{"n1", "n2"}, ""},
		"a group of volumes":   {"Filesystem", "LVM-activate", []string{"n2"}, "n2 could keep writing"},
		"nobody has said that": {"", "", nil, ""},
	} {
		text := strings.Replace(onDisk, c.old, c.new, 1)
		if strings.Contains(text, "every-node") {
			text = strings.Replace(text, `name = "db"`, "name = \"db\"\nstandby = \"hot\"", 1)
		}
		_, err := ParseCluster("x.toml", []byte(text), Environment{WithoutWatchdog: c.unguarded})
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

func TestAgentErrorsHaveLineNumbers(t *testing.T) {
	_, err := ParseCluster("x.toml", []byte(onDisk), Environment{AgentErrors: map[ResourceID][]resources.AgentProblem{{"db", "disk"}: {
		{Key: "params", Param: "device", Reason: "is wrong", Hint: "fix it"}, {Key: "agent", Reason: "is absent",
			Hint: "install it"}}}})
	want := "x.toml:12: group.resource.agent: is absent. Install it\n" +
		"x.toml:13: group.resource.params.device: is wrong. Fix it"
	if err == nil || err.Error() != want {
		t.Errorf("got\n%v\nwant\n%s", err, want)
	}
}

// A VIP must expire even if its node is frozen, which an OCF agent cannot ensure.
func TestIPaddrAgentBecomesAddressResource(t *testing.T) {
	c := mustParse(t, `
name = "idm"
[[group]]
name = "db"
[[group.resource]]
name = "db"
type = "ocf"
agent = "ocf:heartbeat:pgsql"
[[group.resource]]
name = "vip"
type = "ocf"
agent = "ocf:heartbeat:IPaddr2"
params = { ip = "10.0.0.5", cidr_netmask = "255.255.254.0", nic = "eth1" }
`)
	db, vip := c.Groups[0].Resources[0], c.Groups[0].Resources[1]
	if vip.Spec.Kind != resources.KindAddress || vip.Spec.Address.String() != "10.0.0.5/23" ||
		vip.Spec.Interface != "eth1" ||
		!vip.ResourcePolicy.Address || vip.Exclusive || vip.DependsOn == nil {
		t.Errorf("%+v", vip)
	}
	if db.Spec.Agent.Name != "heartbeat:pgsql" || !db.Exclusive || db.Spec.PendingTimeout != 0 || db.PendingTimeout == 0 {
		t.Errorf("%+v", db)
	}
}

// Named by its path, IPaddr2 would bypass the kernel lease. A file that is already applied must still be
// readable.
func TestStockAgentPathIsRejected(t *testing.T) {
	for _, path := range []string{"/usr/lib/ocf/resource.d/heartbeat/IPaddr2", "/lib/ocf/resource.d/heartbeat//IPaddr2"} {
		text := []byte(strings.Replace(onDisk, "heartbeat:Filesystem", path, 1))
		if _, err := ParseCluster("x.toml", text, Environment{}); !strings.Contains(fmt.Sprint(err), `Use "heartbeat:IPaddr2"`) {
			t.Errorf("%s: %v", path, err)
		}
		if _, err := ParseCluster("x.toml", text, Environment{AlreadyApplied: true}); err != nil {
			t.Errorf("%s, in force: %v", path, err)
		}
	}
}

// S1: an address that an OCF agent adds does not expire with the lease.
func TestOCFAgentsThatAddAnIPAddressAreRefused(t *testing.T) {
	for agent, refused := range map[string]bool{
		"heartbeat:aws-vpc-move-ip": true, "heartbeat:aliyun-vpc-move-ip": true, "heartbeat:gcp-vpc-move-ip": true,
		"heartbeat:ocivip": true, "heartbeat:powervs-move-ip": true, "ocf:heartbeat:VIPArip": true,
		"aliyun:aliyun-vpc-move-ip": true, "/opt/agents/ocivip": true, "local:IPaddr2": true,
		"heartbeat:gcp-vpc-move-route": true, "heartbeat:awsvip": false, "heartbeat:pgsql": false,
	} {
		text := strings.Replace(onDisk, "heartbeat:Filesystem", agent, 1)
		_, err := ParseCluster("x.toml", []byte(text), Environment{})
		if (err != nil) != refused || refused && !strings.HasPrefix(err.Error(), "x.toml:12: group.resource.agent: ") {
			t.Errorf("%s: got %v, want refused = %t", agent, err, refused)
		}
	}
}
