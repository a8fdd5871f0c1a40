package main

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// pacemaker runs with corosync on all three nodes; the third only votes. The service is a clone on both
// members, and the VIP is colocated with it. Fencing is off, so the results do not include the delay of a
// fence device.
type pacemaker struct {
	baseSystem
	totem           string // additional lines for the totem section of corosync.conf
	monitorInterval string
	monitorTimeout  string
	reactionTime    time.Duration
	nodes           map[string]*lab.Container
}

// newPacemaker returns the constructor for one of two configurations. The default uses the settings of the
// packages and the values that the resource agents recommend. The fast one has a token timeout of 300 ms and
// monitors the service every second, with a timeout of one second.
func newPacemaker(name string) func(string) System {
	return func(bin string) System {
		p := &pacemaker{baseSystem: baseSystem{bin: bin}, monitorInterval: "10s", monitorTimeout: "20s", reactionTime: 15 * time.Second}
		if name == PacemakerFast {
			p.totem = "  token: 300\n"
			p.monitorInterval, p.monitorTimeout = "1s", "1s"
			p.reactionTime = 6 * time.Second
		}
		return p
	}
}

// pacemakerDaemons are the daemons of Pacemaker and corosync.
var pacemakerDaemons = []string{"pacemakerd", "corosync", "pacemaker-based", "pacemaker-fenced", "pacemaker-execd",
	"pacemaker-attrd", "pacemaker-schedulerd", "pacemaker-controld"}

func (p *pacemaker) MaxReactionTime() time.Duration { return p.reactionTime }

// corosyncConf returns the corosync.conf of a node. Only the log file differs between nodes.
func (p *pacemaker) corosyncConf(node string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "totem {\n  version: 2\n  cluster_name: bench\n  transport: knet\n  crypto_cipher: none\n"+
		"  crypto_hash: none\n%s}\n", p.totem)
	b.WriteString("quorum {\n  provider: corosync_votequorum\n}\nnodelist {\n")
	for i, name := range e2e.Nodes {
		fmt.Fprintf(&b, "  node {\n    ring0_addr: %s\n    name: %s\n    nodeid: %d\n  }\n",
			p.testbed.Lab.Node(name).Addr(0), name, i+1)
	}
	fmt.Fprintf(&b, "}\nlogging {\n  to_stderr: no\n  to_syslog: no\n  to_logfile: yes\n  logfile: %s\n"+
		"  timestamp: hires\n}\n", p.testbed.Lab.Node(node).Path("log", "corosync.log"))
	return b.String()
}

// bootScript is PID 1 of a node. It hides the host's state directories, starts the daemons and outlives them.
const bootScript = `#!/bin/sh
set -e
etc=$1 log=$2 node=$3
hostname "$node"
for d in /run /dev/shm /var/log /var/lib/corosync /var/lib/pacemaker; do mount -t tmpfs tmpfs $d; done
mkdir -p /run/lock /run/resource-agents /run/crm /var/log/corosync /var/log/pacemaker
mkdir -p /var/lib/pacemaker/blackbox /var/lib/pacemaker/cib /var/lib/pacemaker/cores /var/lib/pacemaker/pengine
chown -R hacluster:haclient /run/crm /var/lib/pacemaker /var/log/pacemaker
chmod 750 /run/crm /var/lib/pacemaker /var/lib/pacemaker/*
mount --bind "$etc/corosync.conf" /etc/corosync/corosync.conf
mkdir /run/ocf
mount --bind /usr/lib/ocf/resource.d /run/ocf
mount -t tmpfs tmpfs /usr/lib/ocf/resource.d
ln -s /run/ocf/heartbeat /usr/lib/ocf/resource.d/heartbeat
mkdir /usr/lib/ocf/resource.d/bench
cp "$etc/agent" /usr/lib/ocf/resource.d/bench/service
export PCMK_logfile=$log/pacemaker.log PCMK_logfacility=none
corosync -f &
until corosync-cfgtool -s >/dev/null 2>&1; do sleep 0.1; done
pacemakerd -f &
set +e
while :; do sleep 1000; done
`

