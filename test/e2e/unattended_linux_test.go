//go:build release

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var debFlag = flag.String("e2e.deb", "", "install this package instead of building one")

// buildDeb returns the content of a package from the release script.
var buildDeb = sync.OnceValues(func() ([]byte, error) {
	if *debFlag != "" {
		return os.ReadFile(*debFlag)
	}
	dir, err := os.MkdirTemp("", "had-package-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	out, err := exec.Command("../../scripts/package", "-o", dir, "-only", "linux/"+runtime.GOARCH, "2.0.0").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	return os.ReadFile(filepath.Join(dir, "had_2.0.0_"+runtime.GOARCH+".deb"))
})

// automationLab has nodes with Apache, on which had is not installed yet.
type automationLab struct {
	*Cluster
	ctx context.Context
	t   *testing.T
	deb []byte
}

func newAutomationLab(t *testing.T) automationLab {
	t.Helper()
	deb, err := buildDeb()
	if err != nil {
		t.Fatal(err)
	}
	c, ctx := startSystemdTestCluster(t, Options{OnlyBoot: true, Automation: true, Service: "apache2"})
	l := automationLab{Cluster: c, ctx: ctx, t: t, deb: deb}
	for _, node := range members {
		l.must(c.configureApache(ctx, node))
	}
	return l
}

func (l automationLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// sh runs a script on a node and returns its output. The script must succeed.
func (l automationLab) sh(node, script string) string {
	l.t.Helper()
	out, err := l.Shell(l.ctx, node, "sh", "-ec", script)
	l.must(err)
	return out
}

// adaptExample replaces the addresses and the service of an example with those of the lab.
func (l automationLab) adaptExample(path string, more ...string) string {
	l.t.Helper()
	text, err := os.ReadFile(filepath.Join(moduleRoot(), "examples", path))
	l.must(err)
	return strings.NewReplacer(append(more, "10.0.0.11", l.addr("tomcat1"), "10.0.0.12", l.addr("tomcat2"),
		"10.0.0.13", l.addr("witness"), "10.0.0.5/24", l.VIP.String(), "idm", Group,
		TomcatUnit, ApacheUnit, `type = "tomcat"`, `type = "systemd"`)...).Replace(string(text))
}

// wipe turns a node into a machine on which had was never installed, without the cluster's knowledge.
func (l automationLab) wipe(node string) { l.sh(node, "dpkg --purge had") }

func (l automationLab) expectNoNodeFiles(node string) {
	l.t.Helper()
	l.sh(node, "test ! -e /etc/had/had.toml")
}

// All nodes boot with the cloud-init example. Later the first node is rebuilt from the same data.
func TestCloudInitFormsCluster(t *testing.T) {
	t.Parallel()
	l := newAutomationLab(t)
	out, err := exec.Command(filepath.Join(l.Bin, "hactl"), strings.Fields(
		"token prepare --member tomcat1 --member tomcat2 --witness witness -o json")...).Output()
	l.must(err)
	var tokens map[string]string
	l.must(json.Unmarshal(out, &tokens))

	const seed = "/var/lib/cloud/seed/nocloud/"
	var booting sync.WaitGroup
	for _, node := range Nodes {
		userData := l.adaptExample("cloud-init/user-data.yaml", "SETUP_TOKEN", tokens[nodeRole(node)+"_token"],
			"PACKAGE_URL", "file:///root/had.deb")
		s := l.System(node)
		l.must(errors.Join(s.WriteFile("/root/had.deb", l.deb, 0o644), s.WriteFile(seed+"user-data", []byte(userData), 0o600),
			s.WriteFile(seed+"meta-data", fmt.Appendf(nil, "instance-id: %s\nlocal-hostname: %[1]s\n", node), 0o600),
			s.WriteFile("/etc/cloud/cloud.cfg.d/lab.cfg", []byte(labCloudConfig), 0o644)))
	}
	for _, node := range Nodes {
		booting.Go(func() {
			if err := l.reboot(l.ctx, node, "systemctl", "reboot"); err != nil {
				t.Error(err)
			}
		})
	}
	booting.Wait()
	for _, node := range Nodes {
		t.Logf("%s:\n%s", node, l.sh(node, "sed -n '/Setting up had/,$p' /var/log/cloud-init-output.log"))
		l.sh(node, "cloud-init status --long; cloud-init status | grep -x 'status: done'")
	}
	l.must(l.WaitReady(l.ctx))
	t.Log("\n" + l.sh("tomcat1", "hactl token list"))

	setUp := map[string]string{
		"tomcat1": "hactl init --cluster " + Group + " --address " + l.addr("tomcat1") + " --token-file /root/had-setup/token",
		"tomcat2": "hactl join " + l.addr("tomcat1") + " --token-file /root/had-setup/token",
		"witness": "hactl join " + l.addr("tomcat1") + " --token-file /root/had-setup/token",
	}
	for node, command := range setUp {
		l.sh(node, command+` -o json | grep '"unchanged": true'`)
	}
	// hactl must be able to connect as soon as systemd reports the start.
	l.sh("witness", "for i in 1 2 3 4 5; do systemctl stop had; rm -f /run/had/had.sock; systemctl start had; test -S /run/had/had.sock; done")
	l.must(l.WaitReady(l.ctx))

	l.wipe("tomcat1")
	l.sh("tomcat1", "dpkg --install /root/had.deb")
	t.Log(l.sh("tomcat1", setUp["tomcat1"]+" --timeout 5s || test $? = 124"))
	l.expectNoNodeFiles("tomcat1")

	// The token works only once for each node.
	l.wipe("witness")
	l.sh("witness", "dpkg --install /root/had.deb")
	t.Log(l.sh("witness", "hactl join "+l.addr("tomcat2")+" --token-file /root/had-setup/token --timeout 1m || test $? = 1"))
	l.expectNoNodeFiles("witness")
}

// labCloudConfig leaves the network to the lab, and turns off the modules that the example does not need.
const labCloudConfig = `network: {config: disabled}
datasource_list: [NoCloud, None]
cloud_init_modules: [write-files]
cloud_config_modules: [runcmd]
cloud_final_modules: [scripts-user]
`

// nsenterAsSSH replaces ssh for Ansible. Its last arguments are the PID of a node's systemd and a shell command.
const nsenterAsSSH = `#!/bin/sh
for argument; do pid=$command; command=$argument; done
exec nsenter --target "$pid" --mount --uts --ipc --net --pid --cgroup --root --wd \
	env -i HOME=/root LANG=C.UTF-8 PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -c "$command"
`

// copyAnsibleExample returns a directory with the example, adapted to the lab.
func (l automationLab) copyAnsibleExample() (dir string) {
	dir = l.t.TempDir()
	l.must(os.CopyFS(dir, os.DirFS(filepath.Join(moduleRoot(), "examples", "ansible"))))
	l.must(os.Mkdir(filepath.Join(dir, "host_vars"), 0o755))
	files := map[string]string{"had.deb": string(l.deb), "ssh": nsenterAsSSH,
		"inventory.yml": l.adaptExample("ansible/inventory.yml"), "cluster.toml": l.adaptExample("ansible/cluster.toml")}
	for _, node := range Nodes {
		files["host_vars/"+node] = fmt.Sprintf("ansible_host: '%d'\nansible_user: root\n", l.System(node).PID())
	}
	for name, text := range files {
		l.must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755))
	}
	return dir
}

