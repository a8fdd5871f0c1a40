package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/raft/votes"
)

// Nemesis injects random faults into real clusters. After each round, it checks that there was no split brain (S1, S2), that the
// cluster is healthy again (L1), and that the mirror has kept its files (M1 to M3). See docs/project/guarantees.md.
type Nemesis struct {
	Seed           uint64
	Rounds         []int          // Numbers of the rounds to run.
	Only           []string       // Names of the faults to draw from. Empty means all.
	WitnessStore   bool           // Use two members and a faulty witness store instead of three nodes.
	Parallel       int            // Number of concurrent clusters. Zero means 1.
	Bin            string         // Directory that BuildNemesis has filled.
	DiagnosticsDir string         // Directory for the logs of failed rounds.
	OnRound        func(o Round)  // Called after each round, never concurrently. Required.
	Log            func(s string) // Receives other messages. Required.
}

// roundSteadyPeriod is how long all client requests must succeed before and after a round.
const roundSteadyPeriod = 500 * time.Millisecond

// Run runs the rounds and returns the results of those that finished. An error means that the test harness
// failed. Failures of the cluster are part of the results.
func (n Nemesis) Run(ctx context.Context) (Results, error) {
	var mu sync.Mutex
	var results Results
	var errs []error
	rounds := make(chan int)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var workers sync.WaitGroup
	for range max(n.Parallel, 1) {
		workers.Go(func() {
			err := n.runWorker(ctx, rounds, func(o Round) {
				mu.Lock()
				defer mu.Unlock()
				results = append(results, o)
				n.OnRound(o)
			})
			if err != nil && !errors.Is(err, context.Canceled) {
				mu.Lock()
				errs = append(errs, err)
				mu.Unlock()
				cancel()
			}
		})
	}
feed:
	for _, r := range n.Rounds {
		select {
		case rounds <- r:
		case <-ctx.Done():
			break feed
		}
	}
	close(rounds)
	workers.Wait()
	slices.SortFunc(results, func(a, b Round) int { return a.Round - b.Round })
	return results, errors.Join(errs...)
}

func (n Nemesis) plan(round int) Plan {
	if n.WitnessStore {
		return drawStorePlan(n.Seed, round, n.Only)
	}
	return drawPlan(n.Seed, round, n.Only)
}