// ocfAgent returns the OCF agent of the test service. Like the agent of a web server, it monitors by sending
// a request.
func (p *pacemaker) ocfAgent(node string) string {
	return fmt.Sprintf(`#!/bin/sh
service=%s
running() { pid=$(cat /run/service.pid 2>/dev/null) && kill -0 "$pid" 2>/dev/null; }
case $1 in
start)
  running && exit 0
  "$service" -name %s -listen :%d >/run/service.log 2>&1 &
  echo $! >/run/service.pid
  until curl -sf -o /dev/null -m 1 http://127.0.0.1:%[3]d/; do sleep 0.05; done ;;
stop)
  running || exit 0
  kill -9 "$pid"
  while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done
  rm -f /run/service.pid ;;
monitor)
  running || exit 7
  curl -sf -o /dev/null http://127.0.0.1:%[3]d/ || exit 1 ;;
meta-data)
  cat <<END
<?xml version="1.0"?>
<resource-agent name="service" version="1"><version>1.0</version>
<longdesc lang="en">test</longdesc><shortdesc lang="en">test</shortdesc>
<parameters/>
<actions>
<action name="start" timeout="20s"/>
<action name="stop" timeout="20s"/>
<action name="monitor" timeout="%[4]s" interval="%[5]s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
END
  ;;
*) exit 3 ;;
esac
exit 0
`, p.servicePath(node), node, e2e.Port, p.monitorTimeout, p.monitorInterval)
}

func crmConfig(stopped bool) string {
	return fmt.Sprintf(`<crm_config><cluster_property_set id="options">`+
		`<nvpair id="o1" name="stonith-enabled" value="false"/>`+
		`<nvpair id="o2" name="stop-all-resources" value="%t"/></cluster_property_set></crm_config>`, stopped)
}

// cibSection is a part of Pacemaker's cluster information base (CIB).
type cibSection struct{ scope, xml string }

// cibSections returns the sections of the cluster configuration, in the order in which to load them.
func (p *pacemaker) cibSections() []cibSection {
	var witnessBans strings.Builder
	for _, r := range []string{"vip", "service-clone"} {
		fmt.Fprintf(&witnessBans, `<rsc_location id="%s-away" rsc="%s" node="witness" score="-INFINITY"/>`, r, r)
	}
	return []cibSection{
		{"crm_config", crmConfig(true)}, // Start nothing until the constraints are loaded.
		{"resources", fmt.Sprintf(
			`<resources><primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2"><instance_attributes id="vip-a">`+
				`<nvpair id="v1" name="ip" value="%s"/><nvpair id="v2" name="cidr_netmask" value="%d"/>`+
				`<nvpair id="v3" name="nic" value="eth0"/></instance_attributes>`+
				`<meta_attributes id="vip-m"><nvpair id="v7" name="resource-stickiness" value="100"/></meta_attributes>`+
				`<operations><op id="v4" name="monitor" interval="%[3]s" timeout="20s"/>`+
				`<op id="v5" name="start" interval="0" timeout="20s"/>`+
				`<op id="v6" name="stop" interval="0" timeout="20s"/></operations></primitive>`+
				`<clone id="service-clone"><primitive id="service" class="ocf" provider="bench" type="service"><operations>`+
				`<op id="s1" name="monitor" interval="%[3]s" timeout="%[4]s"/>`+
				`<op id="s2" name="start" interval="0" timeout="20s"/>`+
				`<op id="s3" name="stop" interval="0" timeout="20s"/></operations></primitive></clone></resources>`,
			p.testbed.VIP.Addr(), p.testbed.VIP.Bits(), p.monitorInterval, p.monitorTimeout)},
		{"constraints", `<constraints>` + witnessBans.String() +
			`<rsc_colocation id="with" rsc="vip" with-rsc="service-clone" score="INFINITY"/>` +
			`<rsc_order id="after" first="service-clone" then="vip"/></constraints>`},
		{"crm_config", crmConfig(false)},
	}
}

func (p *pacemaker) Start(ctx context.Context) (*Testbed, error) {
	p.nodes = map[string]*lab.Container{}
	if err := p.createLab(ctx); err != nil {
		return nil, err
	}
	for _, node := range e2e.Nodes {
		if err := p.startNode(ctx, node); err != nil {
			return nil, err
		}
	}
	// cibadmin fails until the cluster has formed, so retry it.
	for _, section := range p.cibSections() {
		last := ""
		if err := poll(ctx, 2*readyTimeout, func() bool {
			out, err := p.command(ctx, e2e.Nodes[0], "cibadmin", "--replace", "--scope", section.scope, "--xml-text", section.xml)
			last = out
			return err == nil
		}); err != nil {
			return nil, fmt.Errorf("configuring %s: %s: %w%s", section.scope, last, err, p.logTails())
		}
	}
	if err := p.WaitReady(ctx); err != nil {
		return nil, err
	}
	return p.testbed, p.testbed.startInstruments()
}

// startNode writes the files of a node and boots it.
func (p *pacemaker) startNode(ctx context.Context, node string) (err error) {
	n := p.testbed.Lab.Node(node)
	for name, text := range map[string]string{"corosync.conf": p.corosyncConf(node),
		"agent": p.ocfAgent(node), "boot": bootScript} {
		if err := os.WriteFile(n.Path("etc", name), []byte(text), 0o755); err != nil {
			return err
		}
	}
	p.nodes[node], err = n.StartContainer(ctx, lab.ProcOptions{Name: "boot",
		Args: []string{"sh", n.Path("etc", "boot"), n.Path("etc"), n.Path("log"), node}})
	return err
}

