package drift

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// These are the reports of a Tomcat.
var (
	tomcatWorks    = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthHealthy}
	tomcatStarts   = cluster.ResourceReport{State: cluster.StateOnlinePending, Deploying: true}
	tomcatIsDead   = cluster.ResourceReport{State: cluster.StateFailed}
	tomcatIsOff    = cluster.ResourceReport{State: cluster.StateOffline}
	tomcatFails    = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing, FailedProbes: []string{"http"}}
	tomcatRedeploy = cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing, Redeploying: "idm", Deploying: true}
)

const testSettings = "conf/catalina.properties"

// A servingPair is a cold pair whose Tomcat on n1 has worked for an hour with the files that both members have.
type servingPair struct {
	pair
	reports map[*node]cluster.ResourceReport
}

func newServingPair(t *testing.T) *servingPair {
	p := &servingPair{pair: newTomcatPair(t), reports: map[*node]cluster.ResourceReport{}}
	p.n1.state.Policy.Groups = []cluster.GroupPolicy{clustertest.Group("idm", clustertest.Resource("tomcat"))}
	p.editGroup(func(g *cluster.GroupState) { g.Phase = cluster.PhaseOwned })
	for _, n := range []*node{p.n1, p.n2} {
		n.state.Nodes[n.name] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminUp}
		n.write(t, testSettings, "a=1")
		n.installed[0].Applications = []installation.Application{{Name: "idm", Form: installation.FormWAR, Source: n.path(testWAR)}}
	}
	p.scan()
	p.report(p.n2, tomcatIsOff)
	p.startTomcat(p.n1, tomcatWorks)
	p.wait(time.Hour)
	return p
}

func (p *servingPair) editGroup(edit func(*cluster.GroupState)) {
	g := p.n1.state.Groups["idm"]
	edit(&g)
	p.n1.state.Groups["idm"] = g
}

// report lets a member observe its Tomcat.
func (p *servingPair) report(n *node, reports ...cluster.ResourceReport) {
	for _, r := range reports {
		p.reports[n] = r
		group := cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": r}}
		n.detector.ObserveServices(n.state, &cluster.Report{Groups: map[string]cluster.GroupReport{"idm": group}}, time.Now())
	}
}

// startTomcat starts a new process, whose start has a result.
func (p *servingPair) startTomcat(n *node, result cluster.ResourceReport) {
	n.process = Process{PID: n.process.PID + 1, StartedAt: time.Now()}
	p.report(n, tomcatStarts, result)
}

// wait lets time pass. The change time of a file cannot be set, so all that the members have recorded moves into the past.
func (p *servingPair) wait(d time.Duration) {
	p.scan()
	for _, n := range []*node{p.n1, p.n2} {
		n.detector.histories["idm"].shiftTimes(-d)
		if n.process.PID != 0 {
			n.process.StartedAt = n.process.StartedAt.Add(-d)
		}
		p.report(n, p.reports[n])
	}
	p.scan()
}

func (p *servingPair) restartAgent(n *node) {
	p.scan()
	p.must(n.detector.saveHistory(false))
	n.start(p.T, *n.state)
	p.report(n, p.reports[n])
}

// redeploy copies a WAR file to n1, whose running Tomcat then deploys it with a result.
func (p *servingPair) redeploy(version int, result cluster.ResourceReport) {
	p.install(version, p.n1)
	p.wait(5 * time.Second)
	p.report(p.n1, tomcatRedeploy, result)
}

// failOver moves the group to n2. An empty kind stands for the loss of n1.
func (p *servingPair) failOver(kind cluster.FailureKind) {
	p.editGroup(func(g *cluster.GroupState) {
		g.Owner, g.LastOwner = "n2", "n1"
		if kind != "" {
			g.Recovery = g.Recovery.WithFailure("n1", cluster.Failure{Kind: kind})
		}
	})
	p.n1.process = Process{}
	p.report(p.n1, tomcatIsOff)
	p.startTomcat(p.n2, tomcatWorks)
}

