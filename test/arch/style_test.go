package arch

import (
	"bytes"
	"go/format"
	"strings"
	"testing"
)

func TestEveryPackageHasDocComment(t *testing.T) {
	files := sourceFiles(t)
	documented, packages := map[string]bool{}, map[string]bool{}
	for _, f := range files {
		if f.isTest {
			continue
		}
		packages[f.pkg] = true
		if f.file.Doc != nil && len(strings.TrimSpace(f.file.Doc.Text())) > 30 {
			documented[f.pkg] = true
		}
	}
	for pkg := range packages {
		if !documented[pkg] {
			t.Errorf("package %s has no comment that says what it owns", pkg)
		}
	}
}

func TestGofmt(t *testing.T) {
	files := sourceFiles(t)
	for _, f := range files {
		if out, err := format.Source(f.text); err != nil {
			t.Errorf("%s: %v", f.path, err)
		} else if !bytes.Equal(out, f.text) {
			t.Errorf("%s: not formatted with gofmt", f.path)
		}
	}
}
