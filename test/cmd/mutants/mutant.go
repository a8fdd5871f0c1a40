package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A mutation describes how to remove one safeguard. In the source code, the comment `//safeguard:NAME` marks
// the next line as the safeguard, and `//safeguard:NAME 3 lines` marks the next three lines.
type mutation struct {
	name        string    // lowercase letters and dashes
	effect      string    // what goes wrong without the safeguard
	replacement string    // source code that replaces the marked lines
	tests       []command // each of them must fail
}

// A mutant is a mutation whose marker has been located.
type mutant struct {
	mutation
	file string // slash-separated and relative to the root of the module
}

// A command selects tests of one package.
type command struct {
	pkg  string // slash-separated and relative to the root of the module
	run  string // pattern for `go test -run`
	args string // further arguments of the test binary, separated by spaces
}

func (c command) String() string {
	return strings.TrimSpace("./" + c.pkg + " -run '" + c.run + "' " + c.args)
}

// tests returns a list with a single command.
func tests(pkg, run string, args ...string) []command {
	return []command{{pkg: pkg, run: run, args: strings.Join(args, " ")}}
}

func allMutations() []mutation {
	return slices.Concat(leaseMutants, schedulerMutants, reconcileMutants, vipMutants, raftMutants, supervisorMutants,
		agentMutants, accessMutants, mirrorMutants)
}

var marker = regexp.MustCompile(`^\s*//safeguard:([a-z-]+)(?: (\d+) lines)?$`)

// locateMutants finds the marker of each mutation below root. It returns an error if a mutation does not have
// exactly one marker, or if a marker has no mutation.
func locateMutants(root string) ([]mutant, error) {
	files := map[string][]string{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := d.Name(); d.IsDir() && path != root && (name == "testdata" || strings.HasPrefix(name, ".")) {
			return fs.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, path)
		for line := range strings.Lines(string(text)) {
			if m := marker.FindStringSubmatch(strings.TrimRight(line, "\n")); m != nil {
				files[m[1]] = append(files[m[1]], filepath.ToSlash(rel))
			}
		}
		return err
	})
	errs := []error{err}
	var out []mutant
	for _, m := range allMutations() {
		if at := files[m.name]; len(at) != 1 {
			errs = append(errs, fmt.Errorf("the safeguard %s is marked %d times in the code, must be once: %v", m.name,
				len(at), at))
		} else {
			out = append(out, mutant{m, at[0]})
		}
		delete(files, m.name)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		errs = append(errs, fmt.Errorf("%v has a marker of %s, which nothing weakens", files[name], name))
	}
	return out, errors.Join(errs...)
}

// apply reads the mutant's file below root and returns its content with the safeguard replaced.
func (m mutant) apply(root string) (string, error) {
	text, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(m.file)))
	if err != nil {
		return "", err
	}
	var out []string
	linesToDrop := 0
	for line := range strings.Lines(string(text)) {
		mark := marker.FindStringSubmatch(strings.TrimRight(line, "\n"))
		switch {
		case mark != nil && mark[1] == m.name:
			linesToDrop = 1
			if mark[2] != "" {
				linesToDrop, err = strconv.Atoi(mark[2])
			}
			out = append(out, m.replacement+"\n")
		case mark != nil:
		case linesToDrop > 0:
			linesToDrop--
		default:
			out = append(out, line)
		}
	}
	return strings.Join(out, ""), err
}
