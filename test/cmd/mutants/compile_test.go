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

// listed is what `go list` says of a package.
type listed struct {
	ImportPath string
	Dir        string
	Export     string // file with what it exports, for the compiler
	GoFiles    []string
}

// A mutant that does not compile judges nothing, and is found out only when the sample of a full run hits it. So the
// compiler's rules are applied to all of them here, without building any.
func TestEveryMutantCompiles(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs go:", err)
	}
	packages := listPackages(t)
	fset := token.NewFileSet()
	// What the packages import was compiled already; one importer reads each of them once.
	imports := importer.ForCompiler(fset, "gc", func(name string) (io.ReadCloser, error) {
		return os.Open(packages[name].Export)
	})
	for _, m := range located(t) {
		text, err := m.apply(root)
		if err != nil {
			t.Fatal(err)
		}
		p, ok := packages[path.Join("hacluster", path.Dir(m.file))]
		if !ok {
			t.Errorf("%s: %s is in no package", m.name, m.file)
			continue
		}
		if err := compiles(fset, imports, p, path.Base(m.file), text); err != nil {
			t.Errorf("%s does not compile: %v", m.name, err)
		}
	}
}

// compiles checks the types of a package in which one file has another text.
func compiles(fset *token.FileSet, imports types.Importer, p listed, changed, text string) error {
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

func listPackages(t *testing.T) map[string]listed {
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
	all := map[string]listed{}
	for d := json.NewDecoder(out); ; {
		var p listed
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
