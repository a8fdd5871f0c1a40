package sim

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

const (
	faultPhaseLeases    = 18 // length of the fault phase, in lease durations
	recoveryLeases      = 25 // time allowed for recovery (L1), in leases, on top of recoveryBaseTimeout
	recoveryBaseTimeout = 15 * time.Second

	killTimeout = time.Second // maximum time that killing a service takes
)

// Run simulates one cluster. The error is the first violation of a guarantee, and the trace shows the events
// that led to it.
func Run(o Options) (stats Stats, trace string, err error) {
	w := newWorld(o)
	w.runUntil(w.faultPhaseDuration())
	w.after(0, nil, w.endFaults)
	if o.Mirror {
		w.after(0, nil, w.endMirrorFaults)
		w.runMirrorEpilogue()
	} else {
		w.awaitRecovery()
		w.awaitNormalVoters()
		w.revertMember()
		w.awaitIncidents()
		w.checkRandomPause()
		w.checkIncidentOfLastingFault()
		w.runEpilogue()
	}
	w.addToFingerprint()
	w.Stats.Simulated = w.now
	return w.Stats, w.Trace(), w.violation
}

// Sweep runs n consecutive seeds on all processors and passes each result to onResult, one call at a time.
// Once onResult returns false, no further seed is started. Sweep returns the number of seeds that ran.
func Sweep(o Options, first, n uint64, onResult func(seed uint64, s Stats, err error) (more bool)) (ran uint64) {
	var mu sync.Mutex
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for o := o; ran < n; {
				o.Seed = first + ran
				ran++
				mu.Unlock()
				s, _, err := Run(o)
				mu.Lock()
				if !onResult(o.Seed, s, err) {
					n = 0
				}
			}
		})
	}
	workers.Wait()
	return ran
}

func (w *World) faultPhaseDuration() time.Duration {
	if w.opt.Mirror { // Stamps rise once a minute.
		return max(4*cluster.MirrorStampInterval, faultPhaseLeases*w.timing.Longest)
	}
	if w.isLivenessRun {
		return 12 * w.rates.meanInterval
	}
	if w.pairing == WithWitnessStore { // A release of the witness vote takes as long as the longest lease.
		return 2 * faultPhaseLeases * w.timing.Longest
	}
	if w.pairing != "" && !w.isDrainRun { // Each change of the voters takes as long as the longest lease.
		return faultPhaseLeases * w.timing.Longest
	}
	return faultPhaseLeases * w.timing.ExtendedLease
}

// newWorld draws a cluster from the seed, and schedules its boot and its faults.
func newWorld(o Options) *World {
	w := &World{
		opt:       o,
		rng:       rand.New(rand.NewPCG(o.Seed, 1)),
		drainRNG:  rand.New(rand.NewPCG(o.Seed, 12)),
		byName:    map[string]*machine{},
		committed: []committedEntry{{}},
		queue:     make(eventQueue, 0, 256),
	}
	w.drawDrainRun()
	w.drawLivenessRun()
	w.drawPairing()
	w.drawInitialTiming()
	w.resetLivelockLimits()
	w.drawFaultRates()

	size, hasWitness := w.drawClusterSize()
	for i := range size {
		w.addMachine(hasWitness && i == size-1)
	}
	w.nodes[o.Seed%2].vipRemovalDelay = o.VIPRemovalDelay
	w.net.relaying = o.Seed%4 == 0
	w.net.lag = make([]time.Duration, size)
	w.net.cut = make([][]bool, size)
	for i := range w.net.cut {
		w.net.cut[i] = make([]bool, size)
	}
	w.drawFencing(w.profile == ProfileFence)
	if w.verifyConns || w.isLivenessRun {
		w.fence = fencing{unsafeNode: -1}
	}
	if w.opt.Fencing {
		w.installWorkingFenceDevices()
	}

	w.bootstrap()
	w.scheduleReplacements()
	for _, m := range w.nodes {
		w.after(w.upTo(w.timing.ExtendedLease), nil, m.boot)
	}
	w.after(2*w.timing.ExtendedLease, nil, w.injectFaultsRepeatedly)
	if w.pairing != "" {
		w.after(3*w.timing.Longest, nil, w.rebootRepeatedly)
	}
	if w.pairing == WithoutWitness {
		w.after(w.upTo(w.faultPhaseDuration()), nil, w.takeDiskSnapshot)
	}
	if w.pairing == WithWitnessStore {
		w.after(3*w.timing.Longest, nil, w.injectStoreFaultsRepeatedly)
	}
	if o.Mirror {
		w.startMirror()
	}
	if w.isLivenessRun {
		w.after(10*w.timing.ExtendedLease, nil, w.checkLivenessRepeatedly)
	}
	return w
}

func (w *World) drawInitialTiming() {
	layer := pick(w.rng, lease.Layers...)
	if w.opt.Profile == ProfileUnlucky || w.isDrainRun {
		layer = lease.Filter // These runs test the filter.
	}
	profile := pick(w.rng, lease.Profiles...)
	if w.opt.Pair != "" {
		profile, layer = w.opt.Timing, lease.Filter
	}
	w.timing, _ = lease.Derive(profile, layer, lease.Overrides{})
	w.timings = append(w.timings, w.timing)
	w.startupRange = [2]time.Duration{50 * time.Millisecond, w.timing.ExtendedLease}
}