// compare returns the result of `hactl config drift`, in which the standby compares its files with the owner's.
func (p *servingPair) compare() Report {
	standby, owner := p.n2, "n1"
	if p.n1.state.Groups["idm"].Owner == "n2" {
		standby, owner = p.n1, "n2"
	}
	report := transmit(standby.detector.Compare(p.Context(), "idm", owner).ForPeer(), standby, standby).Received()
	report.Advise(standby.state)
	return report
}

// expectAdvice checks the advice for the only file that differs, and whether the cluster names the way back.
func (p *servingPair) expectAdvice(direction cluster.Direction, offersWayBack bool) (text string) {
	p.Helper()
	report := p.compare()
	if len(report.Differences) == 0 || report.Differences[0].Direction != direction {
		p.Fatalf("want the direction %s, but got %+v", direction, report.Differences)
	}
	for _, m := range report.Advice {
		text += m.Explain(nil)
	}

	d := report.Differences[0]
	if got := strings.Contains(text, "`hactl sync --from n2 "+d.File+"`"); got != offersWayBack {
		p.Errorf("the way back is offered: %v\n%s", got, text)
	}
	if choice := d.DescribeChoice(); d.State == Behind && strings.Contains(choice, "hactl sync") != direction.AdvisesCopy() {
		p.Errorf("the remedy for the direction %s is %q", direction, choice)
	}
	return text
}

// syncAdvice returns the advice for a sync of the first file from n1 to n2.
func (p *servingPair) syncAdvice() cluster.CopyAdvice {
	return p.n2.detector.Compare(p.Context(), "idm", "n1").Differences[0].AdviseOnSync(p.n2.state)
}

func (p *servingPair) expectSyncAccepted() {
	p.Helper()
	if a := p.syncAdvice(); a.NeedsFrom || a.IsRefused {
		p.Errorf("a sync is refused: %+v", a)
	}
}

