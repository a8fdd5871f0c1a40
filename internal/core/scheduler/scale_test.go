package scheduler

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
)

// These are the cluster sizes in test/BENCHMARKS.md. Every node reports on every group and may own it.
var (
	scaleNodes  = []int{3, 9, 32}
	scaleGroups = []int{1, 10, 100}
)

// largeCluster is a healthy cluster whose groups are assigned round-robin. Each group has a VIP and a
// service.
type largeCluster struct {
	state cluster.State
	view  View
	now   time.Time
	names []string
}

func newLargeCluster(tb testing.TB, nodes, groups int) largeCluster {
	tb.Helper()
	e := largeCluster{now: clustertest.Boot.Add(time.Hour)}
	e.state.Nodes = map[string]cluster.NodeState{}
	for i := range nodes {
		name := fmt.Sprintf("node%02d", i)
		e.names = append(e.names, name)
		e.state.Nodes[name] = cluster.NodeState{ID: "id-" + name, Role: cluster.RoleMember, Admin: cluster.AdminUp,
			Addresses: []string{"198.18.0.1:7400"}}
	}
	p := cluster.Policy{SuspectAfter: 600 * time.Millisecond}
	for i := range groups {
		g := clustertest.Group(fmt.Sprintf("group%04d", i), clustertest.Resource("ip"), clustertest.Resource("app"))
		g.Resources[0].Address = true
		g.Resources[1].DependsOn = &cluster.Dependency{Name: "ip"}
		p.Groups = append(p.Groups, g)
	}
	e.mustApply(tb, cluster.Proposal{Command: cluster.InitCluster{ID: "x", Cluster: "scale"}})
	e.mustApply(tb, cluster.Proposal{Command: cluster.ApplyConfig{Policy: &p, Text: "-"}})
	for i, g := range p.Groups {
		// Edit the state directly, because a thousand commands would take longer than the measurement.
		gs, why := e.state.Groups[g.Name], cluster.Reason{Rule: cluster.RuleStart, Message: catalog.Quote("first")}
		gs.Phase, gs.Owner, gs.Epoch, gs.Why = cluster.PhaseOwned, e.names[i%nodes], 1, why
		e.state.Groups[g.Name] = gs
		e.state.Seq++
		e.state.Events = append(e.state.Events, cluster.Event{Seq: e.state.Seq, Time: clustertest.Wall,
			Kind: string(cluster.CmdAssign), Group: g.Name,
			Node: gs.Owner, To: gs.Owner, Epoch: 1, Reason: why})
	}
	e.state.Events = e.state.Events[max(0, len(e.state.Events)-cluster.MaxEvents):]
	if err := e.state.Check(); err != nil {
		tb.Fatal(err)
	}
	e.state.Voters = lease.Voters{Index: 1, Names: e.names[len(e.names)-1:]}
	e.report()
	return e
}

func (e *largeCluster) mustApply(tb testing.TB, c cluster.Proposal) {
	tb.Helper()
	e.state.Index++
	c.At = clustertest.Wall
	next, res := e.state.Apply(c)
	if !res.Applied {
		tb.Fatalf("%s: %+v", c.Kind(), res)
	}
	e.state = next
}

// report makes every node report that it has converged.
func (e *largeCluster) report() {
	e.view = View{Self: e.names[len(e.names)-1], LeaderSince: e.now.Add(-time.Hour), Wall: clustertest.Wall,
		Nodes: map[string]Node{}}
	for _, name := range e.names {
		e.view.Nodes[name] = Node{LastSeen: e.now, Report: reconcile.PlanGroups(e.state.Policy, e.state, e.local(name),
			e.now).Report}
	}
}

func (e *largeCluster) local(name string) reconcile.Local {
	l := reconcile.Local{Node: name, Leased: map[string]time.Time{}, Resources: map[string]map[string]reconcile.Resource{}}
	for _, g := range e.state.Policy.Groups {
		lr := reconcile.Resource{State: cluster.StateOffline, SinceWall: clustertest.Wall}
		if e.state.Groups[g.Name].Owner == name {
			l.Leased[g.Name] = e.now.Add(testLease)
			lr = reconcile.Resource{State: cluster.StateOnline,
				HasWorked: true, Ready: true, Health: "healthy", Running: true, Detail: catalog.Quote("serves"),
				SinceWall: clustertest.Wall}
		}
		l.Resources[g.Name] = map[string]reconcile.Resource{"ip": lr, "app": lr}
	}
	return l
}

