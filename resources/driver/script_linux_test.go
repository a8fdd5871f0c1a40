package driver

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// newTestScript returns a driver for three shell commands, and the temporary directory that %D stands for in
// them.
func newTestScript(t *testing.T, start, stop, status string) (*scriptDriver, string) {
	t.Helper()
	dir := t.TempDir()
	sh := func(cmd string) []string { return []string{"sh", "-c", strings.ReplaceAll(cmd, "%D", dir)} }
	d, err := New(resources.Spec{Exclusive: true, Group: "g", Name: "s",
		Kind: resources.KindScript, StateDir: t.TempDir(), Start: sh(start), Stop: sh(stop), Status: sh(status),
		Env: map[string]string{"COLOUR": "turquoise", "DEBUG": "1"}, StatusInterval: 10 * time.Millisecond},
		drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	return d.(*scriptDriver), dir
}

const (
	touchUp  = `echo "$HAD_EPOCH $HAD_GROUP $HAD_RESOURCE $COLOUR" > %D/up`
	removeUp = `rm -f %D/up`
	checkUp  = `test -f %D/up || exit 3`
)

func TestScriptStartsAndStopsWithEpochAndConfirmation(t *testing.T) {
	d, dir := newTestScript(t, touchUp, removeUp, checkUp)
	drivertest.WantStatus(t, d, false, false)
	drivertest.MustStart(t, d)
	drivertest.WantStatus(t, d, true, false)
	if b, _ := os.ReadFile(filepath.Join(dir, "up")); string(b) != "7 g s turquoise\n" {
		t.Fatalf("environment: got %q", b)
	}
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
	drivertest.WantStatus(t, d, false, false)
}

func TestScriptStatusCodes(t *testing.T) {
	for code, want := range map[string]struct {
		running, failed bool
		err             string
	}{
		"0": {running: true}, "1": {failed: true}, "2": {failed: true}, "3": {}, "7": {},
		"4":                              {err: "exit status 4: output: who knows"},
		"77":                             {err: "exit status 77"},
		"0; kill -9 $$":                  {err: "killed by SIGKILL"},
		"0; exec /nonexistent/x 2>&1 #'": {err: "exit status 127"},
	} {
		t.Run(code, func(t *testing.T) {
			cmd := "echo who knows; exit " + code
			if rest, ok := strings.CutPrefix(code, "0; "); ok {
				cmd = rest
			}
			d, _ := newTestScript(t, touchUp, removeUp, cmd)
			st, err := d.Status(context.Background())
			if want.err != "" {
				drivertest.WantError(t, err, nil, want.err)
				return
			}
			if err != nil || st.Running != want.running || st.Failed != want.failed {
				t.Fatalf("got %+v, %v, want %+v", st, err, want)
			}
		})
	}
}

func TestScriptErrorCarriesTheEndOfItsOutput(t *testing.T) {
	d, _ := newTestScript(t,
		`i=0; while [ $i -lt 3000 ]; do echo "line $i"; i=$((i+1)); done; echo no such disk >&2; exit 5`, removeUp, checkUp)
	err := d.Start(context.Background(), 1)
	drivertest.WantError(t, err, nil, "line 2999 no such disk")
	if n := len(err.Error()); n > proc.TailLimit+200 {
		t.Fatalf("error has %d bytes", n)
	}
}

func TestScriptWatchWakesOnlyAtChanges(t *testing.T) {
	d, dir := newTestScript(t, touchUp, removeUp, checkUp)
	wakes := drivertest.Watch(t, d)
	<-wakes // The first result always wakes.
	select {
	case <-wakes:
		t.Fatal("a wake without a change")
	case <-time.After(100 * time.Millisecond):
	}
	if err := os.WriteFile(filepath.Join(dir, "up"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	select {
	case <-wakes:
	case <-time.After(10 * time.Second):
		t.Fatal("no wake")
	}
}

// L1: a node that lacks a script cannot run its group and must be able to release it. A start that executed
// nothing needs no confirmed kill.
func TestMissingScriptIsStoppedAndIneligible(t *testing.T) {
	job, run := filepath.Join(t.TempDir(), "job"), t.TempDir()
	spec := resources.Spec{Exclusive: true, Group: "g", Name: "s", Kind: resources.KindScript, StateDir: t.TempDir(),
		RunDir: run, Start: []string{job, "start"}, Stop: []string{job, "stop"}, Status: []string{job, "status"},
		KillTimeout: 30 * time.Second}
	open := func() resources.Driver {
		d, err := New(spec, drivertest.Log(t))
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	absent := func(why string) {
		t.Helper()
		d := open()
		st, err := d.Status(t.Context())
		if err != nil || st.Running || st.Leftovers ||
			!strings.Contains(st.Ineligible, why) || !strings.Contains(st.Ineligible, job) {
			t.Fatalf("status: %+v, %v, want ineligible: %s", st, err, why)
		}
		drivertest.WantError(t, d.Start(t.Context(), 1), nil, why)
		if err := errors.Join(d.Stop(t.Context(), 1), d.Kill(t.Context())); err != nil {
			t.Fatal(err)
		}
	}
	absent("does not exist")
	program := "#!/bin/sh\ncase $1 in start) touch up;; stop) rm -f up;; status) test -f up || exit 3;; esac\n"
	spec.Dir = t.TempDir()
	if err := os.WriteFile(job, []byte(program), 0o644); err != nil {
		t.Fatal(err)
	}
	absent("is not executable")
	if err := os.Chmod(job, 0o755); err != nil {
		t.Fatal(err)
	}
	drivertest.MustStart(t, open())
	if err := os.Rename(job, job+".away"); err != nil {
		t.Fatal(err)
	}
	// S2: the next agent and the supervisor must also assume that a started service may be running.
	if st, err := open().Status(t.Context()); err == nil {
		t.Fatalf("a started service without its status command: %+v", st)
	}
	drivertest.WantError(t, open().Kill(t.Context()), nil, job+": no such file or directory; restore the status command")
	if err := os.Rename(job+".away", job); err != nil {
		t.Fatal(err)
	}
	if err := open().Stop(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(job); err != nil {
		t.Fatal(err)
	}
	absent("does not exist") // The service was last seen stopped.
}
