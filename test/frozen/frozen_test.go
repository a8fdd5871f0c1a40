package frozen

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../.."

// A nameSet is a set that missingValues can compare.
type nameSet map[string]bool

// addMatches adds the first group of each match of a pattern in a file.
func (s nameSet) addMatches(t *testing.T, file, pattern string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(ReadFile(t, file), -1) {
		s[string(match[1])] = true
	}
}

// checkNames checks that no name of a release has been removed, and that the latest sample has all current names.
func checkNames(t *testing.T, sample string, current nameSet) {
	t.Helper()
	if len(current) == 0 {
		t.Fatalf("found no names for %s", sample)
	}
	Value(t, sample, current, func([]byte) (any, error) { return current, nil })
}

// The names come from the generated parts of the manual, which other tests compare with the code.
func TestFrozenPublicNames(t *testing.T) {
	for _, list := range []struct{ sample, page, pattern string }{
		{"names-metrics", "reference/metrics.md", "(?m)^### `(had_\\w+)"},
		{"names-incidents", "troubleshoot/incident-codes.md", `(?m)^## ([a-z0-9-]+)$`},
	} {
		names := nameSet{}
		names.addMatches(t, filepath.Join(root, "docs", list.page), list.pattern)
		checkNames(t, list.sample, names)
	}
}

func TestFrozenAPINames(t *testing.T) {
	var openAPI struct {
		Paths      map[string]map[string]any
		Components struct {
			Schemas map[string]struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal(ReadFile(t, filepath.Join(root, "docs/schemas/openapi.json")), &openAPI); err != nil {
		t.Fatal(err)
	}

	endpoints := nameSet{}
	for path, operations := range openAPI.Paths {
		for method := range operations {
			endpoints[strings.ToUpper(method)+" "+path] = true
		}
	}
	checkNames(t, "names-api-endpoints", endpoints)

	names := nameSet{}
	for object, schema := range openAPI.Components.Schemas {
		for field := range schema.Properties {
			names[object+"."+field] = true
		}
	}
	checkNames(t, "names-api-fields", names)
}

// The name does not begin with TestFrozen, because scripts/freeze must run this test after the others.
func TestEveryRPCMethodHasSample(t *testing.T) {
	methods := nameSet{}
	err := filepath.WalkDir(filepath.Join(root, "internal"), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			methods.addMatches(t, path, `transport\.Method\[.*\]\{\s*Name: +"([^"]+)"`)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	dirs := versionDirs(t)
	for method := range methods {
		if _, err := os.Stat(filepath.Join(dirs[len(dirs)-1], "rpc-"+method+".json")); err != nil {
			t.Errorf("the RPC method %q has no sample. Add it to frozen_test.go in its package. %s", method, adviceNew)
		}
	}
	samples, err := filepath.Glob(filepath.Join(samplesRoot(t), "*", "rpc-*.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range samples {
		method := strings.TrimSuffix(strings.TrimPrefix(filepath.Base(path), "rpc-"), ".json")
		if !methods[method] {
			t.Errorf("the RPC method of %s no longer exists. %s", path, adviceLost)
		}
	}
}
