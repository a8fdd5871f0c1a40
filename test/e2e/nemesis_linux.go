package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/raft/votes"
)

// Nemesis is a campaign of random real faults.
type Nemesis struct {
	Seed     uint64
	Rounds   []int          // required: numbers of the rounds
	Only     []string       // optional: names of faults
	Parallel int            // clusters side by side, 1 without
	Bin      string         // required: folder that BuildNemesis filled
	Keep     string         // required: folder for the logs of what went wrong
	Done     func(o Round)  // called after each round, from one goroutine at a time
	Say      func(s string) // what is not a round
}

// calm is how long clients must be answered without a failure before a round has ended.
const calm = 500 * time.Millisecond

// Run does the rounds and returns what came of them, as far as it got. An error is a fault of the campaign, not of
// the cluster.
func (n Nemesis) Run(ctx context.Context) (Tally, error) {
	var mu sync.Mutex
	var tally Tally
	var errs []error
	rounds := make(chan int)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var workers sync.WaitGroup
	for range max(n.Parallel, 1) {
		workers.Go(func() {
			err := n.work(ctx, rounds, func(o Round) {
				mu.Lock()
				defer mu.Unlock()
				tally = append(tally, o)
				n.Done(o)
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
	slices.SortFunc(tally, func(a, b Round) int { return a.Round - b.Round })
	return tally, errors.Join(errs...)
}

// work does rounds on one cluster, and on a new one after a round that did not converge.
func (n Nemesis) work(ctx context.Context, rounds <-chan int, done func(Round)) (err error) {
	var a *arena
	defer func() {
		if a != nil {
			err = errors.Join(err, a.Close())
		}
	}()
	for r := range rounds {
		if a == nil {
			if a, err = newArena(ctx, n.Bin, Draw(n.Seed, r, n.Only)); err != nil {
				return fmt.Errorf("forming a cluster: %w", err)
			}
		}
		out, err := n.round(ctx, a, Draw(n.Seed, r, n.Only))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("round %d: %w", r, err)
		}
		done(out)
		if out.Stuck != "" {
			err := a.Close()
			a = nil
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// round puts the cluster through one plan. What the cluster does wrong is in the result, an error is a fault of the
// instruments.
func (n Nemesis) round(ctx context.Context, a *arena, p Plan) (Round, error) {
	out := Round{Plan: p}
	begun := time.Now()
	marks := a.logSizes()
	if why := a.begin(ctx, p); why != "" {
		out.Stuck = "before the first fault: " + why
		out.Logs = n.keep(ctx, a, out, marks)
		return out, nil
	}
	since, clock := a.Client.Mark(), monotonic()
	if err := a.strike(ctx, &out, since); err != nil {
		return out, err
	}
	out.Excuse = excuse(out.Strikes)
	if err := a.heal(); err != nil {
		return out, fmt.Errorf("healing: %w", err)
	}
	healed := time.Now()
	if why := a.converge(ctx); why != "" {
		out.Stuck = why
	}
	out.Converged = time.Since(healed)
	if out.Stuck == "" {
		out.Stuck = a.calmDown(ctx)
	}
	if err := a.judge(ctx, &out, since, clock); err != nil {
		return out, err
	}
	out.Took = time.Since(begun)
	if out.Wrong() && ctx.Err() == nil {
		out.Logs = n.keep(ctx, a, out, marks)
	}
	return out, nil
}

// begin puts the plan's configuration in force and waits until all is well, so that what follows is this round's doing.
func (a *arena) begin(ctx context.Context, p Plan) (why string) {
	if err := a.forgetRuns(); err != nil {
		return err.Error()
	}
	// the leader of the round before may just be replaced
	for end := time.Now().Add(bound); ; time.Sleep(100 * time.Millisecond) {
		err := a.apply(ctx, p)
		if err == nil {
			break
		}
		if time.Now().After(end) || ctx.Err() != nil {
			return err.Error()
		}
	}
	if why := a.converge(ctx); why != "" {
		return why
	}
	return a.calmDown(ctx)
}

// strike carries the plan out: each fault begins and ends at its time, one after the other; whatever waits does so
// beside.
func (a *arena) strike(ctx context.Context, out *Round, since time.Time) error {
	st, err := a.Status(ctx)
	if err != nil {
		return err
	}
	roles := a.roles(st)
	out.From, out.layers = roles[RoleOwner], []string{string(st.Timing.Layer)}
	type moment struct {
		at time.Duration
		do func()
	}
	var line []moment
	var beside sync.WaitGroup
	var mu sync.Mutex // guards the notes
	out.Strikes = slices.Clone(out.Strikes)
	undos := make([]func() error, len(out.Strikes))
	for i := range out.Strikes {
		s := &out.Strikes[i]
		s.Node = roles[s.Role]
		note := func(text string) {
			mu.Lock()
			defer mu.Unlock()
			if text != "" {
				s.Note = strings.TrimPrefix(s.Note+", "+text, ", ")
			}
		}
		h := &hit{arena: a, Strike: *s, plan: out.Plan, ctx: ctx}
		h.soon = func(f func() string) { beside.Go(func() { note(f()) }) }
		end := func() {
			if undo := undos[i]; undo != nil {
				undos[i] = nil
				if err := undo(); err != nil {
					note("ending it: " + err.Error())
				}
			}
		}
		begin := func() {
			undo, text, err := faults[s.Fault](h)
			undos[i] = undo
			note(text)
			if err != nil {
				note("without effect: " + err.Error())
			}
		}
		line = append(line, moment{s.After, begin}, moment{s.After + s.For, end})
	}
	slices.SortStableFunc(line, func(x, y moment) int { return int(x.at - y.at) })
	for _, m := range line {
		clock.Sleep(ctx, time.Until(since.Add(m.at)))
		m.do() // also when it was interrupted: what began must end
	}
	beside.Wait()
	return ctx.Err()
}

// roles says who is what.
func (a *arena) roles(st api.Status) map[Role]string {
	owner := Web(st).Owner
	roles := map[Role]string{RoleOwner: owner, RoleStandby: Other(owner), RoleWitness: "witness",
		RoleLeader: cmp.Or(st.Leader, "witness"), RoleHolder: owner}
	for _, g := range st.Groups {
		if g.Name == Only {
			roles[RoleHolder] = g.Owner
		}
	}
	return roles
}

// converge waits until the cluster is whole again: had runs everywhere, every node speaks and knows the leader, the
// groups are online with a ready standby, and the exclusive service runs once, at its owner. It says what is amiss
// after the bound. If dynamic quorum has removed votes, the bound is extended by the time that restoring them takes.
func (a *arena) converge(ctx context.Context) (why string) {
	begun, limit := time.Now(), bound
	for {
		err := a.revive()
		if err != nil {
			why = err.Error()
		} else if why = a.amiss(ctx); why == "" {
			return ""
		}
		if st, err := a.Status(ctx); err == nil && st.Quorum.OnlyVoter != "" {
			limit = bound + votes.ShutdownWait + votes.RestoreAfter
		}
		if time.Since(begun) > limit || !clock.Sleep(ctx, 100*time.Millisecond) {
			return fmt.Sprintf("not within %s: %s", limit, why)
		}
	}
}

// amiss is what keeps the cluster from being whole, "" when nothing does.
func (a *arena) amiss(ctx context.Context) string {
	st, err := a.Status(ctx)
	if err != nil {
		return err.Error()
	}
	if st.Stale || st.Quorum.Alive != len(Nodes) {
		return fmt.Sprintf("%s answers, stale %v, leader %q, %d voters alive", st.Node, st.Stale, st.Leader, st.Quorum.Alive)
	}
	if st.Config < a.wants {
		return fmt.Sprintf("configuration %d is not yet applied", a.wants)
	}
	for _, n := range st.Nodes {
		flags := slices.DeleteFunc(slices.Clone(n.Flags), func(f string) bool {
			// The nemesis loses nodes so often that they are in quarantine, which holds nothing up.
			return f == api.FlagQuarantine
		})
		if n.Config != st.Config {
			return fmt.Sprintf("node %s follows configuration %d, not %d", n.Name, n.Config, st.Config)
		}
		if n.State == api.NodeUp && len(flags) == 0 {
			continue
		}
		if slices.ContainsFunc(flags, api.IsDrainFlag) {
			_, _ = a.write(ctx, api.ResumeRequest{Node: n.Name}) // again in a moment
		}
		return fmt.Sprintf("node %s is %s %v", n.Name, n.State, flags)
	}
	if len(st.Groups) != 2 {
		return fmt.Sprintf("%d groups", len(st.Groups))
	}
	for _, g := range st.Groups {
		if g.State != api.GroupOnline || g.Phase != "owned" {
			return fmt.Sprintf("group %s is %s (%s) on %q: %v", g.Name, g.State, g.Phase, g.Owner, g.Notes)
		}
		for _, s := range g.Standbys {
			if !s.Ready {
				return fmt.Sprintf("standby %s of %s: %s", s.Node, g.Name, s.Why)
			}
		}
	}
	if run := a.running(); !slices.Equal(run, []string{a.roles(st)[RoleHolder]}) {
		return fmt.Sprintf("the exclusive service runs on %v, %s owns it", run, a.roles(st)[RoleHolder])
	}
	for _, node := range Nodes {
		own, err := a.statusOf(ctx, node)
		if err != nil {
			return fmt.Sprintf("%s: %s", node, err)
		}
		if own.Stale || own.Leader != st.Leader {
			return fmt.Sprintf("%s: stale %v, leader %q, not %q", node, own.Stale, own.Leader, st.Leader)
		}
	}
	return ""
}

// calmDown waits until clients were answered for a while without a failure.
func (a *arena) calmDown(ctx context.Context) (why string) {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	if err := a.Client.Steady(ctx, time.Now(), calm); err != nil {
		return "the cluster says that all is well: " + err.Error()
	}
	return ""
}

// judge reads the instruments.
func (a *arena) judge(ctx context.Context, out *Round, since time.Time, clock time.Duration) error {
	report, err := a.Client.Report(since)
	if err != nil {
		return err
	}
	had, err := a.Observer.Report(since)
	if err != nil {
		return err
	}
	answered, err := a.Prober.Report(since)
	if err != nil {
		return err
	}
	run, err := stretches(a.runs, clock)
	if err != nil {
		return err
	}
	out.Outage, out.Failed = report.Gap, report.Failed
	out.Double, out.Present, out.Twice, out.Blind = answered.Double, had.Double, twice(run), max(had.Blind, answered.Blind)
	if st, err := a.Status(ctx); err == nil {
		out.To = Web(st).Owner
		out.layers = append(out.layers, string(st.Timing.Layer))
	}
	out.Address = !slices.ContainsFunc(out.layers, func(l string) bool { return l != "address" })
	return nil
}
