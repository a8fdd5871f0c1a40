package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"hacluster/test/e2e"
	"hacluster/test/lab"
	"hacluster/test/report"
)

// Load runs all systems at the same time while every node has at least one busy loop at normal priority. No
// fault is injected, so every failover is unnecessary.
type Load struct {
	Duration time.Duration
	Systems  []string
	Bin      string // directory with had, hactl and testservice
	Logf     func(format string, args ...any)
}

// Settings of the load test. The instruments sample less often than usual, so that they do not become the
// load.
const (
	loadRequestInterval = 50 * time.Millisecond
	loadProbeInterval   = 20 * time.Millisecond
	hogsPerCPU          = 2 // minimum number of busy loops per processor
	loadReportInterval  = time.Minute
	userTick            = 10 * time.Millisecond // unit of the times in /proc/stat; USER_HZ is 100 wherever Go runs
)

// loadedSystem is one system under load and its results so far.
type loadedSystem struct {
	system    System
	testbed   *Testbed
	result    LoadResult
	moves     moveCounter
	readUntil time.Time // end of the period that result covers
}

// Run starts the systems one at a time and then puts all of them under load. If ctx is canceled during the
// load, it returns the results so far.
func (l Load) Run(ctx context.Context) (r LoadReport, err error) {
	if err := checkInstalled(l.Systems); err != nil {
		return r, err
	}
	var all []*loadedSystem
	defer func() {
		for _, x := range all {
			err = errors.Join(err, x.system.Close())
		}
	}()
	var nodes []*lab.Node
	for _, name := range l.Systems {
		if name == Manual { // Without cluster software there can be no false failover.
			continue
		}
		x := &loadedSystem{system: constructors[name](l.Bin), result: LoadResult{System: name}}
		all = append(all, x)
		if x.testbed, err = x.system.Start(ctx); err == nil {
			err = x.testbed.slowDownInstruments(ctx)
		}
		if err != nil {
			return r, fmt.Errorf("%s: %w", name, err)
		}
		l.Logf("%s formed", name)
		nodes = append(nodes, x.testbed.Lab.Nodes()...)
	}
	hogs, err := startHogs(nodes)
	defer func() {
		for _, p := range hogs {
			err = errors.Join(err, p.Kill9())
		}
	}()
	if err != nil {
		return r, err
	}
	return l.observe(ctx, all), nil
}

// slowDownInstruments restarts the client and the prober with longer intervals.
func (bed *Testbed) slowDownInstruments(ctx context.Context) (err error) {
	if err := errors.Join(bed.Client.Close(), bed.Prober.Close()); err != nil {
		return err
	}
	if bed.Prober, err = bed.Lab.Probe(lab.ProbeOptions{Addrs: []netip.Addr{bed.VIP.Addr()}, Interval: loadProbeInterval}); err != nil {
		return err
	}
	if bed.Client, err = bed.Lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(bed.VIP.Addr(), e2e.Port),
		Interval: loadRequestInterval}); err != nil {
		return err
	}
	return bed.waitSteady(ctx)
}

// startHogs distributes busy loops over the nodes: at least one per node and hogsPerCPU per processor. On
// error it also returns the processes already started.
func startHogs(nodes []*lab.Node) (hogs []*lab.Proc, err error) {
	for n := range max(len(nodes), hogsPerCPU*runtime.NumCPU()) {
		p, err := nodes[n%len(nodes)].Start(lab.ProcOptions{Name: "hog", Args: []string{"sh", "-c", "while :; do :; done"}})
		if err != nil {
			return hogs, err
		}
		hogs = append(hogs, p)
	}
	return hogs, nil
}

// observe reads the instruments periodically until the load test is over.
func (l Load) observe(ctx context.Context, all []*loadedSystem) (r LoadReport) {
	start, idle := time.Now(), idleTime()
	for _, x := range all {
		x.readUntil = start
		x.moves.current = x.testbed.lastResponder()
	}
	for r.Elapsed < l.Duration {
		if err := sleep(ctx, min(loadReportInterval, l.Duration-r.Elapsed)); err != nil {
			break
		}
		r.Systems = nil
		for _, x := range all {
			if err := x.updateResult(start); err != nil {
				x.result.Error, _, _ = strings.Cut(err.Error(), "\n")
			}
			r.Systems = append(r.Systems, x.result)
		}
		r.Elapsed = time.Since(start)
		r.Idle = float64(idleTime()-idle) / float64(r.Elapsed) / float64(runtime.NumCPU())
		l.Logf("%s, processors idle for %.0f %%:\n%s", r.Elapsed.Round(time.Second), 100*r.Idle, r.Table())
	}
	return r
}

