package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/scheduler"
)

// TestMirrorSeeds checks M1, M2 and M3 under random faults.
func TestMirrorSeeds(t *testing.T) {
	var total Stats
	for _, pairing := range []Pairing{WithWitness, WithWitnessStore, WithoutWitness} {
		o := Options{Mirror: true, Pairing: pairing}
		stats, bad, err := findViolation(o, *firstSeed, max(1, *seeds/8), "")
		if err != nil {
			o.Seed, o.TraceLines = bad, *traceLen
			_, trace, _ := Run(o)
			t.Fatalf("%s, seed %d: %v\n%s", pairing, bad, err, trace)
		}
		total.Add(stats)
	}
	t.Logf("%d starts on a recent copy, %d failed final passes, %d allowed losses, %d switchovers, %d takeovers",
		total.RecentStarts, total.FailedPasses, total.AllowedLosses, total.Switchovers, total.Takeovers)
	if *seeds >= 80 && min(total.RecentStarts, total.FailedPasses, total.AllowedLosses) == 0 {
		t.Error("the runs do not reach the situations that matter")
	}
}

// mirroredPair is two members with a mirrored directory. first owns the group at the beginning.
type mirroredPair struct {
	*World
	t             *testing.T
	first, second *machine
}

// newMirroredPair returns a pair whose group has just started. The first copy takes the given time.
func newMirroredPair(t *testing.T, pairing Pairing, firstCopyTime time.Duration) *mirroredPair {
	w := newWorld(Options{Seed: 1, Mirror: true, Pair: cluster.StandbyCold, Pairing: pairing, Timing: lease.LAN, TraceLines: 80})
	w.faultsOff, w.hasOwnLivenessCheck, w.mirror.firstCopyTime = true, true, firstCopyTime
	p := &mirroredPair{World: w, t: t}
	t.Cleanup(func() {
		if w.violation != nil {
			t.Error(w.violation)
		}
		if t.Failed() {
			t.Log(w.Trace())
		}
	})
	p.await("the start", time.Minute, w.isMirrorUp)
	p.first, p.second = w.ownerOf(0), w.nodes[1-w.ownerOf(0).index]
	return p
}

func newCurrentPair(t *testing.T, pairing Pairing) *mirroredPair {
	p := newMirroredPair(t, pairing, 0)
	p.run(3 * p.timing.Longest)
	p.awaitStandby()
	return p
}

func (p *mirroredPair) run(d time.Duration) { p.runUntil(p.now + d) }

func (p *mirroredPair) await(what string, limit time.Duration, condition func() bool) {
	p.t.Helper()
	if isMet := p.awaitMirror(limit, condition); !isMet {
		p.t.Fatalf("%s has not happened within %s. Notes: %v", what, limit, p.notes())
	}
}

func (p *mirroredPair) awaitStandby() {
	p.t.Helper()
	p.await("a current copy", 3*time.Minute, p.isStandbyCurrent)
}

// awaitServing waits until users are served by a machine.
func (p *mirroredPair) awaitServing(m *machine, limit time.Duration) {
	p.t.Helper()
	p.await("the start on "+m.name, limit, func() bool { return p.mirror.liveOn == m && p.ownerOf(0) == m && p.isGroupAvailable(0) })
}

// expectDown checks that the group does not start for some time, and that the leader gives a reason.
func (p *mirroredPair) expectDown(d time.Duration, why catalog.Code) {
	p.t.Helper()
	if isUp := p.awaitMirror(d, func() bool { return p.isGroupAvailable(0) }); isUp {
		p.t.Fatalf("the group has started on %s", p.ownerOf(0).name)
	}
	if !slices.ContainsFunc(p.notes(), func(m catalog.Message) bool { return m.Contains(why) }) {
		p.t.Fatalf("the leader says %v, want %s", p.notes(), why)
	}
}

// expectAlert checks that the group is shown as down, and that the alert about that names a cause and the way out.
func (p *mirroredPair) expectAlert(why catalog.Code) {
	p.t.Helper()
	st, leader := p.latestState(), p.leader().agent
	if a := cluster.Assess(st.Policy.Groups[0], st, leader); a.Availability == cluster.Starting {
		p.t.Error("the group is shown as starting")
	}
	for _, in := range st.Incidents.Open {
		if in.Code == catalog.GroupDown && in.IsActive() && in.Notified {
			if remedy := in.Cause.Remedy(in.Args, nil); !in.Cause.Contains(why) || !strings.Contains(remedy, "--allow-data-loss") {
				p.t.Errorf("the alert says: %s. %s", in.Cause, remedy)
			}
			return
		}
	}
	p.t.Errorf("there is no alert about the outage: %+v", st.Incidents.Open)
}

