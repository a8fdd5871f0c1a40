package address

import "hacluster/internal/cluster"

// Report returns the progress of the current outgoing drain or the result of the previous one. It returns nil
// if there is neither.
func (c *Drainer) Report() *cluster.DrainReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active == nil || !c.active.state.Outgoing {
		return c.lastReport
	}
	r := c.active.state.Report
	return &r
}

// MergeDrainReports adds the report of one VIP to the total of its group and returns the new total. sum may
// be nil, and may be modified. Only reports of the latest epoch count.
func MergeDrainReports(sum *cluster.DrainReport, r cluster.DrainReport) *cluster.DrainReport {
	if sum == nil || sum.Epoch < r.Epoch {
		return &r
	}
	if r.Epoch < sum.Epoch {
		return sum
	}
	sum.Remaining += r.Remaining
	sum.Total += r.Total
	sum.Cut += r.Cut
	sum.Done = sum.Done && r.Done
	if sum.Failure == "" {
		sum.Failure = r.Failure
	}
	if sum.Until.Before(r.Until) {
		sum.Until = r.Until
	}
	return sum
}