func TestDirectionOfACopy(t *testing.T) {
	for name, run := range map[string]func(*servingPair){
		"the group works with the change": func(p *servingPair) {
			p.redeploy(2, tomcatWorks)
			p.expectAdvice(cluster.DirectionCopy, false)
		},
		"a repair has just ended an outage": func(p *servingPair) {
			p.report(p.n1, tomcatFails)
			p.wait(time.Minute)
			p.redeploy(2, tomcatFails)
			p.wait(time.Second)
			p.report(p.n1, tomcatWorks)
			p.expectAdvice(cluster.DirectionCopy, false)
		},
		"the owner has not loaded the change": func(p *servingPair) {
			p.n1.write(p.T, testSettings, "a=22")
			p.wait(time.Hour)
			if text := p.expectAdvice(cluster.DirectionRestartFirst, false); !strings.Contains(text, "`hactl resource restart idm/tomcat --node n1`") {
				p.Error(text)
			}
			p.expectSyncAccepted()
			p.startTomcat(p.n1, tomcatWorks)
			p.expectAdvice(cluster.DirectionCopy, false)
		},
		"one of several applications fails": func(p *servingPair) {
			partly := tomcatWorks
			partly.FailedParts = map[string]string{"idm": "UnsupportedClassVersionError"}
			p.redeploy(2, partly)
			p.wait(time.Hour)
			if text := p.expectAdvice(cluster.DirectionUndo, true); !strings.Contains(text, "moves all users to n2") {
				p.Error(text)
			}
			p.expectSyncAccepted()
		},
		"another application fails": func(p *servingPair) {
			partly := tomcatWorks
			partly.FailedParts = map[string]string{"wiki": "UnsupportedClassVersionError"}
			p.redeploy(2, partly)
			p.expectAdvice(cluster.DirectionCopy, false)
		},
		"the owner is redeploying": func(p *servingPair) {
			p.redeploy(2, tomcatRedeploy)
			p.expectAdvice(cluster.DirectionWait, false)
			p.expectSyncAccepted()
			if files, wayBack := catalog.DescribeChange(p.syncAdvice().Args(), nil); wayBack != "" || !p.syncAdvice().IsOnTrial {
				p.Errorf("the alert says %q and %q", files, wayBack)
			}
		},
		"an overdue start may be migrating": func(p *servingPair) {
			p.install(2, p.n1)
			p.wait(time.Second)
			overdue := tomcatStarts
			overdue.OverdueAfter, overdue.Since = time.Minute, time.Now().Add(-time.Minute)
			p.n1.state.Policy.Groups[0].Resources[0].PendingTimeout = 3 * time.Minute
			p.startTomcat(p.n1, overdue)
			p.expectAdvice(cluster.DirectionUndo, false)
			p.expectSyncAccepted()

			overdue.Since = time.Now().Add(-3 * time.Minute)
			p.report(p.n1, overdue)
			p.expectAdvice(cluster.DirectionUndo, true)
		},
		"the owner fails with a new WAR file": func(p *servingPair) {
			p.redeploy(2, tomcatFails)
			if text := p.expectAdvice(cluster.DirectionUndo, true); !strings.Contains(text, "migrated a database") {
				p.Error(text)
			}
			if a := p.syncAdvice(); !a.NeedsFrom || a.IsRefused {
				p.Errorf("a sync gets %+v", a)
			}

			// The next attempt is no reason to wait.
			p.report(p.n1, tomcatStarts)
			p.expectAdvice(cluster.DirectionUndo, true)
		},
		"the WAR file was removed": func(p *servingPair) {
			p.must(os.Remove(p.n1.path(testWAR)))
			p.report(p.n1, cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthFailing, Redeploying: "idm",
				ApplicationMissing: true, OverdueAfter: time.Minute})
			p.expectAdvice(cluster.DirectionUndo, true)
		},
		"a new file makes the start fail": func(p *servingPair) {
			p.n1.write(p.T, "conf/Catalina/localhost/idm.xml", "<Context/>")
			p.wait(time.Hour)
			p.startTomcat(p.n1, tomcatIsDead)
			p.expectAdvice(cluster.DirectionUndo, true)
		},
		"a setting from days ago is first read by a start that fails": func(p *servingPair) {
			p.n1.write(p.T, testSettings, "a=22")
			p.wait(72 * time.Hour)
			p.startTomcat(p.n1, tomcatIsDead)
			p.expectAdvice(cluster.DirectionUndo, true)
		},
		"Apache has not reloaded a setting from days ago": func(p *servingPair) {
			for _, n := range []*node{p.n1, p.n2} {
				n.installed[0].Kind = installation.Apache
				n.start(p.T, cluster.State{})
			}
			p.wait(time.Second)
			p.n1.write(p.T, testSettings, "a=22")
			p.wait(72 * time.Hour)
			if text := p.expectAdvice(cluster.DirectionRestartFirst, false); !strings.Contains(text, "reload") || strings.Contains(text, "restart") {
				p.Error(text)
			}
			p.n1.process.ReloadedAt = time.Now()
			p.scan()
			p.report(p.n1, tomcatFails)
			p.expectAdvice(cluster.DirectionUndo, true)
		},
		"the file was changed after the failure began": func(p *servingPair) {
			p.report(p.n1, tomcatFails)
			p.wait(time.Minute)
			p.redeploy(2, tomcatFails)
			p.expectAdvice(cluster.DirectionWait, false)
			p.expectSyncAccepted()

			// A new agent must not take its own start for the beginning of the failure.
			p.restartAgent(p.n1)
			p.expectAdvice(cluster.DirectionWait, false)
		},
		"the owner has long worked with the file": func(p *servingPair) {
			p.redeploy(2, tomcatWorks)
			p.wait(time.Hour)
			p.report(p.n1, tomcatFails)
			p.expectAdvice(cluster.DirectionWait, false)
			p.expectSyncAccepted()
		},
		"both members lack the database": func(p *servingPair) {
			p.redeploy(2, tomcatFails)
			p.editGroup(func(g *cluster.GroupState) { g.Recovery.Unreachable = []string{"db:5432"} })
			p.expectAdvice(cluster.DirectionWait, false)
			p.expectSyncAccepted()
		},
		"a failover has cured the change": func(p *servingPair) {
			p.redeploy(2, tomcatFails)
			p.failOver(cluster.FailedProbes)
			p.wait(time.Hour)
			if text := p.expectAdvice(cluster.DirectionUndo, true); strings.Contains(text, "moves") {
				p.Error(text)
			}
			if !p.syncAdvice().IsRefused {
				p.Error("a sync from the failed member is accepted")
			}

			p.editGroup(func(g *cluster.GroupState) { g.Recovery = g.Recovery.WithoutFailure("n1") })
			p.expectAdvice(cluster.DirectionUndo, true)
			p.expectSyncAccepted()
		},
		"a failover after a loss of power": func(p *servingPair) {
			p.redeploy(2, tomcatWorks)
			p.failOver("")
			p.expectAdvice(cluster.DirectionCopy, false)
		},
		"a failover after a crash with a file that has worked": func(p *servingPair) {
			p.redeploy(2, tomcatWorks)
			p.wait(time.Hour)
			p.report(p.n1, tomcatIsDead)
			p.failOver(cluster.FailedStopped)
			p.expectAdvice(cluster.DirectionCopy, false)
			p.expectSyncAccepted()
		},
		"a failover after a crash with a file that was not loaded": func(p *servingPair) {
			p.n1.write(p.T, testSettings, "a=22")
			p.wait(time.Second)
			p.report(p.n1, tomcatIsDead)
			p.failOver(cluster.FailedStopped)
			p.expectAdvice(cluster.DirectionCopy, false)
		},
		"the owner has observed nothing yet": func(p *servingPair) {
			p.n2.detector.cfg.Cluster = peerWithoutEvidence{p.n2}
			p.redeploy(2, tomcatFails)
			p.expectAdvice(cluster.DirectionCopy, false)
			p.editGroup(func(g *cluster.GroupState) { g.Down = true })
			p.expectAdvice(cluster.DirectionWait, false)
			p.expectSyncAccepted()
		},
	} {
		t.Run(name, func(t *testing.T) { run(newServingPair(t)) })
	}
}

