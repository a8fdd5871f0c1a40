package main

import (
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../../.."

func mustLocateMutants(t *testing.T) []mutant {
	t.Helper()
	all, err := locateMutants(root)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Each mutant must refer to a marker and to tests that still exist.
func TestEveryMutantApplies(t *testing.T) {
	name := regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`)
	seen := map[string]bool{}
	for _, m := range mustLocateMutants(t) {
		t.Run(m.name, func(t *testing.T) {
			if !name.MatchString(m.name) || seen[m.name] {
				t.Errorf("the name %q is malformed or taken", m.name)
			}
			seen[m.name] = true
			if m.effect == "" || strings.HasSuffix(m.effect, ".") {
				t.Errorf("the sentence %q does not fit into the list", m.effect)
			}
			text, err := m.apply(root)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := parser.ParseFile(token.NewFileSet(), m.file, text, 0); err != nil {
				t.Errorf("the weakened file is no Go: %v", err)
			}
			if len(m.tests) == 0 {
				t.Error("no test is to catch it")
			}
			for _, c := range m.tests {
				if err := c.validate(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	if n := len(allMutations()); n < 20 {
		t.Errorf("%d mutants are too few to mean anything", n)
	}
}

// validate returns an error if the command names a test that its package does not have.
func (c command) validate() error {
	var text strings.Builder
	files, err := filepath.Glob(filepath.Join(root, filepath.FromSlash(c.pkg), "*_test.go"))
	if err != nil {
		return err
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			return err
		}
		text.Write(b)
	}
	for _, arg := range strings.Fields(c.args) {
		if !strings.HasPrefix(arg, "-") { // go test takes it for a package
			return fmt.Errorf("%s: %s is no flag", c, arg)
		}
	}
	for _, alternative := range strings.Split(c.run, "|") {
		top, _, _ := strings.Cut(alternative, "/")
		if !regexp.MustCompile(`(?m)^func ` + strings.TrimSuffix(top, "$") +
			`\w*\(t \*testing\.T\)`).MatchString(text.String()) {
			return fmt.Errorf("%s: package %s has no test that is named so", c, c.pkg)
		}
	}
	return nil
}

func TestSampleDependsOnlyOnSeed(t *testing.T) {
	pick := func(seed uint64) []mutant {
		t.Helper()
		m, err := selectMutants(mustLocateMutants(t), "", 5, seed)
		if err != nil || len(m) != 5 {
			t.Fatalf("%d mutants, %v", len(m), err)
		}
		return m
	}
	same := func(a, b mutant) bool { return a.name == b.name }
	if !slices.EqualFunc(pick(7), pick(7), same) || slices.EqualFunc(pick(7), pick(8), same) {
		t.Error("the choice does not follow the seed")
	}
	if _, err := selectMutants(mustLocateMutants(t), "^nothing like it$", 0, 0); err == nil {
		t.Error("a choice of nothing is no error")
	}
}

// The simulator must run the product's own state machines. If it ran a copy, it could not catch their
// mutants.
func TestSimulatorCoversEachStateMachine(t *testing.T) {
	judged := map[string]bool{}
	for _, m := range mustLocateMutants(t) {
		if slices.ContainsFunc(m.tests, func(c command) bool { return c.pkg == "test/sim" }) {
			judged[path.Dir(m.file)] = true
		}
	}
	for _, pkg := range []string{"internal/core/lease", "internal/core/cluster", "internal/core/scheduler", "internal/core/reconcile",
		"internal/agent/address", "internal/guard/supervisor/deadline"} {
		if !judged[pkg] {
			t.Errorf("no mutant of %s has the simulator among its tests", pkg)
		}
	}
}
