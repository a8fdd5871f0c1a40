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

// weakening is one, on purpose. In the code a marker stands above the safeguard that it is about, and names it:
// `//safeguard:NAME`, or `//safeguard:NAME 3 lines`.
type weakening struct {
	name    string    // short, of letters and dashes
	does    string    // what the weakened code does
	instead string    // what stands there in place of the marked lines
	tests   []command // each of them must fail
}

// mutant is the code with one weakening.
type mutant struct {
	weakening
	file string // with the marker, from the root, with slashes
}

// command is a choice of tests of one package.
type command struct {
	pkg  string // from the root, with slashes
	run  string // as -test.run
	args string // further arguments of the test binary, separated by spaces
}

func (c command) String() string {
	return strings.TrimSpace("./" + c.pkg + " -run '" + c.run + "' " + c.args)
}

// tests is one command: what most mutants have.
func tests(pkg, run string, args ...string) []command {
	return []command{{pkg: pkg, run: run, args: strings.Join(args, " ")}}
}

// weakenings are all of them.
func weakenings() []weakening {
	return slices.Concat(roleMutants, leaseMutants, placementMutants, leaderMutants, nodeMutants, addressMutants,
		gateMutants, drainMutants, tickleMutants, supervisorMutants, fencingMutants, storeMutants, notifyMutants,
		balancerMutants)
}

var marker = regexp.MustCompile(`^\s*//safeguard:([a-z-]+)(?: (\d+) lines)?$`)

// mutants finds the marker of each weakening below root. The error names those that have none, or several, and markers
// of none.
func mutants(root string) ([]mutant, error) {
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
	for _, m := range weakenings() {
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

// apply gives the weakened text of the mutant's file, which is read below root.
func (m mutant) apply(root string) (string, error) {
	text, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(m.file)))
	if err != nil {
		return "", err
	}
	var out []string
	left := 0 // lines that go
	for line := range strings.Lines(string(text)) {
		mark := marker.FindStringSubmatch(strings.TrimRight(line, "\n"))
		switch {
		case mark != nil && mark[1] == m.name:
			left = 1
			if mark[2] != "" {
				left, err = strconv.Atoi(mark[2])
			}
			out = append(out, m.instead+"\n")
		case mark != nil:
		case left > 0:
			left--
		default:
			out = append(out, line)
		}
	}
	return strings.Join(out, ""), err
}