func ansibleCommand(t *testing.T, dir, program string, args ...string) *exec.Cmd {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skip("needs ", program)
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "HOME="+t.TempDir(), "LC_ALL=C.UTF-8", "ANSIBLE_SSH_EXECUTABLE="+filepath.Join(dir, "ssh"),
		"ANSIBLE_PIPELINING=1", "ANSIBLE_SSH_TRANSFER_METHOD=piped", "ANSIBLE_SSH_USETTY=0",
		"ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3")
	return cmd
}

func TestAnsibleRolePassesLint(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() // ansible-lint writes a cache into the project.
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(moduleRoot(), "examples", "ansible"))); err != nil {
		t.Fatal(err)
	}
	out, err := ansibleCommand(t, dir, "ansible-lint", "--offline", "--strict", "--profile", "production", "site.yml").CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// The role forms a cluster through firewalld, changes nothing in its second run, and never creates a second cluster.
func TestAnsibleRole(t *testing.T) {
	t.Parallel()
	l := newAutomationLab(t)
	for _, node := range Nodes {
		l.sh(node, "systemctl start firewalld; firewall-cmd --state")
	}
	dir := l.copyAnsibleExample()
	play := func(wantSuccess bool, more ...string) string {
		t.Helper()
		started := time.Now()
		out, err := ansibleCommand(t, dir, "ansible-playbook", append(more, "-i", "inventory.yml", "site.yml")...).CombinedOutput()
		if (err == nil) != wantSuccess {
			t.Fatalf("%v\n%s", err, out)
		}
		t.Logf("%s\n%s", time.Since(started).Round(time.Second),
			strings.Join(regexp.MustCompile(`(?m)^(fatal: .*|\w+ +: ok=.*)$`).FindAllString(string(out), -1), "\n"))
		return string(out)
	}
	play(true)
	l.must(l.WaitReady(l.ctx))
	l.sh("witness", fmt.Sprintf("curl --fail --max-time 30 http://%s:%d/", l.VIP.Addr(), Port))
	if out := play(true); strings.Count(out, " changed=0 ") != len(Nodes) {
		t.Errorf("the second run has changed something:\n%s", out)
	}

	l.wipe("tomcat1")
	for want, args := range map[string][]string{"one may already exist": {"--limit", "tomcat1"}, "hactl token --rejoin tomcat1": nil} {
		if out := play(false, args...); !strings.Contains(out, want) {
			t.Errorf("a rebuilt first node does not fail with %q:\n%s", want, out)
		}
		l.expectNoNodeFiles("tomcat1")
	}
}