// allOn gives every group to one node.
func (e *largeCluster) allOn(owner string) {
	for name, g := range e.state.Groups {
		g.Owner = owner
		e.state.Groups[name] = g
	}
	e.report()
}

// loseNode makes a node unreachable and its lease expired.
func (e *largeCluster) loseNode(name string) {
	v := e.view.Nodes[name]
	v.LastSeen = e.now.Add(-time.Minute)
	e.view.Nodes[name] = v
	e.view.Expired = map[string][]string{name: e.state.Voters.Names}
}

// scaleSteps are the operations whose cost grows with the cluster. Each make function prepares the input and
// returns the function to measure.
var scaleSteps = []struct {
	name string
	make func(tb testing.TB, nodes, groups int) func()
}{
	{"decide-rest", func(tb testing.TB, nodes, groups int) func() {
		e := newLargeCluster(tb, nodes, groups)
		return func() { decideAsLeader(e.state.Policy, e.state, e.view, e.now) }
	}},
	{"decide-dead", func(tb testing.TB, nodes, groups int) func() {
		e := newLargeCluster(tb, nodes, groups)
		e.allOn(e.names[0]) // In the worst case, the lost node owns every group.
		e.loseNode(e.names[0])
		if d := decideAsLeader(e.state.Policy, e.state, e.view, e.now); len(d.Commands) != groups+2 {
			tb.Fatalf("%d commands for %d groups, the lost node and the incidents", len(d.Commands), groups)
		}
		return func() { decideAsLeader(e.state.Policy, e.state, e.view, e.now) }
	}},
	{"decide-start", func(tb testing.TB, nodes, groups int) func() {
		e := newLargeCluster(tb, nodes, groups)
		for name, g := range e.state.Groups {
			g.Phase, g.Owner = cluster.PhaseUnowned, ""
			e.state.Groups[name] = g
		}
		e.report()
		if d := decideAsLeader(e.state.Policy, e.state, e.view, e.now); len(d.Commands) != groups {
			tb.Fatalf("%d commands for %d groups", len(d.Commands), groups)
		}
		return func() { decideAsLeader(e.state.Policy, e.state, e.view, e.now) }
	}},
	{"reconcile", func(tb testing.TB, nodes, groups int) func() {
		e := newLargeCluster(tb, nodes, groups)
		l := e.local(e.names[0])
		return func() { reconcile.PlanGroups(e.state.Policy, e.state, l, e.now) }
	}},
	{"check", func(tb testing.TB, nodes, groups int) func() {
		e := newLargeCluster(tb, nodes, groups)
		return func() {
			if err := e.state.Check(); err != nil {
				tb.Fatal(err)
			}
		}
	}},
	{"apply-takeover", func(tb testing.TB, nodes, groups int) func() {
		e := newLargeCluster(tb, nodes, groups)
		g := e.state.Policy.Groups[0].Name
		c := cluster.Proposal{
			Command: cluster.Takeover{Group: g, Epoch: e.state.Groups[g].Epoch, To: e.names[1]},
			At:      clustertest.Wall,
			Reason:  cluster.Reason{Rule: cluster.RuleNodeLost, Message: catalog.Quote("lost")},
		}
		return func() {
			if _, res := e.state.Apply(c); !res.Applied {
				tb.Fatal(res)
			}
		}
	}},
	{"apply-config", func(tb testing.TB, nodes, groups int) func() {
		e := newLargeCluster(tb, nodes, groups)
		c := cluster.Proposal{
			Command: cluster.ApplyConfig{BaseVersion: e.state.ConfigVersion, Policy: &e.state.Policy},
			At:      clustertest.Wall,
		}
		return func() {
			if _, res := e.state.Apply(c); !res.Applied {
				tb.Fatal(res)
			}
		}
	}},
	{"apply-seen", func(tb testing.TB, nodes, groups int) func() {
		e := newLargeCluster(tb, nodes, groups)
		c := cluster.Proposal{Command: cluster.SetNodeLost{Node: e.names[0], Lost: true}, At: clustertest.Wall}
		return func() {
			if _, res := e.state.Apply(c); !res.Applied {
				tb.Fatal(res)
			}
		}
	}},
}

