//go:build release

package e2e

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/test/lab"
)

var incidentsFlag = flag.String("e2e.incidents", "masked,killed", "comma separated names of incidents, or all")

const incidentsFile = "testdata/incident-examples.md"

// A stagedIncident is a failure that an administrator has to diagnose. It starts from a healthy cluster with the
// group on tomcat1.
type stagedIncident struct {
	name        string           // The argument of scripts/incidents.
	title       string           // The heading in incidentsFile.
	description string           // The line that precedes the output in incidentsFile.
	wantPhrases []string         // The cause, outage and remedy that `hactl why` must print.
	inject      func(r *fixture) // Returns when the cluster has detected the failure.
	repair      func(r *fixture) // Optional.
	queryNode   string           // Where `hactl why` runs. The default is tomcat2.
}

func (f *fixture) hactlOnTomcat2(args ...string) {
	f.t.Helper()
	_, err := f.Hactl(f.ctx, "tomcat2", args...)
	f.must(err)
}

// waitForGroup waits until ok accepts the status of the cluster and of its main group.
func (f *fixture) waitForGroup(what string, ok func(st api.Status, g api.GroupStatus) bool) {
	f.t.Helper()
	f.eventually(what, func() (bool, string) {
		st, err := f.Status(f.ctx)
		return err == nil && ok(st, MainGroup(st)), fmt.Sprintf("%+v %v %v", MainGroup(st), st.Incidents, err)
	})
}

// waitOnlineOn waits until the group is online on node, and the readiness of its standby equals ready.
func (f *fixture) waitOnlineOn(node string, ready bool) {
	f.t.Helper()
	f.waitForGroup("the group is on "+node, func(st api.Status, g api.GroupStatus) bool {
		return !st.Stale && g.Owner == node && g.State == "online" && ready == slices.ContainsFunc(g.Standbys,
			func(s api.StandbyStatus) bool { return s.Ready })
	})
}

func (f *fixture) waitStandbyReason(what string) {
	f.t.Helper()
	f.waitForGroup("the standby is "+what, func(_ api.Status, g api.GroupStatus) bool {
		return slices.ContainsFunc(g.Standbys, func(s api.StandbyStatus) bool { return strings.Contains(s.Why.String(), what) })
	})
}

func (f *fixture) waitIncident(code catalog.Code) {
	f.t.Helper()
	f.waitForGroup("the incident "+string(code)+" is open", func(st api.Status, _ api.GroupStatus) bool { return st.HasIncident(code) })
}

func healNetwork(f *fixture) { f.must(f.Lab.Heal()) }

func powerOnNodes(nodes ...string) func(f *fixture) {
	return func(f *fixture) {
		for _, n := range nodes {
			f.must(f.powerOnSystemdNode(f.ctx, n))
		}
	}
}

// waitIsolated waits until a node reports that it reaches no other node.
func (f *fixture) waitIsolated(node string) {
	f.t.Helper()
	f.eventually(node+" knows no leader", func() (bool, string) {
		client := api.NewSocketClient(f.socketPath(node))
		defer client.Close()
		st, err := client.Status(f.ctx)
		in, _ := st.FindIncident(catalog.QuorumLost)
		return err == nil && in.CauseCode == catalog.QuorumNodeAlone, fmt.Sprint(st.Incidents, err)
	})
}

func (f *fixture) applyOnTomcat2(text string) {
	f.t.Helper()
	f.must(f.systems["tomcat2"].WriteFile("/root/cluster.toml", []byte(text), 0o644))
	f.hactlOnTomcat2("apply", "--yes", "/root/cluster.toml")
}

// waitNodeLostEvent waits for an event after since that reports the loss of node.
func (f *fixture) waitNodeLostEvent(node string, since uint64) {
	f.t.Helper()
	f.eventually(node+" is lost", func() (bool, string) {
		return slices.ContainsFunc(f.events("tomcat2"), func(e cluster.Event) bool {
			return e.Seq > since && e.Kind == string(cluster.CmdNodeSeen) && e.Node == node &&
				e.Reason.Cause != cluster.CauseReady
		}), ""
	})
}

