package driver

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

func TestNewRejectsInvalidSpec(t *testing.T) {
	for want, s := range map[string]resources.Spec{
		"unit is missing":            {Name: "a", Kind: resources.KindSystemd},
		"unit must be a unit name":   {Name: "a", Kind: resources.KindSystemd, Unit: "../x"},
		"command is missing":         {Name: "a", Kind: resources.KindProcess},
		"state directory is missing": {Name: "a", Kind: resources.KindProcess, Command: []string{"x"}},
		"status is missing":          {Name: "a", Kind: resources.KindScript, Start: []string{"x"}, Stop: []string{"x"}},
		"not available on this operating system": {Name: "a", Kind: resources.KindAddress,
			Address: netip.MustParsePrefix("10.0.0.5/24")},
		"unknown type":         {Name: "a", Kind: "magic"},
		"contain a slash":      {Name: "a/b", Kind: resources.KindScript},
		"the name must not be": {Kind: resources.KindScript},
	} {
		if _, err := New(s, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %q", s, err, want)
		}
	}
}

func TestOCFKillDoesNotWaitForMetadata(t *testing.T) {
	d, ctx := &ocfDriver{}, drivertest.Context(t, time.Second)
	d.metadataMu.Lock() // This simulates a hanging meta-data action.
	defer d.metadataMu.Unlock()
	answered := make(chan time.Duration, 1)
	go func() { answered <- d.actionTimeout(ctx, "monitor", statusTimeout) }()
	select {
	case <-answered:
	case <-time.After(10 * time.Second):
		t.Error("it waits")
	}
}

func TestProcessInvalidPIDFileIsRejected(t *testing.T) {
	d := newTestProcess(t, "wait", nil)
	t.Cleanup(func() { os.Remove(d.stateFile(".pid")) }) // This runs before the cleanup of newTestProcess.
	for text, want := range map[string]string{
		"1234\n": "make sure that the program is not running",
		string(pidRecord{Group: "other", Resource: "app",
			Instance: newInstanceID()}.Marshal()): `belongs to resource "app" of group "other"`,
	} {
		if err := os.WriteFile(d.stateFile(".pid"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		_, err := d.Status(context.Background())
		drivertest.WantError(t, err, nil, want)
		drivertest.WantError(t, d.Start(context.Background(), 1), nil, want)
		drivertest.WantError(t, d.Kill(context.Background()), nil, want)
	}
}

func TestProcessExecFailureLeavesNothing(t *testing.T) {
	for cmd, want := range map[string]string{
		"no-such-program":      "was not found in " + proc.SearchPath,
		"/nonexistent/program": "no such file",
		"/etc/passwd":          "permission denied",
	} {
		d := newTestProcess(t, "wait", func(s *resources.Spec) { s.Command = []string{cmd} })
		drivertest.WantError(t, d.Start(context.Background(), 1), nil, want)
		drivertest.WantStatus(t, d, false, false)
	}
}

func TestProcessMissingProgramIsIneligible(t *testing.T) {
	d, err := New(resources.Spec{Group: "g", Name: "p", Kind: resources.KindProcess, StateDir: t.TempDir(),
		Command: []string{"/nonexistent/program"}}, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	st, err := d.Status(t.Context())
	if err != nil || st.Running || st.Ineligible != "program /nonexistent/program does not exist" {
		t.Fatalf("%+v, %v", st, err)
	}
}
