// Command scale puts real clusters of many nodes and groups in network namespaces of this machine and measures what
// each agent costs at rest, by its part in the cluster, and how long all groups of a dead node take to be online
// again. scripts/scale builds and runs it.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"hacluster/internal/clock"
	"hacluster/test/lab"
)

var (
	most    = flag.Int("most", 0, "leave out what has more than so many nodes x groups (default: none)")
	span    = flag.Duration("span", 30*time.Second, "how long to measure at rest")
	settle  = flag.Duration("settle", 10*time.Second, "how long to wait before that")
	profile = flag.String("timing", "lan", "profile of timing")
	write   = flag.Bool("write", false, "write docs/scale.md and docs/scale-curves.svg")
)

// list is a flag like "3,9".
type list []int

func (l *list) String() string { return strings.Trim(fmt.Sprint(*l), "[]") }

func (l *list) Set(text string) error {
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
	nodes, groups := list{3, 9, 16}, list{1, 10, 100}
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

// run measures every size, and writes the report. An interrupt ends the measuring; what was measured before is
// reported.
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
	calls, err := exec.CommandContext(ctx, "go", "test", "./internal/scheduler", "-run", "^$", "-bench", "Scale",
		"-benchtime", "0.2s").Output()
	if err != nil {
		return fmt.Errorf("running the benchmarks of package internal/scheduler: %w", err)
	}
	var cells []Cell
	for _, n := range nodes {
		for _, g := range groups {
			if *most > 0 && n*g > *most {
				continue
			}
			begun, cell := time.Now(), Cell{Nodes: n, Groups: g}
			err := cell.measure(ctx, bin)
			if ctx.Err() != nil {
				break // of this one nothing is known
			}
			if err != nil {
				cell.Failed = why(err)
			}
			fmt.Fprintf(os.Stderr, "scale: %d nodes, %d groups: %s, all agents together %.0f %% of a core %s\n", n, g,
				time.Since(begun).Round(time.Second), cell.Total, cell.Failed)
			cells = append(cells, cell)
		}
	}
	if len(cells) == 0 {
		return errors.New("nothing was measured")
	}
	text := table(cells, origin{time.Now(), machine(), *profile,
		strings.Join(append([]string{"scripts/scale"}, os.Args[1:]...), " ")}) + decisions(string(calls))
	fmt.Print(text)
	if !*write {
		return nil
	}
	return errors.Join(os.WriteFile("docs/scale-curves.svg", []byte(curves(cells)), 0o644),
		os.WriteFile("docs/scale.md", []byte(text), 0o644))
}

// measure forms a cluster of that size, which ends with the death of a node.
func (cell *Cell) measure(ctx context.Context, bin string) (err error) {
	if err := neighbours(cell.Nodes, neighboursFile); err != nil {
		return err
	}
	c, err := form(ctx, bin, *profile, cell.Nodes)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := c.fill(ctx, cell.Groups); err != nil {
		return err
	}
	if !clock.Sleep(ctx, *settle) {
		return ctx.Err()
	}
	if err := c.rest(ctx, *span, cell); err != nil {
		return err
	}
	return c.die(ctx, cell.Groups, cell)
}

var token = regexp.MustCompile(`--token[ =]\S+`)

// why is the first line of an error, without the command that ended with it where that said why, and without its token.
func why(err error) string {
	line, _, _ := strings.Cut(token.ReplaceAllString(err.Error(), "--token ..."), "\n")
	if at := strings.LastIndex(line, "hactl: "); at >= 0 {
		line = line[at:]
	}
	return line
}

// machine says what it was measured on.
func machine() string {
	text, _ := os.ReadFile("/proc/cpuinfo")
	_, model, _ := strings.Cut(string(text), "model name")
	model, _, _ = strings.Cut(strings.TrimLeft(model, "\t :"), "\n")
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%d x %s, Linux %s", runtime.NumCPU(), cmp.Or(model, runtime.GOARCH),
		strings.TrimSpace(string(kernel)))
}