// runWorker runs rounds on one cluster. It replaces the cluster after a round that did not converge or has lost files.
func (n Nemesis) runWorker(ctx context.Context, rounds <-chan int, done func(Round)) (err error) {
	var c *nemesisCluster
	defer func() {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	for r := range rounds {
		if c == nil {
			if c, err = startNemesisCluster(ctx, n.Bin, n.plan(r)); err != nil {
				return fmt.Errorf("forming a cluster: %w", err)
			}
		}
		out, err := n.runRound(ctx, c, n.plan(r))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("round %d: %w", r, err)
		}
		done(out)
		if out.Stuck != "" || out.Files.Violation != "" {
			err := c.Close()
			c = nil
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// runRound executes one plan. It returns an error only if the test harness fails.
func (n Nemesis) runRound(ctx context.Context, c *nemesisCluster, p Plan) (Round, error) {
	out := Round{Plan: p}
	started := time.Now()
	logOffsets := c.logSizes()
	if why := c.prepareRound(ctx, p); why != "" {
		out.Stuck = "before the first fault: " + why
		out.DiagnosticsDir = n.saveDiagnostics(ctx, c, out, logOffsets)
		return out, nil
	}
	since, sinceMonotonic := c.Client.Mark(), monotonicNow()
	if err := c.injectFaults(ctx, &out, since); err != nil {
		return out, err
	}
	out.Exemption = findExemption(out.Faults)
	if err := c.heal(); err != nil {
		return out, fmt.Errorf("healing: %w", err)
	}
	healed := time.Now()
	out.Stuck = c.waitConverged(ctx)
	out.ConvergeTime = time.Since(healed)
	if out.Stuck == "" {
		out.Stuck = c.waitClientSteady(ctx)
	}
	if err := c.measureRound(ctx, &out, since, sinceMonotonic); err != nil {
		return out, err
	}
	if out.Stuck == "" {
		var err error
		if out.Files, err = c.files.Check(ctx); err != nil {
			return out, fmt.Errorf("checking the mirrored files: %w", err)
		}
	}
	out.Duration = time.Since(started)
	if out.HasFailed() && ctx.Err() == nil {
		out.DiagnosticsDir = n.saveDiagnostics(ctx, c, out, logOffsets)
	}
	return out, nil
}

// prepareRound applies the plan's configuration and waits for a healthy cluster, so that the previous round
// cannot affect the measurements. It returns what went wrong, or "".
func (c *nemesisCluster) prepareRound(ctx context.Context, p Plan) (why string) {
	if err := c.removeOldRunLogs(); err != nil {
		return err.Error()
	}
	// Retry, because an election may still be in progress after the previous round.
	for end := time.Now().Add(convergeTimeout); ; time.Sleep(100 * time.Millisecond) {
		err := c.applyPlanConfig(ctx, p)
		if err == nil {
			break
		}
		if time.Now().After(end) || ctx.Err() != nil {
			return err.Error()
		}
	}
	if why := c.waitConverged(ctx); why != "" {
		return why
	}
	return c.waitClientSteady(ctx)
}

// injectFaults starts and ends each fault of a round at its planned time, and records its target and notes in
// out. The steps run sequentially, so injectors do work that can block in the background.
func (c *nemesisCluster) injectFaults(ctx context.Context, out *Round, since time.Time) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	roles := c.nodesByRole(st)
	out.From = roles[RoleOwner]
	out.layers = []string{string(st.Timing.Layer)}
	out.heldBefore = readHeld(st)

	type step struct {
		at  time.Duration
		run func()
	}
	var timeline []step
	var background sync.WaitGroup
	out.Faults = slices.Clone(out.Faults)
	for i := range out.Faults {
		fault := &out.Faults[i]
		fault.Node = roles[fault.Role]
		in := &injection{ctx: ctx, cluster: c, plan: out.Plan, fault: fault, background: &background}
		timeline = append(timeline, step{at: fault.Delay, run: in.start}, step{at: fault.Delay + fault.Duration, run: in.end})
	}
	slices.SortStableFunc(timeline, func(x, y step) int { return cmp.Compare(x.at, y.at) })
	for _, s := range timeline {
		clock.Sleep(ctx, time.Until(since.Add(s.at)))
		s.run() // This also runs after cancellation, so that every fault is undone.
	}
	background.Wait()
	return ctx.Err()
}

func (c *nemesisCluster) nodesByRole(st api.Status) map[Role]string {
	owner := MainGroup(st).Owner
	roles := map[Role]string{RoleOwner: owner, RoleStandby: OtherMember(owner), RoleWitness: "witness",
		RoleLeader: cmp.Or(st.Leader, c.lastNode()), RoleExclusiveOwner: owner}
	for _, g := range st.Groups {
		if g.Name == exclusiveGroup {
			roles[RoleExclusiveOwner] = g.Owner
		}
	}
	return roles
}

// readHeld returns the connections to the exclusive group that each member has held. That needs the nftables filter.
func readHeld(st api.Status) map[string]cluster.HeldConnections {
	g, _ := st.FindGroup(exclusiveGroup) // A cluster without the group is reported as stuck.
	return g.Hold.Connections
}

// waitConverged restarts exited agents until the cluster is healthy, and returns "". After convergeTimeout it
// returns the remaining problem. If dynamic quorum has removed votes, the timeout is extended by the time
// that restoring them takes. The same applies to the release of the witness vote.
func (c *nemesisCluster) waitConverged(ctx context.Context) (why string) {
	started, limit := time.Now(), convergeTimeout
	for {
		err := c.restartExitedAgents()
		if err != nil {
			why = err.Error()
		} else {
			why = c.findProblem(ctx)
		}
		if why == "" {
			return ""
		}
		switch st, err := c.Status(ctx); {
		case err != nil:
		case st.Quorum.OnlyVoter != "":
			limit = convergeTimeout + votes.ShutdownWait + votes.RestoreAfter
		case st.Quorum.Witness != nil && st.Quorum.Witness.Holder != "":
			limit = max(limit, convergeTimeout+st.Timing.Longest)
		}
		if time.Since(started) > limit || !clock.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Sprintf("not within %s: %s", limit, why)
		}
	}
}

// findProblem returns one reason why the cluster is not healthy, or "". In a healthy cluster all nodes agree
// on the leader, the groups are online with ready standbys, and the exclusive service runs only on its owner.
func (c *nemesisCluster) findProblem(ctx context.Context) string {
	st, err := c.Status(ctx)
	if err != nil {
		return err.Error()
	}
	if st.Stale || st.Quorum.Alive != len(Nodes) {
		return fmt.Sprintf("%s answers, stale %v, leader %q, %d voters alive", st.Node, st.Stale, st.Leader, st.Quorum.Alive)
	}
	if c.opts.WitnessStore && !isWitnessVoteFree(st) {
		return fmt.Sprintf("the witness vote is not free: %+v", st.Quorum.Witness)
	}
	if st.Config < c.appliedVersion {
		return fmt.Sprintf("configuration %d is not yet applied", c.appliedVersion)
	}
	if problem := c.findNodeProblem(ctx, st); problem != "" {
		return problem
	}
	if problem := c.findGroupProblem(ctx, st); problem != "" {
		return problem
	}
	return c.findLeaderDisagreement(ctx, st.Leader)
}

// findNodeProblem describes the first node that is not fully in service, or returns "". If that node is still drained,
// it also requests that the node be resumed.
func (c *nemesisCluster) findNodeProblem(ctx context.Context, st api.Status) string {
	for _, n := range st.Nodes {
		flags := slices.DeleteFunc(slices.Clone(n.Flags), func(f string) bool {
			// Nodes fail so often here that they are quarantined, which does not prevent recovery.
			return f == api.FlagQuarantine
		})
		if n.Config != st.Config {
			return fmt.Sprintf("node %s follows configuration %d, not %d", n.Name, n.Config, st.Config)
		}
		if n.State == api.NodeUp && len(flags) == 0 {
			continue
		}
		if slices.ContainsFunc(flags, api.IsDrainFlag) {
			_, _ = c.sendRequest(ctx, api.ResumeRequest{Node: n.Name}) // The next poll retries.
		}
		return fmt.Sprintf("node %s is %s %v", n.Name, n.State, flags)
	}
	return ""
}

// findGroupProblem describes the first group that is not online with ready standbys, or returns "". A fault may have
// hit a start, so it also clears failed starts.
func (c *nemesisCluster) findGroupProblem(ctx context.Context, st api.Status) string {
	if len(st.Groups) != 2 {
		return fmt.Sprintf("%d groups", len(st.Groups))
	}
	for _, g := range st.Groups {
		if g.State != api.GroupOnline || g.Phase != "owned" {
			return fmt.Sprintf("group %s is %s (%s) on %q: %v", g.Name, g.State, g.Phase, g.Owner, g.Notes)
		}
		for _, s := range g.Standbys {
			if s.Why.Code == catalog.NodeFailedLastStart {
				_, _ = c.sendRequest(ctx, api.ClearFailureRequest{Group: g.Name}) // The next poll retries.
			}
			if !s.Ready {
				return fmt.Sprintf("standby %s of %s: %s", s.Node, g.Name, s.Why)
			}
		}
	}
	if run := c.exclusiveServiceNodes(); !slices.Equal(run, []string{c.nodesByRole(st)[RoleExclusiveOwner]}) {
		return fmt.Sprintf("the exclusive service runs on %v, %s owns it", run, c.nodesByRole(st)[RoleExclusiveOwner])
	}
	return ""
}

func (c *nemesisCluster) findLeaderDisagreement(ctx context.Context, leader string) string {
	for _, node := range c.nodeNames {
		own, err := c.statusOf(ctx, node)
		if err != nil {
			return fmt.Sprintf("%s: %s", node, err)
		}
		if own.Stale || own.Leader != leader {
			return fmt.Sprintf("%s: stale %v, leader %q, not %q", node, own.Stale, own.Leader, leader)
		}
	}
	return ""
}

// waitClientSteady waits until all client requests have succeeded for roundSteadyPeriod. It returns what went
// wrong, or "".
func (c *nemesisCluster) waitClientSteady(ctx context.Context) (why string) {
	ctx, cancel := context.WithTimeout(ctx, convergeTimeout)
	defer cancel()
	if err := c.Client.WaitSteady(ctx, time.Now(), roundSteadyPeriod); err != nil {
		return "the cluster reports that it is healthy: " + err.Error()
	}
	return ""
}

// measureRound records the readings of the instruments in out. Both times denote the start of the round.
func (c *nemesisCluster) measureRound(ctx context.Context, out *Round, since time.Time, sinceMonotonic time.Duration) error {
	report, err := c.Client.Report(since)
	if err != nil {
		return err
	}
	assigned, err := c.Observer.Report(since)
	if err != nil {
		return err
	}
	answered, err := c.Prober.Report(since)
	if err != nil {
		return err
	}
	run, err := readRunIntervals(c.runLogDir, sinceMonotonic)
	if err != nil {
		return err
	}
	out.Outage, out.Failed = report.Gap, report.Failed
	out.SplitBrain = answered.TotalOverlap
	out.DuplicateVIP = assigned.TotalOverlap
	out.ServiceOverlap = totalOverlap(run)
	out.ObserverGap = max(assigned.LongestGap, answered.LongestGap)
	if st, err := c.Status(ctx); err == nil {
		out.To = MainGroup(st).Owner
		out.layers = append(out.layers, string(st.Timing.Layer))
		for node, held := range readHeld(st) {
			out.Held += max(0, held.Total()-out.heldBefore[node].Total()) // A restarted agent counts from zero.
		}
	}
	out.AddressLayerOnly = !slices.ContainsFunc(out.layers, func(l string) bool { return l != "address" })
	return nil
}