func (p *mirroredPair) expectInexactStarts(want int) {
	p.t.Helper()
	if p.Stats.RecentStarts != want {
		p.t.Errorf("%d starts on an inexact copy, want %d", p.Stats.RecentStarts, want)
	}
}

func (p *mirroredPair) notes() (all []catalog.Message) {
	if leader := p.leader(); leader != nil {
		st := *leader.agent.state
		for _, note := range scheduler.Decide(st.Policy, st, leader.view(), leader.agent.machine.clock()).Notes {
			all = append(all, note.Message)
		}
	}
	return all
}

func (p *mirroredPair) submit(c cluster.Command) {
	leader := p.leader().agent
	leader.appendCommand(&cluster.Proposal{Command: c, At: leader.machine.wall()})
}

func (p *mirroredPair) mustSwitchOver() {
	p.t.Helper()
	if refusal := p.switchOver(); refusal != nil {
		p.t.Fatal(refusal)
	}
}

func (p *mirroredPair) mustAllowDataLoss(m *machine) {
	p.t.Helper()
	p.await("--allow-data-loss", 10*time.Second, func() bool { return p.allowDataLoss(m) })
	p.awaitServing(m, time.Minute)
}

// loseOwner cuts the power of the first owner after writes that it has not sent.
func (p *mirroredPair) loseOwner(unsent time.Duration) {
	p.mirror.isStalled = true
	p.run(unsent)
	p.first.powerOff()
	p.mirror.isStalled = false
}

func (p *mirroredPair) takeOffline() {
	p.submit(cluster.SetGroupAdmin{Group: mirroredGroup, Offline: true})
	p.await("the stop", time.Minute, func() bool { return p.latestState().Groups[mirroredGroup].Owner == "" })
}

func TestMirrorFirstCopyIsNoStandby(t *testing.T) {
	p := newMirroredPair(t, WithWitness, time.Hour)
	p.run(10 * time.Second)
	if refusal := p.switchOver(); refusal == nil || !refusal.Why.Contains(catalog.CopyIncomplete) {
		t.Errorf("the switchover gets %v", refusal)
	}
	p.first.powerOff()
	p.expectDown(30*time.Second, catalog.CopyIncomplete)
	p.expectAlert(catalog.CopyIncomplete)
	p.first.powerOn()
	p.awaitServing(p.first, time.Minute)
	p.expectInexactStarts(0)
}

func TestMirrorPlannedWorkIsExact(t *testing.T) {
	for name, work := range map[string]func(p *mirroredPair){
		"switchover": (*mirroredPair).mustSwitchOver,
		"drain":      func(p *mirroredPair) { p.submit(cluster.SetNodeAdmin{Node: p.first.name, Admin: cluster.AdminDrain}) },
		"reboot":     func(p *mirroredPair) { p.first.shutDown(true) },
		"without a cut for minutes": func(p *mirroredPair) {
			p.mirror.isBusy = true
			p.run(2 * time.Minute)
			p.mustSwitchOver()
		},
		"unconfirmed pass": func(p *mirroredPair) {
			p.mirror.losesConfirmations = true
			p.mustSwitchOver()
		},
		"after restarts of both agents": func(p *mirroredPair) {
			for _, m := range p.nodes[:2] {
				p.upgrade(m)
				p.run(10 * time.Second)
			}
			p.mustSwitchOver()
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newCurrentPair(t, WithWitness)
			work(p)
			p.awaitServing(p.second, 30*time.Second)
			p.run(5 * time.Second)
			p.expectInexactStarts(0)
			if len(p.first.directory.setAside)+len(p.second.directory.setAside) > 0 {
				t.Error("files were set aside")
			}
		})
	}
}

func TestMirrorPlannedMoveWaitsForTheCopy(t *testing.T) {
	for why, delay := range map[catalog.Code]func(m *mirrorWorld){
		catalog.CopyCatchingUp:    func(m *mirrorWorld) { m.backlog = 5 * time.Second },
		catalog.CopyForeignWriter: func(m *mirrorWorld) { m.foreignWriter = "tar" },
	} {
		p := newCurrentPair(t, WithWitness)
		delay(&p.mirror)
		p.run(time.Second)
		if refusal := p.switchOver(); refusal == nil || !refusal.StandbyNotReady || !refusal.Why.Contains(why) {
			t.Errorf("the switchover gets %v, want %s", refusal, why)
		}
		p.submit(cluster.SetNodeAdmin{Node: p.first.name, Admin: cluster.AdminDrain})
		p.run(20 * time.Second)
		if p.Stats.Switchovers > 0 {
			t.Errorf("the drain has not waited for %s", why)
		}
		p.mirror.backlog, p.mirror.foreignWriter = 0, ""
		p.awaitServing(p.second, 30*time.Second)
	}
}

