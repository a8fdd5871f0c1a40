//go:build release

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/test/lab"
)

// incidents is in the order of docs/incidents.md.
var incidents = []incident{
	// This one must be first. It causes no outage, so `hactl why` would report the outage of the previous
	// incident.
	{name: "firewall",
		wantPhrases: []string{"do not get through", "none", "allow them in the firewall of tomcat1"},
		description: "A firewall was loaded on tomcat1 that closes the ports of `had`.",
		inject: func(r *incidentCluster) {
			r.loadFirewall(r.ctx, r.t, "tomcat1")
			r.waitWarning(":7400")
		}, repair: func(r *incidentCluster) {
			r.must(r.Lab.Node("tomcat1").Command(r.ctx, "nft", "delete", "table", "inet", "hostfw").Run())
			r.waitForGroup("the warning is gone", func(st api.Status, _ api.GroupStatus) bool { return len(st.Warnings) == 0 })
		}},
	{name: "killed",
		wantPhrases: []string{"killed by SIGKILL", "when it went from tomcat1 to tomcat2", "nothing: all is well now"},
		description: "Tomcat on tomcat1 was killed by `kill -9`.", inject: func(r *incidentCluster) {
			r.must(r.signalService("tomcat1", (*lab.Node).Kill9))
			r.waitOnlineOn("tomcat2", true)
		}},
	{name: "hangs",
		wantPhrases: []string{"hung: ajp did not answer", "when it went from tomcat1 to tomcat2", "the cluster restarts it"},
		description: "Tomcat on tomcat1 answered nobody any more.", inject: func(r *incidentCluster) {
			r.must(r.signalService("tomcat1", (*lab.Node).Freeze))
			r.waitOnlineOn("tomcat2", false)
		}, repair: func(r *incidentCluster) { r.must(r.signalService("tomcat1", (*lab.Node).Thaw)) }},
	{name: "memory",
		wantPhrases: []string{"java.lang.OutOfMemoryError", "when it went from tomcat1 to tomcat2", "nothing: all is well now"},
		description: "Tomcat on tomcat1 ran out of memory and ended, as `-XX:+ExitOnOutOfMemoryError` has it.",
		inject: func(r *incidentCluster) {
			r.sh("tomcat1", "curl -s http://127.0.0.1:8080/out-of-memory || true")
			r.waitOnlineOn("tomcat2", true)
		}},
	{name: "port",
		wantPhrases: []string{"killed by SIGKILL", "when it went from tomcat1 to tomcat2", "address already in use"},
		description: "Tomcat on tomcat1 was killed, and a Tomcat that somebody had started by hand took its port.",
		inject: func(r *incidentCluster) {
			r.sh("tomcat1", "systemd-run --quiet --unit=by-hand sh -c "+
				"'until /usr/local/bin/testservice -name by-hand -listen :8080 -ajp :8009; do :; done'")
			r.must(r.signalService("tomcat1", (*lab.Node).Kill9))
			r.waitOnlineOn("tomcat2", false)
			r.waitStandbyReason("in use")
		}, repair: func(r *incidentCluster) { r.sh("tomcat1", "systemctl stop by-hand") }},
	{name: "database",
		wantPhrases: []string{"status 500", "clients reach it, but may get errors", "look at what both need"},
		description: "The database that both Tomcats need was away, so their health pages failed.",
		inject: func(r *incidentCluster) {
			for _, n := range Nodes[:2] {
				r.sh(n, "touch "+databaseDownFile)
			}
			r.waitForGroup("both are unwell", func(st api.Status, g api.GroupStatus) bool {
				return !slices.ContainsFunc(g.Resources, func(rs api.ResourceStatus) bool {
					return rs.Type == "systemd" && rs.Verdict != cluster.HealthUnhealthy
				})
			})
		}, repair: func(r *incidentCluster) {
			for _, n := range Nodes[:2] {
				r.sh(n, "rm "+databaseDownFile)
			}
		}},
	{name: "power",
		wantPhrases: []string{"received no heartbeat of tomcat1", "when it went from tomcat1 to tomcat2",
			"tomcat1 is down: start it"},
		description: "tomcat1 lost its power.", inject: func(r *incidentCluster) { r.powerOffAndWait("tomcat1") },
		repair: powerOnNodes("tomcat1")},
	{name: "cable",
		wantPhrases: []string{"received no heartbeat of tomcat1", "when it went from tomcat1 to tomcat2", "look at its network"},
		description: "The network cable of tomcat1 was pulled.", inject: func(r *incidentCluster) {
			r.must(r.Lab.Node("tomcat1").CableOut())
			r.waitOnlineOn("tomcat2", false)
			r.waitStandbyReason("silent")
		}, repair: func(r *incidentCluster) { r.must(r.Lab.Node("tomcat1").CableIn()) }},
	{name: "switch",
		wantPhrases: []string{"this node hears no other node", "unless another node serves it",
			"look at the cable, the switch port"},
		description: "The switch failed: no node reached another one. Asked on tomcat1.", queryNode: "tomcat1",
		inject: func(r *incidentCluster) {
			for _, n := range Nodes {
				r.must(r.Lab.IsolateFromPeers(n))
			}
			r.waitIsolated("tomcat1")
		}, repair: healNetwork},
	{name: "witness",
		wantPhrases: []string{"node witness is lost", "Outage none", "witness is down: start it"},
		description: "The witness lost its power.", inject: func(r *incidentCluster) { r.powerOffAndWait("witness") },
		repair: powerOnNodes("witness")},
	{name: "alone",
		wantPhrases: []string{"this node hears no other node", "unless another node serves it", "start what is down"},
		description: "tomcat1 and the witness lost their power.", inject: func(r *incidentCluster) {
			r.must(r.Lab.Node("witness").PowerCut())
			r.must(r.Lab.Node("tomcat1").PowerCut())
			r.waitIsolated("tomcat2")
		}, repair: powerOnNodes("tomcat1", "witness")},
	{name: "disk",
		wantPhrases: []string{"disk", "when it went from tomcat1 to tomcat2", "free"},
		description: "The disk of tomcat1 was full.", inject: func(r *incidentCluster) {
			r.sh("tomcat1", "systemctl stop had && cp -a /var/lib/had /root/had && mount -t tmpfs -o "+
				"size=$(($(du -sk /root/had | cut -f1) + 1024))k tmpfs /var/lib/had && cp -a /root/had/. /var/lib/had && "+
				"systemctl start had")
			r.must(r.WaitReady(r.ctx))
			r.hactlOnTomcat2("group", "move", Group, "--to", "tomcat1", "--wait")
			r.must(r.WaitReady(r.ctx))
			r.eventually("the disk is almost full", func() (bool, string) { // Repeat, because had may free some space.
				r.sh("tomcat1", "left=$(($(df --output=avail -k /var/lib/had | tail -1) - 150)); "+
					"[ $left -le 0 ] || head -c ${left}k /dev/zero >>/var/lib/had/ballast")
				st, err := r.Status(r.ctx)
				return strings.Contains(strings.Join(st.Warnings, "\n"), "the disk is almost full"), fmt.Sprint(st.Warnings, err)
			})
			r.eventually("nothing is left", func() (bool, string) {
				r.sh("tomcat1", "cat /dev/zero >>/var/lib/had/ballast 2>/dev/null || true")
				r.sh("tomcat2", "for i in $(seq 10); do hactl token >/dev/null || true; done")
				owner, err := r.Owner(r.ctx)
				return owner == "tomcat2", fmt.Sprint(owner, err)
			})
			r.waitOnlineOn("tomcat2", false)
		}, repair: func(r *incidentCluster) {
			r.sh("tomcat1", "rm /var/lib/had/ballast; systemctl stop had; rm -r /root/had && cp -a /var/lib/had /root/had && "+
				"umount /var/lib/had && cp -a /root/had/. /var/lib/had && systemctl start had")
		}},
	{name: "masked",
		wantPhrases: []string{"stopped by hand on tomcat1", "when it went from tomcat1 to tomcat2",
			"systemctl unmask tomcat10.service"},
		description: "Somebody ran `systemctl mask --now tomcat10` on tomcat1.", inject: func(r *incidentCluster) {
			r.sh("tomcat1", "systemctl mask --now tomcat10")
			r.waitOnlineOn("tomcat2", false)
		}, repair: func(r *incidentCluster) { r.sh("tomcat1", "systemctl unmask tomcat10 && systemctl start tomcat10") }},
	{name: "config",
		wantPhrases: []string{"connection refused", "clients reach it, but may get errors",
			"hactl config rollback"},
		description: "A configuration was applied whose probe asks a port on which nothing listens.",
		inject: func(r *incidentCluster) {
			text, err := r.systemdConfig()
			r.must(err)
			r.applyOnTomcat2(strings.ReplaceAll(text, "port = 8009", "port = 8010"))
			r.waitForGroup("the probe has failed on the owner", func(st api.Status, g api.GroupStatus) bool {
				return slices.ContainsFunc(g.Resources, func(rs api.ResourceStatus) bool {
					return rs.Node == g.Owner && rs.IsFailing() && strings.Contains(rs.Detail, "8010")
				})
			})
		}, repair: func(r *incidentCluster) { r.hactlOnTomcat2("config", "rollback", "--allow-outage") }},
	{name: "drained",
		wantPhrases: []string{"ordered by root on tomcat2", "when it went from tomcat1 to tomcat2", "hactl node resume tomcat1"},
		description: "Somebody ran `hactl node drain tomcat1` and went home.", inject: func(r *incidentCluster) {
			r.hactlOnTomcat2("node", "drain", "tomcat1", "--wait")
			r.waitOnlineOn("tomcat2", false)
		}, repair: func(r *incidentCluster) { r.hactlOnTomcat2("node", "resume", "tomcat1") }},
	{name: "stopped",
		wantPhrases: []string{"stopped by hand on tomcat1", "when it went from tomcat1 to tomcat2", "systemctl start tomcat10"},
		description: "Somebody ran `systemctl stop tomcat10` on tomcat1.", inject: func(r *incidentCluster) {
			r.sh("tomcat1", "systemctl stop tomcat10")
			r.waitOnlineOn("tomcat2", false)
		}, repair: func(r *incidentCluster) { r.sh("tomcat1", "systemctl start tomcat10") }},
	{name: "offline",
		wantPhrases: []string{"ordered by root on tomcat2", "on purpose", "hactl group online web"},
		description: "Somebody ran `hactl group offline web` and went home.", inject: func(r *incidentCluster) {
			r.hactlOnTomcat2("group", "offline", Group, "--wait")
		}, repair: func(r *incidentCluster) { r.hactlOnTomcat2("group", "online", Group, "--wait") }},
	{name: "frozen",
		wantPhrases: []string{"received no heartbeat of tomcat1", "when it went from tomcat1 to tomcat2", "or its agent"},
		description: "`had` on tomcat1 was frozen, with its supervisor.", inject: func(r *incidentCluster) {
			r.sh("tomcat1", "systemctl kill --signal=STOP had")
			r.waitOnlineOn("tomcat2", false)
			r.waitStandbyReason("silent")
		}, repair: func(r *incidentCluster) { r.sh("tomcat1", "systemctl kill --signal=CONT had") }},
	{name: "flapping",
		wantPhrases: []string{"3 times lately", "Outage none", "hactl node resume tomcat1"},
		description: "The network cable of tomcat1 had a loose contact: it was out three times.",
		inject: func(r *incidentCluster) {
			for i := range 3 {
				since := r.lastEventSeq()
				r.must(r.Lab.Node("tomcat1").CableOut())
				r.waitNodeLostEvent("tomcat1", since)
				r.must(r.Lab.Node("tomcat1").CableIn())
				if lost := time.Now(); i < 2 {
					r.must(r.WaitReady(r.ctx))
					r.eventually("the next loss counts as another one", func() (bool, string) {
						return time.Since(lost) > 30*time.Second, ""
					})
				}
			}
			r.waitOnlineOn("tomcat2", true)
		}, repair: func(r *incidentCluster) { r.hactlOnTomcat2("node", "resume", "tomcat1") }},
	{name: "budget",
		wantPhrases: []string{"exit status 1", "and it goes on", "the licence has expired"},
		description: "A service that runs on one node only did not start on either: its licence had expired.",
		inject: func(r *incidentCluster) {
			r.opts.Cold = true
			text, err := r.systemdConfig()
			r.opts.Cold = false
			r.must(err)
			// The test service logs no deployment, for which the type tomcat would wait a minute.
			r.applyOnTomcat2(strings.Replace(text, `type = "tomcat"`, `type = "systemd"`, 1))
			r.must(r.WaitReady(r.ctx))
			for _, n := range Nodes[:2] {
				r.sh(n,
					"printf '[Service]\\nExecStart=\\nExecStart=/bin/sh -c \"echo idm: the licence has expired >&2; exit 1\"\\n' "+
						">/etc/systemd/system/tomcat10.service.d/20-licence.conf; systemctl daemon-reload")
			}
			owner, err := r.Owner(r.ctx)
			r.must(err)
			r.must(r.signalService(owner, (*lab.Node).Kill9))
			r.waitForGroup("it has given up", func(_ api.Status, g api.GroupStatus) bool { return g.GaveUp })
		}, repair: func(r *incidentCluster) {
			for _, n := range Nodes[:2] {
				r.sh(n, "rm /etc/systemd/system/tomcat10.service.d/20-licence.conf; systemctl daemon-reload")
			}
			r.hactlOnTomcat2("group", "online", Group, "--wait")
			r.hactlOnTomcat2("config", "rollback", "--allow-outage")
		}},
	{name: "stranger",
		wantPhrases: []string{"hardware address", "some clients reach the other machine", "take the floating address from it"},
		description: "A machine outside of the cluster used the address of the group.",
		inject: func(r *incidentCluster) {
			r.must(r.Lab.Client().AddAddr(r.VIP))
			r.waitWarning("uses " + r.VIP.Addr().String())
		}, repair: func(r *incidentCluster) { r.must(r.Lab.Client().DelAddr(r.VIP)) }},
}