// command runs a program on a node and returns its combined output.
func (p *pacemaker) command(ctx context.Context, node string, args ...string) (string, error) {
	c := p.nodes[node]
	if c == nil {
		return "", errors.New("no container on " + node)
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	var out bytes.Buffer
	cmd := c.Command(ctx, args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s on %s: %w: %s", strings.Join(args, " "), node, err,
			strings.TrimSpace(out.String()))
	}
	return out.String(), nil
}

// crmStatus is the relevant part of the XML output of crm_mon.
type crmStatus struct {
	Nodes []struct {
		Name    string `xml:"name,attr"`
		Online  bool   `xml:"online,attr"`
		Pending bool   `xml:"pending,attr"`
	} `xml:"nodes>node"`
	Resources []crmResource `xml:"resources>resource"`
	Clones    []struct {
		Resources []crmResource `xml:"resource"`
	} `xml:"resources>clone"`
}

type crmResource struct {
	ID     string `xml:"id,attr"`
	Role   string `xml:"role,attr"`
	Failed bool   `xml:"failed,attr"`
	Nodes  []struct {
		Name string `xml:"name,attr"`
	} `xml:"node"`
}

// notReadyReason returns "" if all nodes are online and all resources run. Otherwise it describes the
// cluster's state.
func (m crmStatus) notReadyReason() string {
	online, serving, owners := 0, 0, 0
	for _, n := range m.Nodes {
		if n.Online && !n.Pending {
			online++
		}
	}
	for _, c := range m.Clones {
		for _, r := range c.Resources {
			if r.ID == "service" && r.Role == "Started" && !r.Failed {
				serving += len(r.Nodes)
			}
		}
	}
	for _, r := range m.Resources {
		if r.ID == "vip" && r.Role == "Started" && !r.Failed {
			owners += len(r.Nodes)
		}
	}
	if online == len(e2e.Nodes) && serving == len(members) && owners == 1 {
		return ""
	}
	return fmt.Sprintf("%d nodes online, the service runs on %d, %d have the address", online, serving, owners)
}

// WaitReady waits until every node reports a healthy cluster and exactly one node has the VIP.
func (p *pacemaker) WaitReady(ctx context.Context) error {
	reason := ""
	if err := poll(ctx, 3*readyTimeout, func() bool {
		for _, node := range e2e.Nodes {
			out, err := p.command(ctx, node, "crm_mon", "--output-as=xml")
			if err != nil {
				reason = err.Error()
				return false
			}
			m := crmStatus{}
			if err := xml.Unmarshal([]byte(out), &m); err != nil {
				reason = err.Error()
				return false
			}
			if w := m.notReadyReason(); w != "" {
				reason = node + " sees " + w
				return false
			}
		}
		_, err := p.Owner(ctx)
		return err == nil
	}); err != nil {
		return fmt.Errorf("it is not ready: %s: %w%s", reason, err, p.logTails())
	}
	return nil
}

func (p *pacemaker) Inject(ctx context.Context, scenario, owner string) error {
	daemons := func() []int { return p.findProcesses(owner, pacemakerDaemons...) }
	switch scenario {
	case Switchover:
		_, err := p.command(ctx, "witness", "crm_resource", "--move", "--resource", "vip", "--node", e2e.OtherMember(owner))
		return err
	case DaemonsKilled: // Freeze the daemons first, so that none can restart another.
		pids := daemons()
		return errors.Join(p.signalAll(owner, pids, (*lab.Node).Freeze), p.signalAll(owner, pids, (*lab.Node).Kill9))
	case DaemonsFrozen:
		return p.signalAll(owner, daemons(), (*lab.Node).Freeze)
	}
	return p.injectCommonFault(scenario, owner)
}

func (p *pacemaker) Repair(ctx context.Context, scenario, owner string) error {
	n := p.testbed.Lab.Node(owner)
	switch scenario {
	case Switchover:
		_, err := p.command(ctx, "witness", "crm_resource", "--clear", "--resource", "vip")
		return err
	case ServiceKilled, ServiceFrozen: // Pacemaker has restarted the service. Clear its failure history.
		_, err := p.command(ctx, "witness", "crm_resource", "--cleanup")
		return err
	case DaemonsFrozen:
		return p.signalAll(owner, p.findProcesses(owner, pacemakerDaemons...), (*lab.Node).Thaw)
	case DaemonsKilled: // Reboot the node to remove what the daemons left behind.
		if err := n.PowerCut(); err != nil {
			return err
		}
		fallthrough
	case PowerCut:
		return errors.Join(n.PowerOn(), p.startNode(ctx, owner))
	}
	return p.testbed.repairNetwork(owner)
}
