package arch

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// pureDirectories hold the packages whose results depend only on their arguments, which lets the simulator run them.
var pureDirectories = []string{"internal/core", "internal/guard/supervisor/deadline", "raft/votes", "internal/base/backoff",
	"internal/base/timefmt"}

func isPure(pkg string) bool { return isUnder(pkg, pureDirectories...) && !isTestSupport(pkg) }

// dataPackages are not pure, but pure packages may use their plain data types.
var dataPackages = []string{"health", "resources"}

// pureImports are the standard library packages that a pure package may import.
var pureImports = []string{"cmp", "encoding/json", "errors", "fmt", "maps", "math", "path", "reflect", "slices",
	"strconv", "strings", "time"}

// impureNames are the members of pureImports that use the clock, the time zone or the terminal.
var impureNames = []string{"time.Now", "time.Since",
	"time.Until", "time.After", "time.AfterFunc", "time.Sleep", "time.Tick", "time.NewTimer", "time.NewTicker",
	"time.Local", "time.LoadLocation", "fmt.Print", "fmt.Println", "fmt.Printf", "fmt.Scan", "fmt.Scanln", "fmt.Scanf"}

// orderFree begins a comment that explains why the result of the following loop does not depend on map order.
const orderFree = "// order-free:"

// standardLibrary is shared by all tests, because importing from source is slow.
var standardLibrary = importer.ForCompiler(fset, "source", nil)

// A binary built with -trimpath does not know GOROOT, which the source importer needs.
func init() {
	if root, err := exec.Command("go", "env", "GOROOT").Output(); err == nil {
		build.Default.GOROOT = strings.TrimSpace(string(root))
	}
}

// shallowImporter resolves the imports of a pure package. To stay fast, it checks only the declarations of
// this module's packages and replaces their other dependencies with empty packages.
type shallowImporter struct {
	files []source
	known map[string]*types.Package
}

func (d shallowImporter) Import(name string) (*types.Package, error) {
	if slices.Contains(pureImports, name) {
		return standardLibrary.Import(name)
	}
	pkg, inModule := strings.CutPrefix(name, module+"/")
	if !inModule {
		outside := types.NewPackage(name, path.Base(name))
		outside.MarkComplete()
		return outside, nil
	}
	if d.known[name] == nil {
		var parsed []*ast.File
		for _, f := range d.files {
			if f.pkg == pkg && !f.isTest {
				parsed = append(parsed, f.file)
			}
		}
		check := types.Config{Importer: d, IgnoreFuncBodies: true, Error: func(error) {}}
		d.known[name], _ = check.Check(name, fset, parsed, nil)
		d.known[name].MarkComplete()
	}
	return d.known[name], nil
}

func TestPurePackagesStayPure(t *testing.T) {
	packages := map[string][]*ast.File{}
	texts := map[string][]byte{}
	for _, f := range sourceFiles(t) {
		if isPure(f.pkg) && !f.isTest {
			packages[f.pkg], texts[f.path] = append(packages[f.pkg], f.file), f.text
		}
	}
	for _, dir := range pureDirectories {
		if !slices.ContainsFunc(sourceFiles(t), func(f source) bool { return isUnder(f.pkg, dir) }) {
			t.Errorf("%s has no files", dir)
		}
	}

	for pkg, files := range packages {
		for _, fault := range findImpurities(t, pkg, files, texts) {
			t.Error(fault)
		}
	}
}

