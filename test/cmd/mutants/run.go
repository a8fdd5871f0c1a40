package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// testMutant runs the mutant's tests on the original code, where they must pass, and then on the mutated
// code, where they must fail. It returns the names of the failed tests and their output. It returns an error
// if the mutant survived or could not be tested.
func testMutant(ctx context.Context, m mutant) (caughtBy, output string, err error) {
	overlay, err := m.writeOverlay()
	if err != nil {
		return "", "", err
	}
	defer os.RemoveAll(filepath.Dir(overlay))
	var failures []string
	for _, c := range m.tests {
		result := c.test(ctx, "")
		if result.err == nil && (len(result.failed) > 0 || result.passed == 0) {
			result.err = errors.New("it does not pass")
		}
		if result.err != nil {
			return "", result.output, fmt.Errorf("%s on the original code: %w\n%s", c, result.err, result.output)
		}
		result = c.test(ctx, overlay)
		output += result.output
		if result.err != nil {
			return "", output, result.err
		}
		if len(result.failed) == 0 {
			return "", output, fmt.Errorf("%s passes without the safeguard", c)
		}
		failures = append(failures, c.pkg+" "+strings.Join(result.failed, ", "))
	}
	return strings.Join(failures, "; "), output, nil
}

// writeOverlay writes the mutated source into a new temporary directory and returns the path of a file for
// `go test -overlay`.
func (m mutant) writeOverlay() (string, error) {
	text, err := m.apply(".")
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "mutant-")
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "weakened.go")
	list, err := json.Marshal(map[string]map[string]string{"Replace": {m.file: file}})
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, errors.Join(err, os.WriteFile(file, []byte(text), 0o600), os.WriteFile(overlay, list, 0o600))
}

// testResult is the outcome of one `go test` run.
type testResult struct {
	passed int      // number of top-level tests
	failed []string // names of top-level tests
	output string
	err    error // set if the tests could not run
}

// test runs the selected tests, on the original code if overlay is empty. A mutant that makes a test hang
// counts as caught when the timeout expires.
func (c command) test(ctx context.Context, overlay string) testResult {
	args := []string{"test", "-json", "-tags=integration,release", "-failfast", "-vet=off", "-ldflags=-s -w",
		"-timeout=3m", "-run=" + c.run, "./" + c.pkg}
	if overlay != "" {
		args = append([]string{"test", "-overlay", overlay}, args[1:]...)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", append(args, strings.Fields(c.args)...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	result := parseEvents(out)
	if err != nil && (len(result.failed) == 0 || ctx.Err() != nil) {
		result.err = errors.Join(result.err, fmt.Errorf("%w: %s", err, stderr.Bytes()))
	}
	return result
}

// parseEvents reads the output of `go test -json`.
func parseEvents(events []byte) (result testResult) {
	for line := range bytes.Lines(events) {
		var e struct{ Action, Test, Output string }
		if err := json.Unmarshal(line, &e); err != nil {
			result.err = fmt.Errorf("reading the events of a test: %w", err)
			return result
		}
		result.output += e.Output
		switch {
		case e.Action == "build-fail":
			result.err = errors.New("it does not compile:\n" + result.output)
			return result
		case strings.Contains(e.Test, "/"):
		case e.Action == "pass" && e.Test != "":
			result.passed++
		case e.Action == "fail" && e.Test != "":
			result.failed = append(result.failed, e.Test)
		case e.Action == "fail" && len(result.failed) == 0: // The test binary crashed or timed out.
			result.failed = append(result.failed, e.Test)
		}
	}
	return result
}
