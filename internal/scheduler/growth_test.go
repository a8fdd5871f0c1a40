package scheduler

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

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
	for _, dir := range []string{"../cluster", ".", "../reconcile", "../agent"} {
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
