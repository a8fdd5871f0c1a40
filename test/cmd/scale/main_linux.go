// Command scale runs real clusters with many nodes and groups in network namespaces. It measures the resource
// usage of idle agents by Raft role, and the time to fail over all groups of a dead node. Run it with
// scripts/scale.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/lab"
	"hacluster/test/report"
)

var (
	maxSizeFlag = flag.Int("most", 0, "skip clusters in which nodes times groups exceeds this number (default: no limit)")
	spanFlag    = flag.Duration("span", 30*time.Second, "duration of the measurement of the idle cluster")
	settleFlag  = flag.Duration("settle", 10*time.Second, "time to wait before the measurement")
	timingFlag  = flag.String("timing", "lan", "timing profile")
	writeFlag   = flag.Bool("write", false, "write the results into test/BENCHMARKS.md")
)

// intList is a flag with comma-separated positive numbers, such as "3,9".
type intList []int

func (l *intList) String() string { return strings.Trim(fmt.Sprint(*l), "[]") }

func (l *intList) Set(text string) error {
	*l = nil
	for _, f := range strings.Split(text, ",") {
		n, err := strconv.Atoi(f)
		if err != nil || n < 1 {
			return fmt.Errorf("%q is no list of numbers", text)
		}
		*l = append(*l, n)
	}
	slices.Sort(*l)
	return nil
}

func main() {
	nodes, groups := intList{3, 9, 16}, intList{1, 10, 100}
	flag.Var(&nodes, "nodes", "numbers of nodes")
	flag.Var(&groups, "groups", "numbers of groups")
	flag.Parse()
	code, done, err := lab.Reexec()
	if !done && err == nil {
		err = run(nodes, groups)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		code = 1
	}
	os.Exit(code)
}

// run measures every cluster size and writes the report. After an interrupt it reports the sizes that were
// completed.
func run(nodes, groups []int) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	bin, err := os.MkdirTemp("", "scale")
	if err != nil {
		return err
	}
	defer os.RemoveAll(bin)
	if err := lab.Build(ctx, bin, "hacluster/cmd/had", "hacluster/cmd/hactl"); err != nil {
		return err
	}
	var cells []Cell
	for _, n := range nodes {
		for _, g := range groups {
			if *maxSizeFlag > 0 && n*g > *maxSizeFlag {
				continue
			}
			start := time.Now()
			cell := Cell{Nodes: n, Groups: g}
			err := cell.measure(ctx, bin)
			if ctx.Err() != nil {
				break // Discard the interrupted measurement.
			}
			if err != nil {
				cell.Error = summarizeError(err)
			}
			fmt.Fprintf(os.Stderr, "scale: %d nodes, %d groups: %s, all agents together %.0f %% of a core %s\n", n, g,
				time.Since(start).Round(time.Second), cell.TotalCPU, cell.Error)
			cells = append(cells, cell)
		}
	}
	if len(cells) == 0 {
		return errors.New("nothing was measured")
	}
	command := strings.Join(append([]string{"scripts/scale"}, os.Args[1:]...), " ")
	info := runInfo{date: time.Now(), machine: describeMachine(), profile: *timingFlag, command: command}
	text := renderReport(cells, info)
	fmt.Print(text)
	if !*writeFlag {
		return nil
	}
	return report.ReplaceSection("test/BENCHMARKS.md", "scale", text)
}

// measure starts a cluster of the cell's size and fills in the idle cost and the failover times.
func (cell *Cell) measure(ctx context.Context, bin string) (err error) {
	if err := checkNeighborLimit(cell.Nodes, neighborLimitFile); err != nil {
		return err
	}
	c, err := startTestbed(ctx, bin, *timingFlag, cell.Nodes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.cluster.Close()) }()
	if err := c.createGroups(ctx, cell.Groups); err != nil {
		return err
	}
	if !clock.Sleep(ctx, *settleFlag) {
		return ctx.Err()
	}
	if err := c.measureIdle(ctx, *spanFlag, cell); err != nil {
		return err
	}
	return c.measureFailover(ctx, cell.Groups, cell)
}

var tokenPattern = regexp.MustCompile(`--token[ =]\S+`)

// summarizeError returns the first line of err for the report. It redacts join tokens, and drops the command
// line if hactl printed its own message.
func summarizeError(err error) string {
	line, _, _ := strings.Cut(tokenPattern.ReplaceAllString(err.Error(), "--token ..."), "\n")
	if at := strings.LastIndex(line, "hactl: "); at >= 0 {
		line = line[at:]
	}
	return line
}

// describeMachine returns the host's processors and kernel version.
func describeMachine() string {
	text, _ := os.ReadFile("/proc/cpuinfo")
	_, model, _ := strings.Cut(string(text), "model name")
	model, _, _ = strings.Cut(strings.TrimLeft(model, "\t :"), "\n")
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%d x %s, Linux %s", runtime.NumCPU(), cmp.Or(model, runtime.GOARCH),
		strings.TrimSpace(string(kernel)))
}