func TestMirrorRecoveryRestartsInPlaceBesideADistantCopy(t *testing.T) {
	for backlog, moves := range map[time.Duration]bool{30 * time.Second: true, 2 * time.Minute: false} {
		p := newCurrentPair(t, WithWitness)
		p.mirror.backlog = backlog
		for range 2 {
			p.run(5 * time.Second)
			p.first.crash(p.resourceIndex(mirroredGroup, "service"), "it crashed")
		}
		p.run(20 * time.Second)
		if hasMoved := p.Stats.Switchovers > 0; hasMoved != moves || !p.isGroupAvailable(0) {
			t.Errorf("with a backlog of %s, the group has moved: %t", backlog, hasMoved)
		}
		p.expectInexactStarts(0)
	}
}

func TestMirrorFailsOverToRecentCopy(t *testing.T) {
	for _, pairing := range []Pairing{WithWitness, WithWitnessStore} {
		p := newCurrentPair(t, pairing)
		p.loseOwner(30 * time.Second)
		p.awaitServing(p.second, 30*time.Second)
		p.expectInexactStarts(1)
		namesCut := func(e cluster.Event) bool {
			return slices.ContainsFunc(e.Reason.Evidence, func(m catalog.Message) bool { return m.Code == catalog.StartsOnRecentCopy })
		}
		if !slices.ContainsFunc(p.latestState().Events, namesCut) {
			t.Error("no event names the time of the cut")
		}
		if !slices.ContainsFunc(p.latestState().Incidents.Open, func(in incident.Incident) bool { return in.Cause.Contains(catalog.StartsOnRecentCopy) }) {
			t.Error("no incident names the time of the cut")
		}

		unsent := p.first.directory.content
		p.first.powerOn()
		p.awaitStandby()
		if !slices.Contains(p.first.directory.setAside, unsent) {
			t.Error("the unsent files of the lost owner were not set aside")
		}
	}
}

func TestMirrorWaitingDoesNotAgeACopy(t *testing.T) {
	p := newCurrentPair(t, WithWitness)
	for _, m := range p.nodes { // The switch reboots.
		p.cutFor(m, bothWays, 3*time.Minute)
	}
	p.run(time.Second)
	p.first.powerOff()
	p.awaitServing(p.second, 4*time.Minute)
}

func TestMirrorRefusesOldCopy(t *testing.T) {
	for name, c := range map[string]struct {
		pairing Pairing
		fault   func(p *mirroredPair)
		why     catalog.Code
	}{
		"stalled stream": {WithWitness, func(p *mirroredPair) { p.loseOwner(70 * time.Second) }, catalog.CopyTooOld},
		"cut off from the owner": {WithWitness, func(p *mirroredPair) {
			p.second.agent.campaign(false)
			p.run(time.Second)
			p.net.relaying = false
			p.setLinkCut(p.first, p.second, bothWays, true)
			p.loseOwner(2 * time.Minute)
		}, catalog.CopyTooOld},
		"standby reverted with its memory": {WithWitness, func(p *mirroredPair) {
			p.second.takeDataSnapshot()
			p.run(4 * cluster.MirrorStampInterval)
			p.mirror.isStalled = true
			p.second.directory.snapshot.currentAt = p.second.clock()
			p.second.revertDataAndMemory()
			p.loseOwner(5 * time.Second)
		}, catalog.CopyAgeUnknown},
		"power cut of the site": {WithWitness, func(p *mirroredPair) {
			for _, m := range p.nodes {
				m.powerOff()
			}
			p.second.powerOn()
			p.nodes[2].powerOn()
		}, catalog.CopyAgeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			p := newCurrentPair(t, c.pairing)
			c.fault(p)
			p.expectDown(time.Minute, c.why)
			p.expectAlert(c.why)
			p.mustAllowDataLoss(p.second)
		})
	}
}

func TestMirrorFailedFinalPassRestartsOnce(t *testing.T) {
	p := newCurrentPair(t, WithWitness)
	p.mirror.failsFinalPass, p.mirror.isBusy = true, true
	p.run(2 * time.Second)
	p.submit(cluster.SetNodeAdmin{Node: p.first.name, Admin: cluster.AdminDrain})
	p.run(90 * time.Second)
	p.awaitServing(p.first, time.Second)
	if p.Stats.Switchovers != 1 {
		t.Errorf("the drain has stopped the service %d times", p.Stats.Switchovers)
	}
	p.expectInexactStarts(0)

	p.mustAllowDataLoss(p.second)
	if p.Stats.FailedPasses != 2 {
		t.Error("--allow-data-loss has not tried a final pass first")
	}
}

