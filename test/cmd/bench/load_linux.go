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

// Load is a run of all systems at once, side by side, while every node has at least one process that only computes,
// at the priority of any other process. Nothing else happens to them: what moves, moves for nothing.
type Load struct {
	For     time.Duration // required
	Systems []string      // names
	Bin     string        // required: see Plan
	Say     func(format string, args ...any)
}

// The instruments of many systems at once must not be the load themselves.
const (
	loadEvery  = 50 * time.Millisecond // between two connections of a client
	probeEvery = 20 * time.Millisecond // between two probes of a node
	hogsPerCPU = 2                     // at least
	loadReads  = time.Minute           // between two readings of the instruments
	userTick   = 10 * time.Millisecond // of the times in /proc: USER_HZ is 100 wherever Go runs
)

// loaded is one system with what is known of it so far.
type loaded struct {
	s     System
	a     *Arena
	res   LoadResult
	turns turns
	mark  time.Time // up to which its instruments were read
}

// Run forms the systems one after the other, then loads all of them at once. It returns what it has when ctx ends.
func (l Load) Run(ctx context.Context) (r LoadReport, err error) {
	if err := missing(l.Systems); err != nil {
		return r, err
	}
	var all []*loaded
	defer func() {
		for _, x := range all {
			err = errors.Join(err, x.s.Close())
		}
	}()
	var nodes []*lab.Node
	for _, name := range l.Systems {
		if name == ByHand { // nobody is there who could be wrong
			continue
		}
		x := &loaded{s: makers[name](l.Bin), res: LoadResult{System: name}}
		all = append(all, x)
		if x.a, err = x.s.Form(ctx); err == nil {
			err = x.a.lighten(ctx)
		}
		if err != nil {
			return r, fmt.Errorf("%s: %w", name, err)
		}
		l.Say("%s formed", name)
		nodes = append(nodes, x.a.Lab.Nodes()...)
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
	return l.watch(ctx, all), nil
}

// lighten replaces the instruments by ones that ask less often.
func (a *Arena) lighten(ctx context.Context) (err error) {
	if err := errors.Join(a.Client.Close(), a.Prober.Close()); err != nil {
		return err
	}
	if a.Prober, err = a.Lab.Probe(lab.ProbeOptions{Addrs: []netip.Addr{a.VIP.Addr()}, Interval: probeEvery}); err != nil {
		return err
	}
	if a.Client, err = a.Lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(a.VIP.Addr(), e2e.Port),
		Interval: loadEvery}); err != nil {
		return err
	}
	return a.steady(ctx)
}

// startHogs has processes compute in the nodes, each in turn, until each has one and each processor of this machine
// enough of them. With an error it returns those that run.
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

// watch waits for the end of the load and reads all instruments again and again.
func (l Load) watch(ctx context.Context, all []*loaded) (r LoadReport) {
	begun, idle := time.Now(), idleTime()
	for _, x := range all {
		x.mark, x.turns.serving = begun, x.a.answering()
	}
	for r.Lasted < l.For && wait(ctx, min(loadReads, l.For-r.Lasted)) == nil {
		r.Systems = nil
		for _, x := range all {
			if err := x.read(begun); err != nil {
				x.res.Trouble, _, _ = strings.Cut(err.Error(), "\n")
			}
			r.Systems = append(r.Systems, x.res)
		}
		r.Lasted = time.Since(begun)
		r.Idle = float64(idleTime()-idle) / float64(r.Lasted) / float64(runtime.NumCPU())
		l.Say("%s, processors idle for %.0f %%:\n%s", r.Lasted.Round(time.Second), 100*r.Idle, r.Table())
	}
	return r
}

// read takes what the instruments of a system have seen since it was read last.
func (x *loaded) read(begun time.Time) error {
	client, err := x.a.Client.Report(x.mark)
	answered, err2 := x.a.Prober.Report(x.mark)
	whole, err3 := x.a.Client.Report(begun)
	list := slices.DeleteFunc(x.a.Client.Requests(x.mark),
		func(q lab.Request) bool { return q.Err != "" || q.End.After(client.To) })
	slices.SortStableFunc(list, func(a, b lab.Request) int { return a.Start.Compare(b.Start) })
	for _, q := range list {
		x.turns.add(q.Node)
	}
	x.res.Moves = x.turns.n
	x.res.Requests += client.OK + client.Failed
	x.res.Failed += client.Failed
	x.res.Gap = max(x.res.Gap, client.Gap)
	x.res.Double += answered.TotalOverlap
	x.res.P99, x.mark = whole.P99, client.To
	return cmp.Or(err, err2, err3)
}

// idleTime is how long the processors of this machine together had nothing to do since it was started.
func idleTime() time.Duration {
	text, _ := os.ReadFile("/proc/stat")
	var name string
	var user, nice, system, idle int64
	fmt.Sscan(string(text), &name, &user, &nice, &system, &idle) // the first line is of all processors
	return time.Duration(idle) * userTick
}

// LoadResult is what one system did under load. Nothing was wrong with any node, so each move is a false one.
type LoadResult struct {
	System   string        `json:"system"`
	Moves    int           `json:"moves"`
	Requests int           `json:"requests"`
	Failed   int           `json:"failed"`
	Gap      time.Duration `json:"gap_ns"`    // longest time between two answers
	P99      time.Duration `json:"p99_ns"`    // of the answered requests
	Double   time.Duration `json:"double_ns"` // two nodes answered, all times together
	Trouble  string        `json:"trouble,omitempty"`
}

// LoadReport is all systems side by side under one load.
type LoadReport struct {
	Lasted  time.Duration `json:"lasted_ns"`
	Idle    float64       `json:"idle"` // share of the processors' time in which nobody wanted them, 0 to 1
	Systems []LoadResult  `json:"systems"`
}

// Table is the result in Markdown.
func (r LoadReport) Table() string {
	var b strings.Builder
	b.WriteString("| system | false moves | two nodes answered, ms | failed requests | of | longest gap, ms | p99, ms |" +
		"\n|---|---|---|---|---|---|---|\n")
	for _, x := range r.Systems {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %s | %s |\n", x.System, x.Moves, ceilMS(x.Double), x.Failed,
			x.Requests, ms(x.Gap), ms(x.P99))
	}
	for _, x := range r.Systems {
		if x.Trouble != "" {
			b.WriteString("\n" + report.WrapParagraph("Trouble with "+x.System+": "+x.Trouble+"."))
		}
	}
	return b.String()
}

// LoadSection is the part of docs/performance.md that comes from a run under load.
func (r Report) LoadSection() string {
	return report.WrapParagraph(fmt.Sprintf("%s under load, measured on %s. To repeat the measurement, run:",
		r.Load.Lasted.Round(time.Second), r.measured())) + "\n" + r.again() + "\n" + r.Load.Table()
}

// turns counts how often another node serves, by the answers in the order in which their requests began. Single
// answers of another node are none: only steady in a row are another server.
type turns struct {
	serving, next string
	row, n        int
}

// steadyAnswers make another server.
const steadyAnswers = 3

func (t *turns) add(node string) {
	if node == t.serving {
		t.row = 0
		return
	}
	if node != t.next {
		t.next, t.row = node, 0
	}
	if t.row++; t.row == steadyAnswers {
		if t.serving != "" {
			t.n++
		}
		t.serving, t.row = node, 0
	}
}
