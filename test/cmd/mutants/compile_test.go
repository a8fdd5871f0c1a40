//go:build release

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"testing"
)

// listedPackage is the output of `go list -json` for one package.
type listedPackage struct {
	ImportPath string
	Dir        string
	Export     string // path of the export data
	GoFiles    []string
}

// A mutant that does not compile tests nothing. Type-checking all of them is much faster than building them.
func TestEveryMutantCompiles(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs go:", err)
	}
	packages := listPackages(t)
	fset := token.NewFileSet()
	imports := importer.ForCompiler(fset, "gc", func(name string) (io.ReadCloser, error) {
		return os.Open(packages[name].Export)
	})
	for _, m := range mustLocateMutants(t) {
		text, err := m.apply(root)
		if err != nil {
			t.Fatal(err)
		}
		p, ok := packages[path.Join("hacluster", path.Dir(m.file))]
		if !ok {
			t.Errorf("%s: %s is in no package", m.name, m.file)
			continue
		}
		if err := typeCheck(fset, imports, p, path.Base(m.file), text); err != nil {
			t.Errorf("%s does not compile: %v", m.name, err)
		}
	}
}

// typeCheck checks package p with the content of the file named changed replaced by text.
func typeCheck(fset *token.FileSet, imports types.Importer, p listedPackage, changed, text string) error {
	var files []*ast.File
	found := false
	for _, name := range p.GoFiles {
		var src any
		if name == changed {
			src, found = text, true
		}
		f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), src, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		files = append(files, f)
	}
	if !found {
		return fmt.Errorf("%s is not built on this system", changed)
	}
	_, err := (&types.Config{Importer: imports}).Check(p.ImportPath, fset, files, nil)
	return err
}

func listPackages(t *testing.T) map[string]listedPackage {
	t.Helper()
	cmd := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles", "./...")
	cmd.Dir = root
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	all := map[string]listedPackage{}
	for d := json.NewDecoder(out); ; {
		var p listedPackage
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		all[p.ImportPath] = p
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	return all
}
