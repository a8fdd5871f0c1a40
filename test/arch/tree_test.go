package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const module = "hacluster"

// source is one Go file of the tree.
type source struct {
	path   string // relative to the root, with slashes
	pkg    string // directory, relative to the root
	isTest bool
	text   []byte
	file   *ast.File
}

// The tree is parsed once and shared by all tests.
var (
	fset       = token.NewFileSet()
	parsedTree = sync.OnceValues(parseTree)
)

// sourceFiles returns every Go file of the module, regardless of build constraints. Callers must not modify
// the result.
func sourceFiles(t *testing.T) []source {
	t.Helper()
	out, err := parsedTree()
	if err != nil {
		t.Fatal(err)
	}
	if len(out) < 50 {
		t.Fatalf("found %d Go files only: the test looks in the wrong place", len(out))
	}
	return out
}

func parseTree() (out []source, err error) {
	root := filepath.Join("..", "..")
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, path)
		rel = filepath.ToSlash(rel)
		if d.IsDir() {
			if name := d.Name(); name == "testdata" || rel != "." && strings.HasPrefix(name, ".") || rel == "bin" {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(fset, rel, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		pkg := "."
		if i := strings.LastIndexByte(rel, '/'); i >= 0 {
			pkg = rel[:i]
		}
		out = append(out, source{path: rel, pkg: pkg, isTest: strings.HasSuffix(rel, "_test.go"), text: text, file: file})
		return nil
	})
	return out, err
}

// imports returns the import paths of the file.
func (f source) imports() (paths []string) {
	for _, spec := range f.file.Imports {
		paths = append(paths, strings.Trim(spec.Path.Value, `"`))
	}
	return paths
}

// linkedPackages returns the packages of this module that the given programs link, on any operating system.
func linkedPackages(files []source, programs ...string) map[string]bool {
	imports := map[string][]string{}
	for _, f := range files {
		if !f.isTest {
			imports[f.pkg] = append(imports[f.pkg], f.imports()...)
		}
	}
	linked := map[string]bool{}
	var visit func(pkg string)
	visit = func(pkg string) {
		linked[pkg] = true
		for _, path := range imports[pkg] {
			imported, inModule := strings.CutPrefix(path, module+"/")
			if inModule && !linked[imported] {
				visit(imported)
			}
		}
	}
	for _, program := range programs {
		visit(program)
	}
	return linked
}