// updateResult adds what the instruments have observed since the previous call. The latency percentile covers
// the whole test.
func (x *loadedSystem) updateResult(start time.Time) error {
	client, err := x.testbed.Client.Report(x.readUntil)
	probes, proberErr := x.testbed.Prober.Report(x.readUntil)
	total, totalErr := x.testbed.Client.Report(start)
	list := slices.DeleteFunc(x.testbed.Client.Requests(x.readUntil),
		func(q lab.Request) bool { return q.Err != "" || q.End.After(client.To) })
	slices.SortStableFunc(list, func(a, b lab.Request) int { return a.Start.Compare(b.Start) })
	for _, q := range list {
		x.moves.add(q.Node)
	}
	x.result.Moves = x.moves.count
	x.result.Requests += client.OK + client.Failed
	x.result.Failed += client.Failed
	x.result.Gap = max(x.result.Gap, client.Gap)
	x.result.SplitBrain += probes.TotalOverlap
	x.result.P99 = total.P99
	x.readUntil = client.To
	return cmp.Or(err, proberErr, totalErr)
}

// idleTime returns the total idle time of all processors since the host booted.
func idleTime() time.Duration {
	text, _ := os.ReadFile("/proc/stat")
	var name string
	var user, nice, system, idle int64
	fmt.Sscan(string(text), &name, &user, &nice, &system, &idle) // The first line is the sum of all processors.
	return time.Duration(idle) * userTick
}

// LoadResult is the result of one system under load. No node failed, so each move is a false failover.
type LoadResult struct {
	System     string        `json:"system"`
	Moves      int           `json:"moves"`
	Requests   int           `json:"requests"`
	Failed     int           `json:"failed"`
	Gap        time.Duration `json:"gap_ns"`    // longest time between two responses
	P99        time.Duration `json:"p99_ns"`    // latency of the successful requests
	SplitBrain time.Duration `json:"double_ns"` // total time during which two nodes answered
	Error      string        `json:"trouble,omitempty"`
}

// LoadReport holds the results of all systems in one load test.
type LoadReport struct {
	Elapsed time.Duration `json:"lasted_ns"`
	Idle    float64       `json:"idle"` // idle fraction of the processor time, from 0 to 1
	Systems []LoadResult  `json:"systems"`
}

// Table renders the results in Markdown.
func (r LoadReport) Table() string {
	var b strings.Builder
	b.WriteString("| system | unnecessary failovers | split brain, ms | failed requests | total requests | " +
		"downtime, ms | p99, ms |\n|---|---|---|---|---|---|---|\n")
	for _, x := range r.Systems {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %s | %s |\n", x.System, x.Moves, ceilMillis(x.SplitBrain), x.Failed,
			x.Requests, formatMillis(x.Gap), formatMillis(x.P99))
	}
	for _, x := range r.Systems {
		if x.Error != "" {
			b.WriteString("\n" + report.WrapParagraph("Measurement error for "+x.System+": "+x.Error+"."))
		}
	}
	return b.String()
}

// LoadSection renders the load test as Markdown.
func (r Report) LoadSection() string {
	return report.WrapParagraph(fmt.Sprintf("%s under load, measured on %s. To repeat the measurement, run:",
		r.Load.Elapsed.Round(time.Second), r.describeSetup())) + "\n" + r.commandBlock() + "\n" + r.Load.Table()
}

// moveCounter counts how often the responding node changes. Responses must be added in the order in which
// their requests started. Isolated responses from another node do not count.
type moveCounter struct {
	current, candidate string
	streak, count      int
}

// responsesPerMove is the number of consecutive responses from another node that counts as a move.
const responsesPerMove = 3

func (c *moveCounter) add(node string) {
	if node == c.current {
		c.streak = 0
		return
	}
	if node != c.candidate {
		c.candidate, c.streak = node, 0
	}
	c.streak++
	if c.streak == responsesPerMove {
		if c.current != "" {
			c.count++
		}
		c.current, c.streak = node, 0
	}
}