// drawClusterSize returns the number of nodes and whether one of them is a witness.
func (w *World) drawClusterSize() (size int, hasWitness bool) {
	size = 3
	if w.chance(0.2) {
		size = maxNodes
	}
	hasWitness = w.chance(0.5)
	switch {
	case w.pairing == WithoutWitness, w.pairing == WithWitnessStore:
		return 2, false
	case w.pairing == WithWitness, w.opt.Pair != "":
		return 3, true
	}
	return size, hasWitness
}

// addMachine adds a powered-off machine with random clocks.
func (w *World) addMachine(witness bool) {
	index := len(w.nodes)
	m := &machine{world: w, index: index, name: "n" + strconv.Itoa(index+1), witness: witness, disk: &disk{}}

	// Two clocks drift apart by at most 0.5%, which package lease tolerates. Half of the machines are at the limit.
	const maxDrift = 0.005 / 2
	m.clockRate = 1 + maxDrift*(2*w.rng.Float64()-1)
	if w.chance(0.5) {
		m.clockRate = 1 + maxDrift*pick(w.rng, -1.0, 1.0)
	}
	m.clockOffset = w.upTo(time.Hour)
	m.wallSkew = w.between(-2*time.Second, 2*time.Second)
	m.kernel = &actor{machine: m, kernel: true}
	m.init = &actor{machine: m}

	w.nodes = append(w.nodes, m)
	w.byName[m.name] = m
	w.names = append(w.names, m.name)
}

// bootstrap commits the initial members and configuration, and writes them to every node's log.
func (w *World) bootstrap() {
	addEntry := func(e *entry) {
		e.term = 1
		for _, m := range w.nodes {
			m.disk.term = 1
			m.disk.log = append(m.disk.log, e)
		}
		w.commit(uint64(len(w.committed)), e, 1)
	}
	add := func(c cluster.Proposal) {
		c.At = wallBase
		addEntry(&entry{cmd: &c})
	}
	add(cluster.Proposal{Command: cluster.InitCluster{ID: "sim", Cluster: "sim"}})
	for _, m := range w.nodes {
		role := cluster.RoleMember
		if m.witness {
			role = cluster.RoleWitness
		}
		add(cluster.Proposal{Command: cluster.UpsertNode{Node: m.name, Info: &cluster.NodeState{ID: m.name, Role: role}}})
	}
	policy, text := w.drawConfig()
	w.initialPolicy = policy
	for g, gp := range policy.Groups {
		for _, r := range gp.Resources {
			w.specs = append(w.specs, resourceSpec{
				group:      gp.Name,
				resource:   r.Name,
				groupIndex: g,
				isVIP:      r.Address,
				exclusive:  r.Exclusive,
				everyNode:  r.RunOn == cluster.RunOnEveryNode,
				optional:   r.RestartAction == cluster.RestartNone,
				hotStandby: gp.Standby == cluster.StandbyHot,
				policy:     r,
			})
		}
	}
	w.startedEpochs = make([]uint64, len(policy.Groups))
	w.outages = make([]groupOutage, len(policy.Groups))
	w.dependencyFailure = make([]health.Outcome, len(w.specs))
	w.dependencyChangedAt = make([]time.Duration, len(w.specs))
	w.vipConflict = make([]bool, len(w.specs))
	for _, m := range w.nodes {
		m.resources = make([]osResource, len(w.specs))
	}
	add(cluster.Proposal{Command: cluster.ApplyConfig{Policy: &policy, Text: text, LeaseEnforcement: string(w.timing.Layer)}})
	if w.pairing == WithWitnessStore {
		w.store.records = map[string]*storedRecord{}
		store := w.createWitnessRecord(*w.latestState())
		add(cluster.Proposal{Command: cluster.SetWitnessStore{Store: store}})
		addEntry(&entry{voters: append(slices.Clone(w.names), store.Voter())})
	}
}

// resourceIndex returns the index of a resource in w.specs, or -1 if there is no such resource.
func (w *World) resourceIndex(group, resource string) int {
	for i := range w.specs {
		if w.specs[i].group == group && w.specs[i].resource == resource {
			return i
		}
	}
	return -1
}

// drawConfig returns a random policy and its configuration text. Later configurations keep the resources of
// the first, but may change the timing.
func (w *World) drawConfig() (cluster.Policy, string) {
	n := 0
	if w.initialPolicy.Groups != nil && w.chance(0.6) {
		n = w.drawTiming()
	}
	return w.drawConfigWithTiming(n)
}