// resetForIncident moves the group to tomcat1 and waits until the previous incident is resolved.
func (f *fixture) resetForIncident() {
	f.t.Helper()
	f.waitForGroup("all nodes are up", func(st api.Status, _ api.GroupStatus) bool {
		return !st.Stale &&
			st.Quorum.Alive == len(Nodes)
	})
	owner, err := f.Owner(f.ctx)
	f.must(err)
	if owner != "tomcat1" {
		f.waitOnlineOn(owner, true)
		f.eventually("the group is back on tomcat1", func() (bool, string) { // Retry, because a move may be in progress.
			_, err := f.Hactl(f.ctx, "tomcat2", "group", "move", Group, "--to", "tomcat1", "--wait")
			return err == nil, fmt.Sprint(err)
		})
	}
	f.waitForGroup("the previous incidents have ended", func(st api.Status, g api.GroupStatus) bool {
		outage, _ := catalog.Lookup(catalog.GroupDown) // Until it is resolved, the next failure would continue it.
		return len(st.Incidents) == 0 && (g.LastOutage == nil || st.At.Sub(g.LastOutage.End) > outage.ResolveAfter+time.Second)
	})
	f.waitDistinctOwnerAndLeader()
}

// explainIncident returns the output of `hactl why` as a code block for incidentsFile.
func (f *fixture) explainIncident(in stagedIncident) string {
	f.t.Helper()
	node := in.queryNode
	if node == "" {
		node = "tomcat2"
	}
	out, err := f.hactlOn(f.ctx, node, "why", Group)
	f.must(err)
	return fmt.Sprintf("```console\n$ hactl why %s\n%s```\n", Group, out)
}

// missingFrom returns the requirements that the output does not meet.
func (in stagedIncident) missingFrom(out string) (missing []string) {
	text := unwrapLines(out)
	for _, want := range in.wantPhrases {
		if !strings.Contains(text, want) {
			missing = append(missing, want)
		}
	}
	const maxLines = 30
	if lines := strings.Count(out, "\n") - 3; lines > maxLines {
		missing = append(missing, fmt.Sprintf("an end after %d lines: there are %d", maxLines, lines))
	}
	return missing
}

// splitExamples splits incidentsFile around the code block of the incident. It appends a heading if there is none.
func (in stagedIncident) splitExamples(examples string) (before, output, after string) {
	head := fmt.Sprintf("## %s\n\n%s\n\n", in.title, in.description)
	before, rest, ok := strings.Cut(examples, head)
	if !ok {
		return examples + "\n" + head, "", ""
	}
	end := strings.Index(rest, "```\n")
	if i := strings.Index(rest, "\n```\n"); i >= 0 {
		end = i + 1
	}
	return before + head, rest[:end+4], rest[end+4:]
}

// For each incident, `hactl why` alone must state the cause, the client impact and the remedy. With -rewrite,
// the test updates incidentsFile, unless only times and numbers differ.
func TestIncidents(t *testing.T) {
	t.Parallel()
	f := newSystemdFixture(t, Options{Service: "test"})
	for _, in := range incidents {
		if *incidentsFlag != "all" && !slices.Contains(strings.Split(*incidentsFlag, ","), in.name) {
			continue
		}
		t.Run(in.name, func(t *testing.T) {
			f.t = t
			f.resetForIncident()
			if in.repair != nil {
				defer in.repair(f)
			}
			in.inject(f)
			var out string
			f.eventually("hactl why explains the incident", func() (bool, string) { // It is recorded a moment after the failure.
				out = f.explainIncident(in)
				missing := in.missingFrom(out)
				return len(missing) == 0, fmt.Sprintf("it lacks %q:\n%s", missing, out)
			})
			t.Logf("%s\n%s", in.description, out)
			if !*rewriteFlag {
				return
			}
			text, err := os.ReadFile(incidentsFile)
			f.must(err)
			if before, was, after := in.splitExamples(string(text)); normalizeOutput(was) != normalizeOutput(out) {
				f.must(os.WriteFile(incidentsFile, []byte(before+out+after), 0o644))
			}
		})
	}
}

