// Package frozen checks that the current code is compatible with the formats of earlier releases.
//
// The directory testdata has a subdirectory with samples for each release that changed a format. The current code must
// read all samples without loss, and the latest samples must have every field that the current code writes. Only
// scripts/freeze writes samples. It runs the tests whose name begins with TestFrozen in the files frozen_test.go.
package frozen

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/semver"
)

// freezeVariable names the version whose samples scripts/freeze is writing. It is deliberately not the flag -rewrite,
// with which developers routinely update golden files.
const freezeVariable = "HAD_FREEZE"

const (
	adviceLost = `Nodes and files of that release would be misunderstood. Restore the previous name, type and meaning. ` +
		`If that version has not been released yet, run ./scripts/freeze VERSION.`
	adviceNew = `Follow "Keep versions compatible" in CONTRIBUTING.md, and then run ./scripts/freeze with the version ` +
		`of the next release.`
)

// retiredFields lists, by sample, the fields of messages that only a version which can no longer be a peer has used. The
// current code may lose them. Stored data has no such fields.
var retiredFields = map[string][]string{
	"rpc-drift.json":     {".request.wants_inventory"},
	"rpc-files.json":     {".request.wants_inventory"},
	"rpc-heartbeat.json": {".request.report.groups.text.files.reports_progress"},
}

// JSON checks the JSON encoding of type T against the samples NAME.json.
func JSON[T any](t *testing.T, name string) {
	t.Helper()
	Value(t, name, Sample[T](), func(data []byte) (any, error) {
		var decoded T
		err := json.Unmarshal(data, &decoded)
		return decoded, err
	})
}

// Value checks a JSON format against the samples NAME.json. The value current must have every field of the format.
// The function decode reads a sample as the product does.
func Value(t *testing.T, name string, current any, decode func([]byte) (any, error)) {
	t.Helper()
	file := name + ".json"
	if dir := freezeDir(t); dir != "" {
		WriteJSON(t, filepath.Join(dir, file), current)
	}
	paths := samplePaths(t, file)
	for _, path := range paths {
		decoded, err := decode(ReadFile(t, path))
		if err != nil {
			t.Fatalf("failed to read %s: %v\n%s", path, err, adviceLost)
		}
		CheckNothingLost(t, path, decoded)
	}
	CheckNothingNew(t, paths[len(paths)-1], current)
}

// Files checks a format that consists of the files in the sample directories NAME. The function write creates the
// files, and only scripts/freeze causes it to run. The function check receives a temporary copy of each sample.
func Files(t *testing.T, name string, write func(dir string), check func(t *testing.T, dir string, isLatest bool)) {
	t.Helper()
	if dir := freezeDir(t); dir != "" {
		dir = filepath.Join(dir, name)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		write(dir)
	}
	paths := samplePaths(t, name)
	for i, path := range paths {
		t.Run(filepath.Base(filepath.Dir(path)), func(t *testing.T) {
			dir := t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(path)); err != nil {
				t.Fatal(err)
			}
			check(t, dir, i == len(paths)-1)
		})
	}
}

// CheckNothingLost fails the test unless the JSON encoding of current has every value of a sample file.
func CheckNothingLost(t *testing.T, path string, current any) {
	t.Helper()
	lost := missingValues(decodeJSON(t, ReadFile(t, path)), decodeJSON(t, encodeJSON(t, current)), "")
	for _, field := range retiredFields[filepath.Base(path)] {
		lost = slices.DeleteFunc(lost, func(value string) bool { return strings.HasPrefix(value, field) })
	}
	if len(lost) > 0 {
		t.Errorf("the current code loses or changes these values of %s: %q\n%s", path, lost, adviceLost)
	}
}

// CheckNothingNew fails the test unless a sample file has every value of the JSON encoding of current.
func CheckNothingNew(t *testing.T, path string, current any) {
	t.Helper()
	if added := missingValues(decodeJSON(t, encodeJSON(t, current)), decodeJSON(t, ReadFile(t, path)), ""); len(added) > 0 {
		t.Errorf("%s lacks these values of the current code: %q\n%s", path, added, adviceNew)
	}
}

// ReadFile returns the content of a file, or fails the test.
func ReadFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// WriteFile creates a sample file. It fails the test if the file exists, so it cannot overwrite an earlier sample.
func WriteFile(t *testing.T, path string, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.Write(data)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

// WriteJSON is like WriteFile for the JSON encoding of a value.
func WriteJSON(t *testing.T, path string, value any) {
	t.Helper()
	WriteFile(t, path, encodeJSON(t, value))
}

func encodeJSON(t *testing.T, value any) []byte {
	t.Helper()
	data, err := json.MarshalIndent(value, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return append(data, '\n')
}

func decodeJSON(t *testing.T, data []byte) (value any) {
	t.Helper()
	if err := json.Unmarshal(data, &value); err != nil {
		t.Fatal(err)
	}
	return value
}

// freezeDir returns the directory that scripts/freeze is filling, or "" in an ordinary test run.
func freezeDir(t *testing.T) string {
	t.Helper()
	version := os.Getenv(freezeVariable)
	if version == "" {
		return ""
	}
	return filepath.Join(samplesRoot(t), version)
}

// samplePaths returns the path of a sample in each version that has it, oldest first. The latest version must have it.
func samplePaths(t *testing.T, name string) (paths []string) {
	t.Helper()
	dirs := versionDirs(t)
	for i, dir := range dirs {
		path := filepath.Join(dir, name)
		_, err := os.Stat(path)
		switch {
		case err == nil:
			paths = append(paths, path)
		case !errors.Is(err, fs.ErrNotExist):
			t.Fatal(err)
		case i == len(dirs)-1:
			t.Fatalf("there is no sample %s. %s", path, adviceNew)
		}
	}
	return paths
}

// versionDirs returns the sample directory of each version, oldest first. There is at least one.
func versionDirs(t *testing.T) []string {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(samplesRoot(t), "*"))
	if err != nil || len(dirs) == 0 {
		t.Fatalf("found no samples in %s (%v)", samplesRoot(t), err)
	}
	slices.SortFunc(dirs, func(a, b string) int { return semver.Compare("v"+filepath.Base(a), "v"+filepath.Base(b)) })
	return dirs
}

// samplesRoot returns the testdata directory of this package, from the directory of any package.
func samplesRoot(t *testing.T) string {
	t.Helper()
	const maxDepth = 8
	root := "."
	for range maxDepth {
		if _, err := os.Stat(filepath.Join(root, "go.mod")); err == nil {
			return filepath.Join(root, "test", "frozen", "testdata")
		}
		root = filepath.Join(root, "..")
	}
	t.Fatal("the working directory is not in the source tree")
	return ""
}