// drawConfigWithTiming returns a random configuration that uses w.timings[n].
func (w *World) drawConfigWithTiming(n int) (cluster.Policy, string) {
	t := w.timings[n]
	p := cluster.Policy{SuspectAfter: t.Suspect, PauseTolerance: t.PauseTolerance(),
		GroupWaitDelay: w.upTo(4 * t.ExtendedLease), NeedsFilter: t.Layer == lease.Filter,
		Fencing: cluster.FencingPolicy{Action: w.fence.action, Nodes: w.fence.nodes}}
	groups := len(w.initialPolicy.Groups)
	if groups == 0 {
		groups = 1 + w.rng.IntN(3)
		if w.opt.Pair != "" || w.opt.Mirror {
			groups = 1
		}
	}
	for i := range groups {
		p.Groups = append(p.Groups, w.drawGroup(i, t))
	}
	_, revision, _ := parseConfigText(w.latestState().ConfigText)
	return p, configText(n, revision)
}

// drawTiming adds a timing with longer leases, another profile or another enforcement layer to w.timings, and
// returns its index.
func (w *World) drawTiming() int {
	t := pick(w.rng, w.timings...)
	profile, layer, over := t.Profile, t.Layer, lease.Overrides{}
	switch w.rng.IntN(3) {
	case 0:
		over.ExtendedLease = t.ExtendedLease * time.Duration(10+w.rng.IntN(15)) / 10
	case 1:
		layer = pick(w.rng, lease.Layers...)
	default:
		profile = lease.Profiles[w.rng.IntN(2)]
		layer = pick(w.rng, lease.Layers...)
	}
	t, err := lease.Derive(profile, layer, over)
	if err != nil {
		w.violate("deriving a random timing: %v", err)
	}
	if w.opt.Mirror && w.mirror.maxAge < cluster.MinMirrorMaxAge(t.Longest) {
		return 0 // The configuration would be refused.
	}
	w.timings = append(w.timings, t)
	return len(w.timings) - 1
}

// longestLease returns the longest lease duration of all configurations so far.
func (w *World) longestLease() (d time.Duration) {
	for _, t := range w.timings {
		d = max(d, t.ExtendedLease)
	}
	return d
}

// drawGroup returns a random policy for the group with index i. Only the first configuration draws its resources.
func (w *World) drawGroup(i int, t lease.Timing) cluster.GroupPolicy {
	w.rng.IntN(4) // This unused draw preserves the meaning of the seeds in testdata/seeds.txt.
	g := cluster.GroupPolicy{Name: fmt.Sprintf("g%d", i+1), AutoFailback: w.chance(0.5), FailbackFrom: -1,
		FailbackTo: -1, Priority: 1000 * (1 + w.rng.IntN(3)), Standby: cluster.StandbyCold}
	members := []string{}
	for _, m := range w.nodes {
		if !m.witness {
			members = append(members, m.name)
		}
	}
	if w.chance(0.6) {
		w.rng.Shuffle(len(members), func(a, b int) { members[a], members[b] = members[b], members[a] })
		g.PreferredOwners = members[:1+w.rng.IntN(len(members))]
	}
	if w.chance(0.3) {
		g.AntiAffinity = []string{"apart"}
	}
	if w.initialPolicy.Groups != nil {
		g.Resources = w.initialPolicy.Groups[i].Resources
		g.Standby = w.initialPolicy.Groups[i].Standby
	} else {
		g.Resources, g.Standby = w.drawResources(t)
		g.Resources = w.addOptionalResource(g.Resources)
	}
	w.disableAutomaticMoves(&g)
	if w.opt.Mirror {
		w.addMirror(&g)
	}
	w.applyDefaultLimits(&g)
	return g
}

// drawResources returns the resources of a random group and its standby mode.
func (w *World) drawResources(t lease.Timing) ([]cluster.ResourcePolicy, cluster.Standby) {
	base := cluster.ResourcePolicy{RunOn: cluster.RunOnOwner, RestartAction: cluster.RestartThenFailover,
		PendingTimeout: 3 * t.ExtendedLease, KillTimeout: killTimeout}
	address := base
	address.Name = "address"
	address.Address = true
	service := base
	service.Name = "service"

	const (
		vipOnly = iota
		hotService
		vipNeedsService
		serviceNeedsVIP
		vipNeedsServiceNeedsDisk
		layouts
	)
	layout := w.rng.IntN(layouts)
	switch {
	case w.opt.Pair == cluster.StandbyCold, w.opt.Mirror:
		layout = vipNeedsService
	case w.opt.Pair == cluster.StandbyHot, w.isDrainRun:
		layout = hotService
	}
	switch layout {
	case vipOnly:
		return []cluster.ResourcePolicy{address}, cluster.StandbyCold
	case hotService:
		return hotStandby(address, service), cluster.StandbyHot
	case serviceNeedsVIP:
		service.DependsOn = &cluster.Dependency{Name: "address"}
	default:
		address.DependsOn = &cluster.Dependency{Name: "service"}
	}
	service.Exclusive = true
	service.FreezeTimeout = w.freezeTimeout()
	if layout == vipNeedsServiceNeedsDisk {
		disk := base
		disk.Name = "disk"
		service.DependsOn = &cluster.Dependency{Name: "disk"}
		return []cluster.ResourcePolicy{address, service, disk}, cluster.StandbyCold
	}
	return []cluster.ResourcePolicy{address, service}, cluster.StandbyCold
}
