package e2e

import (
	"context"
	"errors"
	"fmt"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/lab"
)

// Outcome is what the instruments measured during one scenario.
type Outcome struct {
	Fault       string        `json:"fault"`
	Outage      time.Duration `json:"outage_ns"` // Longest gap between two responses.
	Failed      int           `json:"failed"`    // Number of failed requests.
	SplitBrain  time.Duration `json:"double_ns"` // Time during which two nodes answered for the VIP (S1).
	OutageLimit time.Duration `json:"limit_ns"`  // Longest acceptable Outage with a hot standby (L1).
	From        string        `json:"from"`
	To          string        `json:"to"`

	// DuplicateVIP is the time during which two nodes that clients could reach had the VIP assigned, whether
	// or not they answered.
	DuplicateVIP time.Duration `json:"present_ns"`
	Layer        string        `json:"lease_enforcement"` // How the kernel enforces the lease: "address" or "gate".
	Overlap      []lab.Overlap `json:"overlap,omitempty"`
}

// Violation describes how S1 was violated, or returns "". Two nodes must never answer for a VIP. If the
// address lifetime enforces the lease, they must not both have it assigned either. Behind a closed nftables
// filter, an assigned VIP is harmless.
func (o Outcome) Violation() string {
	switch {
	case o.SplitBrain > 0:
		return fmt.Sprintf("%s: two nodes answered for the address for %s (S1): %v", o.Fault, o.SplitBrain, o.Overlap)
	case o.DuplicateVIP > 0 && o.Layer == "address":
		return fmt.Sprintf("%s: two nodes had the address for %s (S1): %v", o.Fault, o.DuplicateVIP, o.Overlap)
	}
	return ""
}

// outageMargin is how much a busy machine may add to an outage.
const outageMargin = time.Second

// steadyPeriod is how long all client requests must succeed before and after a fault.
const steadyPeriod = 700 * time.Millisecond

// Run runs a scenario and returns when the cluster is ready again. It returns an error if the cluster does
// not recover. The caller must check the outcome for violations.
func (c *Cluster) Run(ctx context.Context, scenario Scenario) (Outcome, error) {
	out := Outcome{Fault: scenario.Name}
	if err := c.WaitReady(ctx); err != nil {
		return out, err
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		return out, err
	}
	owner, err := c.Owner(ctx)
	if err != nil {
		return out, err
	}
	out.From = owner
	since := c.Client.Mark()
	if err := c.injectAndRepair(ctx, scenario, owner, since); err != nil {
		// Report a split brain as well, so that the failure is not mistaken for a slow machine.
		if seen, _ := c.MeasureSplitBrain(out, "", since); seen.Violation() != "" {
			err = errors.Join(err, errors.New(seen.Violation()))
		}
		return out, err
	}
	return c.measureOutcome(ctx, out, since)
}

// injectAndRepair injects the fault, waits for the cluster to react, repairs the fault, and waits for
// recovery.
func (c *Cluster) injectAndRepair(ctx context.Context, scenario Scenario, owner string, since time.Time) error {
	if err := scenario.Inject(ctx, c, owner); err != nil {
		return fmt.Errorf("%s: %w", scenario.Name, err)
	}
	if scenario.MovesGroup {
		if err := c.waitUntil(ctx, OtherMember(owner)+" answers",
			func() (bool, string) { return c.Client.AnsweredBy(OtherMember(owner), since), c.describeGroup(ctx) }); err != nil {
			return err
		}
	} else if err := c.sleepPastTakeover(ctx); err != nil {
		return err
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		return err
	}
	// The repair must not disturb clients either, so the measurement continues.
	if scenario.Repair != nil {
		if err := scenario.Repair(ctx, c, owner); err != nil {
			return fmt.Errorf("repairing %s: %w", scenario.Name, err)
		}
	}
	if err := c.WaitReady(ctx); err != nil {
		return err
	}
	return c.waitSteady(ctx, time.Now())
}

// measureOutcome completes out with the current owner and the instruments' readings after since.
func (c *Cluster) measureOutcome(ctx context.Context, out Outcome, since time.Time) (Outcome, error) {
	report, err := c.Client.Report(since)
	if err != nil {
		return out, err
	}
	out.Outage, out.Failed = report.Gap, report.Failed
	st, err := c.Status(ctx)
	if err != nil {
		return out, err
	}
	out.To = MainGroup(st).Owner
	if out.To == "" {
		return out, errors.New("nobody owns the group")
	}
	if probes, err := c.Prober.Report(since); err == nil && probes.Answers[out.To] == 0 {
		return out, fmt.Errorf("the prober got no answer from the owner %s, so it could not detect a split brain", out.To)
	}
	out.OutageLimit = st.Timing.TakeoverWait(0) + 2*outageMargin // This includes the time to detect a hang.
	return c.MeasureSplitBrain(out, string(st.Timing.Layer), since)
}

// MeasureSplitBrain returns out with the fields Layer, SplitBrain, DuplicateVIP and Overlap filled in for the
// time after since. The layer is the lease_enforcement value that the cluster status reports.
func (c *Cluster) MeasureSplitBrain(out Outcome, layer string, since time.Time) (Outcome, error) {
	assigned, err := c.Observer.Report(since)
	if err != nil {
		return out, err
	}
	answered, err := c.Prober.Report(since)
	if err != nil {
		return out, err
	}
	out.Layer, out.SplitBrain, out.DuplicateVIP = layer, answered.TotalOverlap, assigned.TotalOverlap
	out.Overlap = answered.Overlaps
	if out.SplitBrain == 0 && layer == "address" {
		out.Overlap = assigned.Overlaps
	}
	return out, nil
}

func (c *Cluster) describeGroup(ctx context.Context) string {
	st, err := c.Status(ctx)
	if err != nil {
		return err.Error()
	}
	g := MainGroup(st)
	return fmt.Sprintf("group %s on %s, notes %v", g.State, g.Owner, g.Notes)
}

// sleepPastTakeover sleeps for longer than the cluster needs to take over from an owner that has just failed.
func (c *Cluster) sleepPastTakeover(ctx context.Context) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if !clock.Sleep(ctx, st.Timing.TakeoverWait(0)+time.Second) {
		return ctx.Err()
	}
	return nil
}

// waitSteady waits until all client requests have succeeded for steadyPeriod, starting no earlier than since.
func (c *Cluster) waitSteady(ctx context.Context, since time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, c.waitTimeout())
	defer cancel()
	return c.Client.WaitSteady(ctx, since, steadyPeriod)
}