// peerWithoutEvidence makes the other member respond without any observation of its services.
type peerWithoutEvidence struct{ Cluster }

func (p peerWithoutEvidence) QueryFiles(ctx context.Context, node string, req Request) (Response, error) {
	resp, err := p.Cluster.QueryFiles(ctx, node, req)
	if resp.Inventory != nil {
		resp.Inventory.Member = cluster.MemberCondition{}
		for key, file := range resp.Inventory.Files {
			file.Trial = trial{}
			resp.Inventory.Files[key] = file
		}
	}
	return resp, err
}

func TestWayBackNeedsAVersionThatHasWorked(t *testing.T) {
	t.Run("the standby has received it, but never run it", func(t *testing.T) {
		p := newServingPair(t)
		p.install(2, p.n2)
		p.redeploy(2, tomcatWorks)

		// Only the owner has noticed that the version works.
		p.n2.peers = nil
		p.wait(time.Hour)
		p.redeploy(3, tomcatFails)
		p.n2.peers = p.n1.peers
		p.expectAdvice(cluster.DirectionUndo, true)
	})
	t.Run("it was replaced within a minute", func(t *testing.T) {
		p := newServingPair(t)
		p.install(2, p.n2)
		p.redeploy(2, tomcatWorks)
		p.wait(30 * time.Second)
		p.redeploy(3, tomcatFails)
		p.expectAdvice(cluster.DirectionUndo, false)

		p.failOver(cluster.FailedProbes)
		p.expectAdvice(cluster.DirectionUndo, true)
	})
	t.Run("the standby is new", func(t *testing.T) {
		p := newServingPair(t)
		p.must(os.Remove(p.n2.path(testWAR)))
		p.n2.start(t, cluster.State{})
		p.scan()
		p.redeploy(2, tomcatFails)
		if text := p.expectAdvice(cluster.DirectionUndo, false); strings.Contains(text, "previous version") {
			t.Error(text)
		}
	})
}

