package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"hacluster/internal/clock"
	"hacluster/test/lab"
)

// Outcome is what clients and the observers saw of one fault.
type Outcome struct {
	Fault       string        `json:"fault"`
	Outage      time.Duration `json:"outage_ns"` // longest gap between two answers
	Failed      int           `json:"failed"`    // requests
	SplitBrain  time.Duration `json:"double_ns"` // time in which two nodes answered for the address (S1)
	OutageLimit time.Duration `json:"limit_ns"`  // of Outage, for a hot standby on a busy machine (L1)
	From        string        `json:"from"`
	To          string        `json:"to"`

	// time in which two nodes that clients hear had the address, answering or not
	DuplicateVIP time.Duration `json:"present_ns"`
	Layer        string        `json:"kernel_lease"` // what ends a lease in the kernel: address or gate
	Overlap      []lab.Overlap `json:"overlap,omitempty"`
}

// Violation says how S1 was broken, "" when it was not. Two nodes must never answer for an address. Where the lifetime
// of the address is what ends a lease, they must not have it at one time either; behind a gate that is shut, having
// it is nothing.
func (o Outcome) Violation() string {
	switch {
	case o.SplitBrain > 0:
		return fmt.Sprintf("%s: two nodes answered for the address for %s (S1): %v", o.Fault, o.SplitBrain, o.Overlap)
	case o.DuplicateVIP > 0 && o.Layer == "address":
		return fmt.Sprintf("%s: two nodes had the address for %s (S1): %v", o.Fault, o.DuplicateVIP, o.Overlap)
	}
	return ""
}

// outageMargin is what a busy machine may add to an outage.
const outageMargin = time.Second

// steadyPeriod is how long the client must have been answered without interruption before and after a fault.
const steadyPeriod = 700 * time.Millisecond

// Run puts the cluster through one drill and returns when it is ready again.
func (c *Cluster) Run(ctx context.Context, d Scenario) (Outcome, error) {
	out := Outcome{Fault: d.Name}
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
	if err := c.injectAndRepair(ctx, d, owner, since); err != nil {
		// Two owners may be why it did not end as it should, and that must not pass for bad luck.
		if seen, _ := c.MeasureSplitBrain(out, "", since); seen.Violation() != "" {
			err = errors.Join(err, errors.New(seen.Violation()))
		}
		return out, err
	}
	return c.measureOutcome(ctx, out, since)
}

// injectAndRepair causes the fault of a drill, waits for what has to follow, and repairs it.
func (c *Cluster) injectAndRepair(ctx context.Context, d Scenario, owner string, since time.Time) error {
	if err := d.Inject(ctx, c, owner); err != nil {
		return fmt.Errorf("%s: %w", d.Name, err)
	}
	if d.MovesGroup {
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
	// What counts is seen before the way back begins; coming back must not disturb either, so it is watched too.
	if d.Repair != nil {
		if err := d.Repair(ctx, c, owner); err != nil {
			return fmt.Errorf("repairing %s: %w", d.Name, err)
		}
	}
	if err := c.WaitReady(ctx); err != nil {
		return err
	}
	return c.waitSteady(ctx, time.Now())
}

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
	if heard, err := c.Prober.Report(since); err == nil && heard.Answers[out.To] == 0 {
		return out, fmt.Errorf("the prober has not heard the owner %s, so it would not hear two", out.To)
	}
	out.OutageLimit = st.Timing.TakeoverWait(0) + 2*outageMargin // a hang has to be found first
	return c.MeasureSplitBrain(out, string(st.Timing.Layer), since)
}

// MeasureSplitBrain adds to an outcome whether two nodes answered for the address, or had it, since an instant. The kernel lease
// in force is what "hactl status" says.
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
	if out.Overlap = answered.Overlaps; out.SplitBrain == 0 && layer == "address" {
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

// sleepPastTakeover waits until a lease that had been lost at the fault would have been taken over.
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

// waitSteady waits until clients were answered for a while without a failure.
func (c *Cluster) waitSteady(ctx context.Context, since time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, c.waitTimeout())
	defer cancel()
	return c.Client.WaitSteady(ctx, since, steadyPeriod)
}

// signalService does something to the service's process on a node.
func (c *Cluster) signalService(node string, do func(*lab.Node, int) error) error {
	n := c.Lab.Node(node)
	what := []byte("testservice")
	if c.opts.Service == "tomcat" {
		what = []byte("org.apache.catalina.startup.Bootstrap")
	}
	for _, pid := range n.PIDs() {
		line, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(pid), "cmdline"))
		if err == nil && bytes.Contains(line, what) {
			return do(n, pid)
		}
	}
	return fmt.Errorf("the service does not run on %s", node)
}
