package config

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"hacluster/internal/base/schema"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files in testdata, the JSON Schemas and the generated tables of the manual")

// parse parses a file from testdata or examples as had.toml or cluster.toml, depending on its name.
func parse(file string, text []byte) (any, error) {
	base := filepath.Base(file)
	if isNodeFile(file) {
		return ParseNode(base, text)
	}
	return ParseCluster(base, text, Environment{})
}

func isNodeFile(file string) bool {
	base := filepath.Base(file)
	return strings.HasPrefix(base, "had") || strings.Contains(base, "-node-")
}

func glob(t *testing.T, pattern string, least int) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) < least {
		t.Fatalf("%s: %d files, want at least %d (%v)", pattern, len(files), least, err)
	}
	return files
}

func TestInvalidFilesMatchGoldenErrors(t *testing.T) {
	for _, file := range glob(t, "testdata/invalid-*.toml", 36) {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			_, err = parse(file, text)
			if err == nil {
				t.Fatal("accepted")
			}
			got, golden := err.Error()+"\n", strings.TrimSuffix(file, ".toml")+".txt"
			if *rewrite {
				if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if withLinuxWording(got) != filepath.ToSlash(string(want)) {
				t.Errorf("got\n%s\nwant\n%s\n(go test ./internal/config -rewrite, then read the difference)", got, want)
			}
			checkErrorsAreComplete(t, string(text), func() error { _, err := parse(file, text); return err }())
		})
	}
}

// withLinuxWording replaces the directories and hints of this system with those in the golden files.
func withLinuxWording(text string) string {
	etc, data, _ := defaultDirs()
	return filepath.ToSlash(strings.NewReplacer(data, "/var/lib/had", etc, "/etc/had",
		`['C:\Tools\program.exe',`, `["/usr/local/bin/program",`,
		`the service, such as "Tomcat10"`, `the systemd unit, such as "tomcat10.service"`,
		`valid unit name. Example: "Tomcat10"`, `valid systemd unit name. Example: "tomcat10.service"`,
		`"windows-service" to let`, `"systemd" to let`,
		`a service, use a probe of type "tcp", "http" or "process"`, `a unit, write probe = [{ type = "systemd", unit = "NAME" }]`,
	).Replace(text))
}

// checkErrorsAreComplete verifies that the errors are sorted, and that each has a valid line, a key, a reason
// and a hint.
func checkErrorsAreComplete(t *testing.T, text string, err error) {
	t.Helper()
	errs := schema.Errors(err)
	if len(errs) == 0 {
		t.Fatalf("no faults in %v", err)
	}
	if !slices.IsSortedFunc(errs, func(a, b schema.Error) int { return a.Line - b.Line }) {
		t.Errorf("not ordered by line: %v", errs)
	}
	for _, f := range errs {
		syntax := strings.HasPrefix(f.Reason, "not valid TOML: ")
		if f.Line < 1 || f.Line > strings.Count(text, "\n")+1 || f.Reason == "" || f.Hint == "" || f.Key == "" && !syntax {
			t.Errorf("incomplete fault %+v", f)
		}
		if strings.ContainsAny(f.Error(), "\n\r") {
			t.Errorf("more than one line: %q", f.Error())
		}
	}
}

func TestValidFilesAreAccepted(t *testing.T) {
	for _, file := range append(glob(t, "testdata/valid-*.toml", 4), glob(t, "../../examples/*/*.toml", 5)...) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := parse(file, text); err != nil {
			t.Errorf("%s:\n%v", file, err)
		}
	}
}
