package address

import "hacluster/internal/cluster"

// Report is the result so far of connections that finish here, or have finished; nil: there are none.
func (c *Drainer) Report() *cluster.DrainReport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active == nil || !c.active.Outgoing {
		return c.lastReport
	}
	r := c.active.Report
	return &r
}

// MergeDrainReports adds up the addresses of one group.
func MergeDrainReports(sum *cluster.DrainReport, r cluster.DrainReport) *cluster.DrainReport {
	if sum == nil || sum.Epoch < r.Epoch {
		return &r
	}
	if r.Epoch < sum.Epoch {
		return sum
	}
	//safeguard:drain-sum-short
	sum.Remaining, sum.Total, sum.Cut = sum.Remaining+r.Remaining, sum.Total+r.Total, sum.Cut+r.Cut
	sum.Done = sum.Done && r.Done
	if sum.Failure == "" {
		sum.Failure = r.Failure
	}
	if sum.Until.Before(r.Until) {
		sum.Until = r.Until
	}
	return sum
}