func TestWayBackIsManualIfASyncWouldBeRefused(t *testing.T) {
	for name, breakService := range map[string]func(*servingPair){
		"per-node values": func(p *servingPair) {
			p.n1.write(p.T, "conf/server.xml", strings.NewReplacer("PORT", "9", "ROUTE", "n1", "SECRET", "x").Replace(serverXML))
			p.wait(time.Second)
			p.startTomcat(p.n1, tomcatIsDead)
		},
		"a WAR file that a docBase names was removed": func(p *servingPair) {
			for _, n := range []*node{p.n1, p.n2} {
				app := &n.installed[0].Applications[0]
				app.DeclaredIn, app.AppBase.Dir = n.path("conf/server.xml"), n.path("other-webapps")
			}
			p.must(os.Remove(p.n1.path(testWAR)))
			p.wait(time.Second)
			p.startTomcat(p.n1, tomcatIsDead)
		},
		"a change that has worked would stay behind": func(p *servingPair) {
			p.n1.write(p.T, "webapps/wiki.war", "PK\x00")
			p.redeploy(1, tomcatWorks)
			p.wait(time.Hour)
			p.redeploy(2, tomcatFails)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newServingPair(t)
			breakService(p)
			text := p.expectAdvice(cluster.DirectionUndo, false)
			if !strings.Contains(text, "undo the change on n1; n2 has the previous version") || strings.Contains(text, "wiki") {
				t.Error(text)
			}
		})
	}
}

func TestWayBackCoversAllChangedFiles(t *testing.T) {
	p := newServingPair(t)
	var paths []string
	for _, name := range strings.Fields("a b c d e") {
		p.n1.write(t, "conf/"+name+".xml", "<a/>")
		paths = append(paths, p.n2.path("conf/"+name+".xml"))
	}
	p.wait(time.Second)
	p.startTomcat(p.n1, tomcatIsDead)

	// A heartbeat has no room for the command, so the alert points to the comparison.
	p.scan()
	own := p.n1.detector.FileReport("idm").Peers["n2"].Own
	if own.Outcome != cluster.OutcomeFailed || len(own.Files) != 3 || own.More != 2 || own.Paths != "" {
		t.Errorf("the report has %+v", own)
	}
	named := strings.Fields(p.compare().Advice[0].Args["undo_paths"])
	if slices.Sort(named); !slices.Equal(named, paths) {
		t.Errorf("the command names %q", named)
	}
}

func TestFileThatHasAlwaysDifferedIsNoChange(t *testing.T) {
	p := newServingPair(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.write(t, "conf/own.properties", "id="+filepath.Base(n.dir))
		n.start(t, cluster.State{})
	}
	p.scan()
	p.startTomcat(p.n1, tomcatIsDead)
	p.expectAdvice(cluster.DirectionWait, false)
}