func BenchmarkScale(b *testing.B) {
	for _, s := range scaleSteps {
		for _, nodes := range scaleNodes {
			for _, groups := range scaleGroups {
				b.Run(fmt.Sprintf("%s/nodes=%d/groups=%d", s.name, nodes, groups), func(b *testing.B) {
					f := s.make(b, nodes, groups)
					b.ReportAllocs()
					for b.Loop() {
						f()
					}
				})
			}
		}
	}
}

// BenchmarkScaleEncoding measures what is written and sent: the state (a snapshot) and one node's report.
func BenchmarkScaleEncoding(b *testing.B) {
	for _, nodes := range scaleNodes {
		for _, groups := range scaleGroups {
			e := newLargeCluster(b, nodes, groups)
			for name, v := range map[string]any{"state": e.state, "report": e.view.Nodes[e.names[0]].Report} {
				b.Run(fmt.Sprintf("%s/nodes=%d/groups=%d", name, nodes, groups), func(b *testing.B) {
					var text []byte
					for b.Loop() {
						text, _ = json.Marshal(v)
					}
					b.ReportMetric(float64(len(text)), "bytes")
				})
			}
		}
	}
}

// Ten times as many groups may cause ten times as many allocations, plus a margin for growing maps. A
// quadratic step would cause a hundred times as many.
func TestAllocationsAreLinearInGroups(t *testing.T) {
	for _, s := range scaleSteps {
		t.Run(s.name, func(t *testing.T) {
			few, fewBytes := measureAllocations(s.make(t, 9, 100))
			many, manyBytes := measureAllocations(s.make(t, 9, 1000))
			if many > 15*few+100 || manyBytes > 20*fewBytes {
				t.Errorf("with ten times the groups %d allocations became %d, %d bytes became %d", few, many, fewBytes, manyBytes)
			}
		})
	}
}

func TestAllocationsAreLinearInNodes(t *testing.T) {
	for _, s := range scaleSteps {
		t.Run(s.name, func(t *testing.T) {
			few, fewBytes := measureAllocations(s.make(t, 9, 100))
			many, manyBytes := measureAllocations(s.make(t, 63, 100))
			if many > 10*few+100 || manyBytes > 14*fewBytes {
				t.Errorf("with seven times the nodes %d allocations became %d, %d bytes became %d", few, many, fewBytes, manyBytes)
			}
		})
	}
}

// measureAllocations returns what one call of f allocates. It takes the minimum of several runs, because
// other goroutines also allocate.
func measureAllocations(f func()) (mallocs, bytes uint64) {
	f()
	for i := range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		m, b := after.Mallocs-before.Mallocs, after.TotalAlloc-before.TotalAlloc
		if i == 0 || m < mallocs {
			mallocs = m
		}
		if i == 0 || b < bytes {
			bytes = b
		}
	}
	return mallocs, bytes
}

// Policy.Group is a linear search. Calling it in a loop is quadratic without allocating, so the tests above
// would miss it.
func TestNoGroupLookupInLoops(t *testing.T) {
	for _, dir := range []string{"../cluster", ".", "../reconcile", "../../agent"} {
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatal("no files", err)
		}
		for _, path := range files {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			src, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, at := range groupLookupsInLoops(t, path, string(src)) {
				t.Errorf("%s: looks for a group by its name inside a loop: make a table before it", at)
			}
		}
	}
	for src, want := range map[string]int{
		"package p; func f() { for range xs { s.Policy.Group(n) } }":              1,
		"package p; func f() { for { for { g, ok := c.Policy.Group(n) } } }":      1,
		"package p; func f() { for range xs { go func() { p.Group(n) }() } }":     1,
		"package p; func f() { s.Policy.Group(n); for range xs { g.Resource() }}": 0,
	} {
		if got := len(groupLookupsInLoops(t, "x.go", src)); got != want {
			t.Errorf("%s: %d found, not %d", src, got, want)
		}
	}
}

func groupLookupsInLoops(t *testing.T, path, src string) (found []string) {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, src, 0)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[token.Pos]bool{}
	calls := func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok || seen[call.Pos()] {
			return true
		}
		if sel, ok := call.Fun.(*ast.SelectorExpr); ok && sel.Sel.Name == "Group" && len(call.Args) == 1 {
			seen[call.Pos()] = true
			found = append(found, fset.Position(call.Pos()).String())
		}
		return true
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch loop := n.(type) {
		case *ast.ForStmt:
			ast.Inspect(loop.Body, calls)
		case *ast.RangeStmt:
			ast.Inspect(loop.Body, calls)
		}
		return true
	})
	return found
}
