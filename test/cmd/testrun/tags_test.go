package main

import (
	"slices"
	"testing"
)

func TestSelectByTag(t *testing.T) {
	tests := taggedTests{}
	tests.addFile("a", "package a\nfunc TestUnit(t *testing.T) {}\n")
	tests.addFile("a", "//go:build !release\npackage a\nfunc TestNegated(t *testing.T) {}\n")
	tests.addFile("a", "//go:build integration\npackage a\nfunc TestKernel(t *testing.T) {}\n")
	tests.addFile("b", "//go:build release\npackage b\nfunc TestMain(m *testing.M) {}\nfunc TestSlow(t *testing.T) {}\n")
	tests.addFile("b", "//go:build linux && release\npackage b\nfunc FuzzParse(f *testing.F) {}\n")

	packages, pattern := tests.selectByTag("release")
	if !slices.Equal(packages, []string{"b"}) || pattern != "^(FuzzParse|TestSlow)$" {
		t.Errorf("selected %v with pattern %s", packages, pattern)
	}
	if tag := tests[testID{"a", "TestUnit"}]; tag != "" {
		t.Errorf("a unit test has the tag %q, so it could be retried", tag)
	}
}
