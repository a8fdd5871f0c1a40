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

// judge runs the tests of a mutant, each after the same test on the sound code. It returns what failed, and all that
// the tests printed. An error says that the mutant survived, or why it cannot be judged.
func judge(ctx context.Context, m mutant) (by, output string, err error) {
	overlay, err := m.overlay()
	if err != nil {
		return "", "", err
	}
	defer os.RemoveAll(filepath.Dir(overlay))
	var lost []string
	for _, c := range m.tests {
		v := c.test(ctx, "")
		if len(v.failed) > 0 { // once more: the machine may be busy
			v = c.test(ctx, "")
		}
		if v.err == nil && (len(v.failed) > 0 || v.passed == 0) {
			v.err = errors.New("it does not pass")
		}
		if v.err != nil {
			return "", v.output, fmt.Errorf("%s on the code as it is: %w\n%s", c, v.err, v.output)
		}
		v = c.test(ctx, overlay)
		output += v.output
		if v.err != nil {
			return "", output, v.err
		}
		if len(v.failed) == 0 {
			return "", output, fmt.Errorf("%s does not notice", c)
		}
		lost = append(lost, c.pkg+" "+strings.Join(v.failed, ", "))
	}
	return strings.Join(lost, "; "), output, nil
}

// overlay writes the weakened file, and a list that tells the compiler to take it for the one of the tree.
func (m mutant) overlay() (string, error) {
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

// verdict is what a run of tests said.
type verdict struct {
	passed int      // tests, without their subtests
	failed []string // the same
	output string
	err    error // they did not run
}

// test runs the tests of a command; with an empty overlay on the code as it is, where Go remembers what has passed. A
// mutant that hangs is caught by the time limit.
func (c command) test(ctx context.Context, overlay string) verdict {
	args := []string{"test", "-json", "-vet=off", "-ldflags=-s -w", "-timeout=3m", "-run=" + c.run, "./" + c.pkg}
	if overlay != "" {
		args = append([]string{"test", "-overlay", overlay}, args[1:]...)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "go", append(args, strings.Fields(c.args)...)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	v := read(out)
	if err != nil && (len(v.failed) == 0 || ctx.Err() != nil) {
		v.err = errors.Join(v.err, fmt.Errorf("%w: %s", err, stderr.Bytes()))
	}
	return v
}

// read reads the events of go test (go doc test2json).
func read(events []byte) (v verdict) {
	for line := range bytes.Lines(events) {
		var e struct{ Action, Test, Output string }
		if err := json.Unmarshal(line, &e); err != nil {
			v.err = fmt.Errorf("reading the events of a test: %w", err)
			return v
		}
		v.output += e.Output
		switch {
		case e.Action == "build-fail":
			v.err = errors.New("it does not compile:\n" + v.output)
			return v
		case strings.Contains(e.Test, "/"):
		case e.Action == "pass" && e.Test != "":
			v.passed++
		case e.Action == "fail" && e.Test != "" || e.Action == "fail" && len(v.failed) == 0: // the test binary ended
			v.failed = append(v.failed, e.Test)
		}
	}
	return v
}
