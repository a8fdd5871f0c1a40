package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	tierConstraint = regexp.MustCompile(`(?m)^//go:build (?:.*[ (])?(integration|systemd|release|nemesis)\b`)
	testFunction   = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\(\w+ \*testing\.[TF]\)`)
)

// taggedTests maps a test to the build tag of its tier. Unit tests have no such tag and are not in the map.
type taggedTests map[testID]string

// packageDir returns the directory of a package, relative to the root of the module.
func packageDir(importPath string) string {
	_, dir, _ := strings.Cut(importPath, "/")
	return filepath.FromSlash(dir)
}

// findTaggedTests reads the test files of the given packages. The working directory must be the root of the module.
func findTaggedTests(packages []string) (taggedTests, error) {
	tests := taggedTests{}
	for _, pkg := range packages {
		files, err := filepath.Glob(filepath.Join(packageDir(pkg), "*_test.go"))
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			tests.addFile(pkg, string(source))
		}
	}
	return tests, nil
}

func (tests taggedTests) addFile(pkg, source string) {
	constraint := tierConstraint.FindStringSubmatch(source)
	if constraint == nil {
		return
	}
	for _, function := range testFunction.FindAllStringSubmatch(source, -1) {
		tests[testID{pkg, function[1]}] = constraint[1]
	}
}

// selectByTag returns the packages that have tests with the given tag, and a pattern for `go test -run` that
// matches these tests.
func (tests taggedTests) selectByTag(tag string) (packages []string, pattern string) {
	var names []string
	for id, testTag := range tests {
		if testTag == tag {
			packages = append(packages, id.pkg)
			names = append(names, id.test)
		}
	}
	slices.Sort(packages)
	slices.Sort(names)
	return slices.Compact(packages), "^(" + strings.Join(names, "|") + ")$"
}