func TestMirrorFailedFinalPassWaitsForReboot(t *testing.T) {
	for isReboot, next := range map[bool]int{true: 0, false: 1} {
		p := newCurrentPair(t, WithWitness)
		p.mirror.failsFinalPass, p.mirror.isBusy = true, true
		p.run(2 * time.Second)
		p.first.shutDown(isReboot)
		p.await("the shutdown", time.Minute, func() bool { return !p.first.up })
		p.awaitServing([]*machine{p.first, p.second}[next], 2*time.Minute)
		p.expectInexactStarts(next)
	}
}

func TestMirrorRevertedOwnerNeedsAnAdministrator(t *testing.T) {
	for _, keepsSnapshot := range []bool{true, false} {
		p := newCurrentPair(t, WithoutWitness)
		p.first.takeDataSnapshot()
		p.run(2 * cluster.MirrorStampInterval)
		newer := p.second.directory.content

		// The other member responds only 15 seconds after the boot.
		p.cutFor(p.second, bothWays, 15*time.Second)
		p.first.revertData()
		p.expectDown(time.Minute, catalog.CopyWentBack)
		p.expectAlert(catalog.CopyWentBack)

		chosen := map[bool]*machine{true: p.first, false: p.second}[keepsSnapshot]
		p.mustAllowDataLoss(chosen)
		p.awaitStandby()
		if p.mirror.live.contains(newer) == keepsSnapshot {
			t.Errorf("the group does not have the files of %s", chosen.name)
		}
	}
}

func TestMirrorOwnerStartsAloneAfterItsBoot(t *testing.T) {
	p := newCurrentPair(t, WithWitness)
	p.second.powerOff()
	p.first.powerOff()
	p.first.powerOn()
	p.expectDown(25*time.Second, catalog.WaitCopyReport)
	p.awaitServing(p.first, 30*time.Second)
}

func TestMirrorLostDiskFailsOverWhenTheServiceFails(t *testing.T) {
	p := newCurrentPair(t, WithWitness)
	p.first.unmount()
	p.run(2 * time.Minute)
	p.awaitServing(p.first, time.Second)
	p.first.crash(p.resourceIndex(mirroredGroup, "service"), "it crashed")
	p.awaitServing(p.second, 20*time.Second)
}

func TestMirrorRecreatedDirectory(t *testing.T) {
	p := newCurrentPair(t, WithWitness)
	p.second.recreateDirectory()
	p.run(time.Second)
	p.awaitStandby()

	p.takeOffline()
	p.first.recreateDirectory()
	p.run(time.Second)
	p.submit(cluster.SetGroupAdmin{Group: mirroredGroup})
	p.expectDown(time.Minute, catalog.CopyReplaced)
	p.expectAlert(catalog.CopyReplaced)
	p.mustAllowDataLoss(p.second)
}

func TestMirrorOfflineGroupStartsOnEitherMember(t *testing.T) {
	p := newCurrentPair(t, WithWitness)
	p.takeOffline()
	p.run(2 * time.Minute)
	p.first.powerOff()
	p.run(10 * time.Second)
	p.submit(cluster.SetGroupAdmin{Group: mirroredGroup})
	p.awaitServing(p.second, 30*time.Second)
	p.expectInexactStarts(0)
}

func TestMirrorDeclaredWhileTheServiceRuns(t *testing.T) {
	for _, isFromStandby := range []bool{false, true} {
		p := newCurrentPair(t, WithWitness)
		st := *p.latestState()
		plain := st.Policy
		plain.Groups = slices.Clone(plain.Groups)
		plain.Groups[0].MirroredData, plain.Groups[0].MirrorMaxAge = nil, 0
		p.submit(cluster.ApplyConfig{BaseVersion: st.ConfigVersion, Policy: &plain, Text: st.ConfigText, LeaseEnforcement: st.LeaseEnforcement})
		p.run(10 * time.Second)

		declare := cluster.ApplyConfig{BaseVersion: st.ConfigVersion + 1, Policy: &st.Policy, Text: st.ConfigText, LeaseEnforcement: st.LeaseEnforcement}
		source, startedAt := p.first, p.first.resources[p.resourceIndex(mirroredGroup, "service")].startedAt
		if isFromStandby {
			source, declare.MirrorSources = p.second, map[string]string{mirroredPath: p.second.name}
		}
		files := source.directory.content
		p.submit(declare)
		p.run(time.Second)
		p.awaitServing(source, 30*time.Second)
		p.awaitStandby()
		if !p.mirror.live.contains(files) || isFromStandby != (len(p.first.directory.setAside) > 0) {
			t.Errorf("the group does not have the files of %s", source.name)
		}
		if !isFromStandby && p.first.resources[p.resourceIndex(mirroredGroup, "service")].startedAt != startedAt {
			t.Error("the declaration has restarted the service")
		}
	}
}