func TestEachImpurityIsDetected(t *testing.T) {
	for name, c := range map[string]struct{ src, want string }{
		"a clock":                  {"import \"time\"\nfunc f() time.Time { return time.Now() }", "time.Now"},
		"a clock under a new name": {"import clock \"time\"\nvar f = clock.Since", "time.Since"},
		"a random value":           {"import _ \"math/rand/v2\"", "math/rand/v2"},
		"the environment":          {"import _ \"os\"", "imports os"},
		"a lock":                   {"import _ \"sync\"", "imports sync"},
		"a logger":                 {"import _ \"log/slog\"", "imports log/slog"},
		"a goroutine":              {"func f() { go f() }", "goroutine"},
		"a channel":                {"func f(c chan int) {}", "channel"},
		"a send":                   {"func f(c interface{}) { c.(chan int) <- 1 }", "channel"},
		"a select":                 {"func f() { select {} }", "select"},
		"a map in map order":       {"func f(m map[string]int) { for range m { f(m) } }", "map"},
		"a named map in map order": {"type t map[string]int\nfunc f(m t) { for k := range m { _ = k } }", "map"},
		"maps.Keys in map order": {"import \"maps\"\n" +
			"func f(m map[string]int) { for k := range maps.Keys(m) { _ = k } }", "map"},
		"a reason without a reason": {"func f(m map[string]int) {\n\t// order-free:\n\tfor range m {\n\t}\n}", "map"},
		"nothing, in sorted order": {"import (\"maps\"; \"slices\")\n" +
			"func f(m map[string]int) { for _, k := range slices.Sorted(maps.Keys(m)) { _ = k } }", ""},
		"nothing, with a reason": {"func f(m map[string]int) (n int) {\n\t// order-free: a sum\n\tfor _, v := range m {\n" +
			"\t\tn += v\n\t}\n\treturn n\n}", ""},
	} {
		text := []byte("package p\n" + c.src + "\n")
		file, err := parser.ParseFile(fset, "p/p.go", text, parser.ParseComments)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := strings.Join(findImpurities(t, "p", []*ast.File{file}, map[string][]byte{"p/p.go": text}), "\n")
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want something about %q", name, got, c.want)
		}
	}
}

// findImpurities returns a message for each construct in the files that a pure package must not use.
func findImpurities(t *testing.T, pkg string, files []*ast.File, texts map[string][]byte) (faults []string) {
	t.Helper()
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
	all := sourceFiles(t)
	if _, err := (&types.Config{Importer: shallowImporter{all, map[string]*types.Package{}}}).Check(path.Join(module, pkg), fset,
		files, info); err != nil {
		t.Fatalf("checking package %s: %v", pkg, err)
	}
	report := func(at token.Pos, format string, args ...any) {
		faults = append(faults, fmt.Sprintf("%s: %s", fset.Position(at), fmt.Sprintf(format, args...)))
	}
	for _, file := range files {
		for _, spec := range file.Imports {
			p, _ := strconv.Unquote(spec.Path.Value)
			own := strings.TrimPrefix(p, module+"/")
			if !slices.Contains(pureImports, p) && !isPure(own) && !slices.Contains(dataPackages, own) {
				report(spec.Pos(), "imports %s: a pure package may not", p)
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				report(n.Pos(), "starts a goroutine")
			case *ast.SelectStmt:
				report(n.Pos(), "select")
			case *ast.ChanType:
				report(n.Pos(), "a channel")
			case *ast.SendStmt:
				report(n.Pos(), "sends on a channel")
			case *ast.UnaryExpr:
				if n.Op == token.ARROW {
					report(n.Pos(), "receives from a channel")
				}
			case *ast.Ident:
				if obj := info.Uses[n]; obj != nil && obj.Pkg() != nil && slices.Contains(impureNames, obj.Pkg().Path()+"."+obj.Name()) {
					if sig, ok := obj.Type().(*types.Signature); !ok || sig.Recv() == nil { // Time.After is a comparison
						report(n.Pos(), "%s.%s", obj.Pkg().Path(), obj.Name())
					}
				}
			case *ast.RangeStmt:
				at := fset.Position(n.Pos())
				if inMapOrder(info, n.X) && !hasOrderFreeComment(texts[at.Filename], at.Line) {
					report(n.Pos(), "ranges over a map in map order: sort the keys, or write \"%s why\" above it", orderFree)
				}
			}
			return true
		})
	}
	return faults
}

// inMapOrder reports whether ranging over x visits a map in random order.
func inMapOrder(info *types.Info, x ast.Expr) bool {
	if _, ok := info.Types[x].Type.Underlying().(*types.Map); ok {
		return true
	}
	call, ok := x.(*ast.CallExpr)
	if !ok {
		return false
	}
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	obj := info.Uses[sel.Sel]
	return obj != nil && obj.Pkg() != nil && obj.Pkg().Path() == "maps"
}

// hasOrderFreeComment reports whether an orderFree comment with a reason precedes the given line.
func hasOrderFreeComment(text []byte, line int) bool {
	lines := strings.Split(string(text), "\n")
	if line < 2 || line-2 >= len(lines) {
		return false
	}
	why, ok := strings.CutPrefix(strings.TrimSpace(lines[line-2]), orderFree)
	return ok && strings.TrimSpace(why) != ""
}