func TestEveryIncidentHasExample(t *testing.T) {
	text, err := os.ReadFile(incidentsFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, in := range incidents {
		if _, out, _ := in.splitExamples(string(text)); len(in.missingFrom(out)) > 0 {
			t.Errorf("%s: it lacks %q: ./scripts/incidents %[1]s", in.name, in.missingFrom(out))
		}
	}
}

var incidents = []stagedIncident{
	{name: "firewall",
		wantPhrases: []string{"cluster-port-blocked", "on tomcat1, and tomcat2 is ready", "in the firewall of tomcat1"},
		title:       "A firewall blocks the cluster port",
		description: "New firewall rules on tomcat1 blocked incoming connections to the ports of `had`.",
		inject: func(f *fixture) {
			f.loadFirewall(f.ctx, f.t, "tomcat1")
			f.waitIncident(catalog.PortBlocked)
		},
		repair: func(f *fixture) {
			f.must(f.Lab.Node("tomcat1").Command(f.ctx, "nft", "delete", "table", "inet", "hostfw").Run())
			f.waitForGroup("the warning is gone", func(st api.Status, _ api.GroupStatus) bool { return len(st.Incidents) == 0 })
		}},
	{name: "killed",
		wantPhrases: []string{"killed by SIGKILL", "on tomcat2, "},
		title:       "Tomcat crashes",
		description: "The Tomcat process on tomcat1 was killed with `kill -9`.",
		inject: func(f *fixture) {
			f.must(f.signalService("tomcat1", (*lab.Node).Kill9))
			f.waitOnlineOn("tomcat2", true)
		}},
	{name: "hangs",
		wantPhrases: []string{"is not responding on tomcat1", "timed out", "from tomcat1 to tomcat2", "group-failed-over"},
		title:       "Tomcat hangs",
		description: "Tomcat on tomcat1 was still running, but had stopped responding to requests.",
		inject: func(f *fixture) {
			f.must(f.signalService("tomcat1", (*lab.Node).Freeze))
			f.waitOnlineOn("tomcat2", false)
		},
		repair: func(f *fixture) { f.must(f.signalService("tomcat1", (*lab.Node).Thaw)) }},
	{name: "memory",
		wantPhrases: []string{"java.lang.OutOfMemoryError", "on tomcat2, "},
		title:       "Tomcat runs out of memory",
		description: "Tomcat on tomcat1 exited after an `OutOfMemoryError`, as it does with `-XX:+ExitOnOutOfMemoryError`.",
		inject: func(f *fixture) {
			f.runScript("tomcat1", "curl -s http://127.0.0.1:8080/out-of-memory || true")
			f.waitOnlineOn("tomcat2", true)
		}},
	{name: "port",
		wantPhrases: []string{"exited unexpectedly", "on tomcat2, ", "address already in use"},
		title:       "The Tomcat port is already in use",
		description: "Tomcat on tomcat1 was killed. It could not restart, because a manually started Tomcat had taken its port.",
		inject: func(f *fixture) {
			f.runScript("tomcat1", "systemd-run --quiet --unit=by-hand sh -c "+
				"'until /usr/local/bin/testservice -name by-hand -listen :8080 -ajp :8009; do :; done'")
			f.must(f.signalService("tomcat1", (*lab.Node).Kill9))
			f.waitOnlineOn("tomcat2", false)
			f.eventually("the log of the failed restart has been read", func() (bool, string) {
				out, _ := f.Hactl(f.ctx, "tomcat2", "why", Group)
				return strings.Contains(out, "in use"), out
			})
		},
		repair: func(f *fixture) { f.runScript("tomcat1", "systemctl stop by-hand") }},
	{name: "database",
		wantPhrases: []string{"status 500", "has been DOWN", "Check shared dependencies"},
		title:       "The database is down",
		description: "The shared database was unavailable, so the health check returned HTTP status 500 on both nodes.",
		inject: func(f *fixture) {
			for _, n := range members {
				f.runScript(n, "touch "+databaseDownFile)
			}
			f.waitForGroup("both are failing", func(st api.Status, g api.GroupStatus) bool {
				return !slices.ContainsFunc(g.Resources, func(rs api.ResourceStatus) bool {
					return rs.Type == "systemd" && rs.Health != cluster.HealthFailing
				})
			})
			f.waitIncident(catalog.GroupDown)
			if st, err := f.Status(f.ctx); err != nil || st.HasIncident(catalog.GroupUnreachable) {
				f.t.Errorf("the outage is also blamed on the network (error: %v)", err)
			}
		},
		repair: func(f *fixture) {
			for _, n := range members {
				f.runScript(n, "rm "+databaseDownFile)
			}
		}},
	{name: "power",
		wantPhrases: []string{"node tomcat1 is down", "from tomcat1 to tomcat2", "is powered on"},
		title:       "The active node loses power",
		description: "The active node, tomcat1, was powered off without a shutdown.",
		inject: func(f *fixture) {
			f.powerOffAndWait("tomcat1")
			f.waitOnlineOn("tomcat2", false)
			f.waitIncident(catalog.NodeDown)
		},
		repair: powerOnNodes("tomcat1")},
	{name: "cable",
		wantPhrases: []string{"node tomcat1 is down", "from tomcat1 to tomcat2", "its network works"},
		title:       "A network cable is unplugged",
		description: "The network cable of the active node, tomcat1, was unplugged.",
		inject: func(f *fixture) {
			f.must(f.Lab.Node("tomcat1").CableOut())
			f.waitOnlineOn("tomcat2", false)
			f.waitIncident(catalog.NodeDown)
		},
		repair: func(f *fixture) { f.must(f.Lab.Node("tomcat1").CableIn()) }},
	{name: "switch",
		wantPhrases: []string{"cannot reach any other voter", "unless other nodes have taken over", "check the cable, the switch port"},
		title:       "The network switch fails",
		description: "The switch failed and isolated all nodes from each other. The command was run on tomcat1.",
		queryNode:   "tomcat1",
		inject: func(f *fixture) {
			for _, n := range Nodes {
				f.must(f.Lab.IsolateFromPeers(n))
			}
			f.waitIsolated("tomcat1")
		},
		repair: healNetwork},
	{name: "witness",
		wantPhrases: []string{"node witness is down", "on tomcat1, and tomcat2 is ready", "is powered on"},
		title:       "The witness is down",
		description: "The witness lost power. Clients were not affected.",
		inject:      func(f *fixture) { f.powerOffAndWait("witness"); f.waitIncident(catalog.NodeDown) },
		repair:      powerOnNodes("witness")},
	{name: "alone",
		wantPhrases: []string{"cannot reach any other voter", "cannot reach enough nodes", "Start the nodes that are down"},
		title:       "Two of three nodes are down",
		description: "Both tomcat1 and the witness lost power, which left tomcat2 without quorum.",
		inject: func(f *fixture) {
			f.must(f.Lab.Node("witness").PowerCut())
			f.must(f.Lab.Node("tomcat1").PowerCut())
			f.waitIsolated("tomcat2")
		},
		repair: powerOnNodes("tomcat1", "witness")},
	{name: "disk",
		wantPhrases: []string{"disk-failing", "on tomcat1, "},
		title:       "The disk is full",
		description: "The file system that holds `/var/lib/had` on tomcat1 ran out of space.",
		inject: func(f *fixture) {
			f.runScript("tomcat1", "systemctl stop had && cp -a /var/lib/had /root/had && mount -t tmpfs -o "+
				"size=$(($(du -sk /root/had | cut -f1) + 1024))k tmpfs /var/lib/had && cp -a /root/had/. /var/lib/had && "+
				"systemctl start had")
			f.mustBeReady()
			f.hactlOnTomcat2("group", "move", Group, "--to", "tomcat1", "--wait")
			f.mustBeReady()
			f.eventually("the disk is almost full", func() (bool, string) { // Repeat, because had may free some space.
				f.runScript("tomcat1", "left=$(($(df --output=avail -k /var/lib/had | tail -1) - 150)); "+
					"[ $left -le 0 ] || head -c ${left}k /dev/zero >>/var/lib/had/ballast")
				st, err := f.Status(f.ctx)
				return st.HasIncident(catalog.DiskAlmostFull), fmt.Sprint(st.Incidents, err)
			})
			f.eventually("nothing is left", func() (bool, string) {
				f.runScript("tomcat1", "cat /dev/zero >>/var/lib/had/ballast 2>/dev/null || true")
				f.runScript("tomcat2", "for i in $(seq 10); do hactl token >/dev/null || true; done")
				st, err := f.Status(f.ctx)
				return st.HasIncident(catalog.DiskFailing), fmt.Sprint(st.Incidents, err)
			})
		},
		repair: func(f *fixture) {
			f.runScript("tomcat1", "rm /var/lib/had/ballast; systemctl stop had; rm -r /root/had && cp -a /var/lib/had /root/had && "+
				"umount /var/lib/had && cp -a /root/had/. /var/lib/had && systemctl start had")
		}},
	{name: "masked",
		wantPhrases: []string{"stopped manually on tomcat1", "on tomcat2, ", "systemctl unmask tomcat10.service"},
		title:       "The systemd unit is masked",
		description: "An administrator ran `systemctl mask --now tomcat10` on tomcat1.",
		inject: func(f *fixture) {
			f.runScript("tomcat1", "systemctl mask --now tomcat10")
			f.waitOnlineOn("tomcat2", false)
			f.waitStandbyReason("masked") // The agent may see the stop before it sees the mask.
		},
		repair: func(f *fixture) { f.runScript("tomcat1", "systemctl unmask tomcat10 && systemctl start tomcat10") }},
	{name: "config",
		wantPhrases: []string{"connection refused", "probe-never-passed", "hactl config edit"},
		title:       "A health check uses the wrong port",
		description: "A configuration change pointed the AJP probe at a port on which Tomcat does not listen.",
		inject: func(f *fixture) {
			text, err := f.systemdConfig()
			f.must(err)
			f.applyOnTomcat2(strings.ReplaceAll(text, "port = 8009", "port = 8010"))
			f.waitForGroup("the probe has failed on the owner", func(st api.Status, g api.GroupStatus) bool {
				return slices.ContainsFunc(g.Resources, func(rs api.ResourceStatus) bool {
					return rs.Node == g.Owner && rs.Health == cluster.HealthImpaired && strings.Contains(rs.Detail, "8010")
				})
			})
			f.waitIncident(catalog.ProbeNeverPassed)
		},
		repair: func(f *fixture) { f.hactlOnTomcat2("config", "rollback", "--yes") }},
	{name: "drained",
		wantPhrases: []string{"requested by root on tomcat2", "tomcat1 -> tomcat2", "hactl node resume tomcat1"},
		title:       "A node was left drained",
		description: "An administrator ran `hactl node drain tomcat1` and forgot to resume the node.",
		inject: func(f *fixture) {
			f.hactlOnTomcat2("node", "drain", "tomcat1", "--wait")
			f.waitOnlineOn("tomcat2", false)
		},
		repair: func(f *fixture) { f.hactlOnTomcat2("node", "resume", "tomcat1") }},
	{name: "stopped",
		wantPhrases: []string{"stopped manually on tomcat1", "on tomcat2, ", "hactl resource online tomcat"},
		title:       "Tomcat was stopped manually",
		description: "An administrator ran `systemctl stop tomcat10` on tomcat1.",
		inject: func(f *fixture) {
			f.runScript("tomcat1", "systemctl stop tomcat10")
			f.waitOnlineOn("tomcat2", false)
		},
		repair: func(f *fixture) { f.runScript("tomcat1", "systemctl start tomcat10") }},
	{name: "offline",
		wantPhrases: []string{"requested by root on tomcat2", "is offline", "hactl group online web"},
		title:       "A group was left offline",
		description: "An administrator ran `hactl group offline web` and forgot to bring the group online again.",
		inject: func(f *fixture) {
			f.hactlOnTomcat2("group", "offline", Group, "--wait", "--yes")
		},
		repair: func(f *fixture) { f.hactlOnTomcat2("group", "online", Group, "--wait") }},
	{name: "frozen",
		wantPhrases: []string{"node tomcat1 is down", "from tomcat1 to tomcat2", "the had service is running"},
		title:       "The agent hangs",
		description: "The agent and its supervisor on tomcat1 were suspended with `SIGSTOP`.",
		inject: func(f *fixture) {
			f.runScript("tomcat1", "systemctl kill --signal=STOP had")
			f.waitOnlineOn("tomcat2", false)
			f.waitIncident(catalog.NodeDown)
		},
		repair: func(f *fixture) { f.runScript("tomcat1", "systemctl kill --signal=CONT had") }},
	{name: "budget",
		wantPhrases: []string{"exit status 1", "has been DOWN", "the licence has expired"},
		title:       "The application does not start on any node",
		description: "In a group with a cold standby, the application failed to start on both nodes because its license had expired.",
		inject: func(f *fixture) {
			f.opts.Cold = true
			text, err := f.systemdConfig()
			f.opts.Cold = false
			f.must(err)
			f.hactlOnTomcat2("resource", "offline", "tomcat", "--node", "tomcat2", "--wait", "--yes")
			f.applyOnTomcat2(text)
			f.hactlOnTomcat2("resource", "online", "tomcat")
			f.mustBeReady()
			for _, n := range members {
				f.runScript(n,
					"printf '[Service]\\nExecStart=\\nExecStart=/bin/sh -c \"echo idm: the licence has expired >&2; exit 1\"\\n' "+
						">/etc/systemd/system/tomcat10.service.d/20-licence.conf; systemctl daemon-reload")
			}
			owner, err := f.Owner(f.ctx)
			f.must(err)
			f.must(f.signalService(owner, (*lab.Node).Kill9))
			f.waitForGroup("it has given up", func(_ api.Status, g api.GroupStatus) bool { return g.BackingOff })
		},
		repair: func(f *fixture) {
			for _, n := range members {
				f.runScript(n, "rm /etc/systemd/system/tomcat10.service.d/20-licence.conf; systemctl daemon-reload")
			}
			f.hactlOnTomcat2("group", "online", Group, "--wait")
			f.hactlOnTomcat2("config", "rollback", "--yes")
		}},
	{name: "stranger",
		wantPhrases: []string{"vip-conflict", "another machine is using the virtual IP"},
		title:       "Another machine uses the virtual IP",
		description: "The virtual IP was also configured on a machine outside the cluster, which caused an IP address conflict.",
		inject: func(f *fixture) {
			f.must(f.Lab.Client().AddAddr(f.VIP))
			f.waitIncident(catalog.VIPConflict)
		},
		repair: func(f *fixture) { f.must(f.Lab.Client().DelAddr(f.VIP)) }},
	// This one must be last, because its warning stays open for 10 minutes.
	{name: "flapping",
		wantPhrases: []string{"is quarantined", "on tomcat2, ", "Check the network of tomcat1"},
		title:       "A network link is flapping",
		description: "The network link of tomcat1 went down three times within a few minutes, as it does with a loose cable.",
		inject: func(f *fixture) {
			for i := range 3 {
				since := f.lastEventSeq()
				f.must(f.Lab.Node("tomcat1").CableOut())
				f.waitNodeLostEvent("tomcat1", since)
				f.waitOnlineOn("tomcat2", false)
				f.must(f.Lab.Node("tomcat1").CableIn())
				if i < 2 {
					lost := time.Now()
					f.mustBeReady()
					f.eventually("the next loss counts as another one", func() (bool, string) {
						return time.Since(lost) > 30*time.Second, ""
					})
				}
			}
			f.waitOnlineOn("tomcat2", true)
		},
		repair: func(f *fixture) { f.hactlOnTomcat2("node", "resume", "tomcat1") }},
}