// firewalld, ufw and NetworkManager must leave the virtual IP and the nftables filter alone. had would restore both, so the
// test checks that they were never removed. Requests may fail, because a firewall drops new connections while it reloads.
func TestFirewalldAndNetworkManagerLeaveVIPAlone(t *testing.T) {
	t.Parallel()
	l := newAutomationLab(t)
	deb := filepath.Join(t.TempDir(), "had.deb")
	l.must(os.WriteFile(deb, l.deb, 0o644))
	l.opts.Package = deb
	for _, node := range members {
		l.sh(node, fmt.Sprintf(`systemctl start NetworkManager
			nmcli connection add type ethernet con-name lan ifname eth0 ipv6.method ignore ipv4.method manual ipv4.addresses %s/%d
			nmcli connection up lan`, l.addr(node), l.VIP.Bits()))
		l.must(l.installPrograms(l.ctx, node))
		l.sh(node, "firewall-offline-cmd --add-service=had; firewall-offline-cmd --add-port=8080/tcp; systemctl start firewalld")
	}
	for _, node := range Nodes {
		l.must(l.setUpNode(l.ctx, node))
	}
	l.must(l.System(Nodes[0]).WriteFile("/root/cluster.toml", []byte(l.adaptExample("minimal/cluster.toml")), 0o644))
	l.sh(Nodes[0], "hactl apply /root/cluster.toml")
	owner := l.readyOwner(l.ctx, t)
	l.must(l.StartInstruments())

	// The kernel gives a table a new handle when it is created again.
	filterTables := func() (tables []string) {
		for _, node := range members {
			tables = append(tables, l.sh(node, "nft --handle list ruleset 2>&1 | grep '^table [a-z]* had '"))
		}
		return tables
	}
	runOnMembers := func(command string, mayRemoveVIP bool) {
		l.must(l.waitSteady(l.ctx, time.Now()))
		before, since := filterTables(), l.Client.Mark()
		for _, node := range members {
			l.sh(node, command)
		}
		l.must(l.waitSteady(l.ctx, time.Now()))
		outcome, err := l.measureOutcome(l.ctx, Outcome{Fault: command}, since)
		l.must(err)
		assigned, err := l.Observer.Report(since)
		l.must(err)
		t.Logf("%s: longest gap %s, %d requests failed", command, outcome.Outage.Round(time.Millisecond), outcome.Failed)
		if len(assigned.Timeline) > 0 && !mayRemoveVIP || outcome.To != owner || outcome.Violation() != "" {
			t.Errorf("%s: owner %s, changes of the virtual IP: %+v %s", command, outcome.To, assigned.Timeline, outcome.Violation())
		}
		if after := filterTables(); !slices.Equal(before, after) {
			t.Errorf("%s: the nftables filter was %q and is now %q", command, before, after)
		}
	}
	switchover := Scenario{Name: "switchover", MovesGroup: true, Inject: moveGroup}

	for _, command := range []string{"firewall-cmd --reload", "firewall-cmd --complete-reload", "systemctl restart firewalld",
		"systemctl reload NetworkManager", "nmcli connection reload", "systemctl restart NetworkManager"} {
		runOnMembers(command+"; firewall-cmd --state; nm-online --wait-for-startup --quiet", false)
	}
	l.checkScenario(l.ctx, t, switchover)
	owner = l.readyOwner(l.ctx, t)

	// ufw replaces firewalld, with the rules of the manual.
	for _, node := range members {
		l.sh(node, "systemctl stop firewalld; ufw allow 8080/tcp")
		for _, peer := range Nodes {
			l.sh(node, fmt.Sprintf("ufw allow from %[1]s to any port 7400:7401 proto tcp; ufw allow from %[1]s to any port 7401 proto udp", l.addr(peer)))
		}
	}
	for _, command := range []string{"ufw --force enable", "ufw reload"} {
		runOnMembers(command+"; ufw status | grep 'Status: active'", false)
	}
	l.checkScenario(l.ctx, t, switchover)
	owner = l.readyOwner(l.ctx, t)

	// As on Ubuntu, netplan uses systemd-networkd. It removes each address that it does not know, and had restores the VIP.
	for _, node := range members {
		plan := fmt.Sprintf("network: {version: 2, ethernets: {eth0: {addresses: [%s/%d]}}}\n", l.addr(node), l.VIP.Bits())
		l.must(l.System(node).WriteFile("/etc/netplan/lan.yaml", []byte(plan), 0o600))
		l.sh(node, "ln -sf /bin/true /usr/bin/udevadm") // A node of the lab runs no udev, which netplan needs only to rename interfaces.
		l.sh(node, "systemctl stop NetworkManager; netplan generate; systemctl unmask systemd-networkd")

		// NetworkManager leaves its address with the flag noprefixroute, and networkd would remove the route that belongs to it.
		l.sh(node, fmt.Sprintf("ip address delete %s/%d dev eth0; systemctl restart systemd-networkd", l.addr(node), l.VIP.Bits()))
	}
	runOnMembers("netplan apply", true)
}
