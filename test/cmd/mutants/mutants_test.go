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

func located(t *testing.T) []mutant {
	t.Helper()
	all, err := mutants(root)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// Every mutant must still be one: a weakening of code that is there, which tests that are there can notice.
func TestEveryMutantApplies(t *testing.T) {
	name := regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`)
	seen := map[string]bool{}
	for _, m := range located(t) {
		t.Run(m.name, func(t *testing.T) {
			if !name.MatchString(m.name) || seen[m.name] {
				t.Errorf("the name %q is malformed or taken", m.name)
			}
			seen[m.name] = true
			if m.does == "" || strings.HasSuffix(m.does, ".") {
				t.Errorf("the sentence %q does not fit into the list", m.does)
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
				if err := c.known(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	if n := len(weakenings()); n < 20 {
		t.Errorf("%d mutants are too few to mean anything", n)
	}
}

// known says whether each test that the command names is one of the package.
func (c command) known() error {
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

func TestTheVerdictNamesWhatFailed(t *testing.T) {
	line := func(action, test string) string {
		return fmt.Sprintf(`{"Action":%q,"Test":%q,"Output":""}`+"\n", action, test)
	}
	for name, c := range map[string]struct {
		events string
		passed int
		failed []string
	}{
		"all pass":         {line("pass", "TestA/x") + line("pass", "TestA") + line("pass", ""), 1, nil},
		"one subtest":      {line("fail", "TestA/x") + line("fail", "TestA") + line("fail", ""), 0, []string{"TestA"}},
		"one of two tests": {line("pass", "TestB") + line("fail", "TestA") + line("fail", ""), 1, []string{"TestA"}},
		"a crash":          {line("fail", ""), 0, []string{""}},
		"a skip":           {line("skip", "TestA") + line("pass", ""), 0, nil},
	} {
		if v := read([]byte(c.events)); v.err != nil || v.passed != c.passed || !slices.Equal(v.failed, c.failed) {
			t.Errorf("%s: %+v", name, v)
		}
	}
	if read([]byte("no event\n")).err == nil || read([]byte(line("build-fail", ""))).err == nil {
		t.Error("garbage, or a text that is no Go, is taken for a verdict")
	}
}

func TestASampleIsRepeatedByItsSeed(t *testing.T) {
	pick := func(seed uint64) []mutant {
		t.Helper()
		m, err := choose(located(t), "", 5, seed)
		if err != nil || len(m) != 5 {
			t.Fatalf("%d mutants, %v", len(m), err)
		}
		return m
	}
	same := func(a, b mutant) bool { return a.name == b.name }
	if !slices.EqualFunc(pick(7), pick(7), same) || slices.EqualFunc(pick(7), pick(8), same) {
		t.Error("the choice does not follow the seed")
	}
	if _, err := choose(located(t), "^nothing like it$", 0, 0); err == nil {
		t.Error("a choice of nothing is no error")
	}
}

// The simulator must run the step machines themselves. A copy of one would not notice that the original is weakened.
func TestTheSimulatorJudgesEachStepMachine(t *testing.T) {
	judged := map[string]bool{}
	for _, m := range located(t) {
		if slices.ContainsFunc(m.tests, func(c command) bool { return c.pkg == "test/sim" }) {
			judged[path.Dir(m.file)] = true
		}
	}
	for _, pkg := range []string{"internal/lease", "internal/cluster", "internal/scheduler", "internal/reconcile", "internal/reconcile",
		"internal/agent/address", "internal/agent/address", "internal/supervisor/deadline"} {
		if !judged[pkg] {
			t.Errorf("no mutant of %s has the simulator among its tests", pkg)
		}
	}
}