// A wrong "has worked" spreads a bad file, and a wrong "has failed" refuses a sync.
func TestOutcomeOfAFile(t *testing.T) {
	const properties = "conf/shop.properties"
	withBrokenWiki := tomcatWorks
	withBrokenWiki.FailedParts = map[string]string{"wiki": "broken"}

	for name, c := range map[string]struct {
		run  func(*servingPair)
		want cluster.Outcome
	}{
		"a file that was added and has worked is removed": {func(p *servingPair) {
			p.n1.write(p.T, properties, "a=1")
			p.n2.write(p.T, properties, "a=1")
			p.wait(time.Second)
			p.startTomcat(p.n1, tomcatWorks)
			p.wait(time.Hour)
			p.must(os.Remove(p.n1.path(properties)))
			p.startTomcat(p.n1, tomcatIsDead)
		}, cluster.OutcomeFailed},
		"a link leads to a file from before the start": {func(p *servingPair) {
			p.n1.write(p.T, "staged", "PK\x00\x02")
			p.startTomcat(p.n1, tomcatWorks)
			p.scan()
			p.must(errors.Join(os.Remove(p.n1.path(testWAR)), os.Symlink(p.n1.path("staged"), p.n1.path(testWAR))))
			p.wait(time.Hour)
		}, cluster.OutcomeNotLoaded},
		"another application is redeployed": {func(p *servingPair) {
			p.install(2, p.n1)
			p.wait(time.Second)
			other := tomcatWorks
			other.Redeploying = "wiki"
			p.report(p.n1, other, tomcatWorks)
			p.wait(time.Hour)
		}, cluster.OutcomeNotLoaded},
		"the agent restarts after a redeployment": {func(p *servingPair) {
			p.redeploy(2, tomcatWorks)
			p.restartAgent(p.n1)
			p.wait(time.Hour)
		}, cluster.OutcomeWorked},
		"the change is from before the upgrade": {func(p *servingPair) {
			p.install(2, p.n1)
			p.scan()
			h := p.n1.detector.histories["idm"]
			for key, r := range h.Files {
				r.Trial = trial{}
				h.Files[key] = r
			}
			p.wait(time.Hour)
		}, cluster.OutcomeWorked},
		"another application has failed since before the agent started": {func(p *servingPair) {
			p.report(p.n1, withBrokenWiki)
			p.wait(time.Hour)
			p.n1.write(p.T, testSettings, "a=22")
			p.wait(time.Second)
			p.restartAgent(p.n1)
			p.startTomcat(p.n1, withBrokenWiki)
			p.wait(time.Hour)
		}, cluster.OutcomeWorked},
		"the service crashes directly after an edit": {func(p *servingPair) {
			p.n1.write(p.T, properties, "a=1")
			p.wait(30 * time.Second)
			p.report(p.n1, tomcatIsDead)
		}, cluster.OutcomeNotLoaded},
		"the service returns errors directly after an edit": {func(p *servingPair) {
			p.n1.write(p.T, properties, "a=1")
			p.wait(30 * time.Second)
			p.report(p.n1, tomcatFails)
		}, cluster.OutcomeFailed},
		"a cold standby has an obstacle directly after a copy": {func(p *servingPair) {
			p.failOver("")
			p.install(2, p.n1)
			p.wait(time.Second)
			unplugged := cluster.GroupReport{Ineligible: cluster.Obstacle{Resource: "vip"}}
			p.n1.detector.ObserveServices(p.n1.state, &cluster.Report{Groups: map[string]cluster.GroupReport{"idm": unplugged}}, time.Now())
		}, cluster.OutcomeNotLoaded},
	} {
		t.Run(name, func(t *testing.T) {
			p := newServingPair(t)
			c.run(p)
			if got := p.syncAdvice().Change.Outcome; got != c.want {
				t.Errorf("the outcome is %q, want %q", got, c.want)
			}
		})
	}
}

func TestRepairIsNotBlamedAfterARestartOfTheAgent(t *testing.T) {
	p := newServingPair(t)
	p.report(p.n1, tomcatFails)
	p.wait(time.Minute)
	p.n1.write(t, testSettings, "a=22")
	p.wait(time.Minute)
	p.restartAgent(p.n1)
	p.startTomcat(p.n1, tomcatFails)
	p.expectAdvice(cluster.DirectionWait, false)
}

func TestEvidenceOfManyFilesIsSentOnce(t *testing.T) {
	d := Difference{Evidence: Evidence{OnOwner: cluster.FileChange{Outcome: cluster.OutcomeFailed}}}
	sent := Report{Differences: append(slices.Repeat([]Difference{d}, maxFiles), Difference{})}.ForPeer()
	if len(sent.Evidence) != 2 {
		t.Errorf("the report has %d entries", len(sent.Evidence))
	}
}
