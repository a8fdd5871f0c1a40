package fence

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"testing"
)

func TestAgentDescendantsAreKilledWhenCallerDies(t *testing.T) {
	if script := os.Getenv("RUNS_AN_AGENT"); script != "" {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
		cmd.Stdin, cmd.Stdout = os.Stdin, os.Stdout
		if err := runAndKillDescendants(cmd, nil); err != nil {
			t.Fatal(err)
		}
		return
	}
	begin := func(script string) (*os.Process, io.Closer, *bufio.Reader) {
		had := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		had.Env = append(os.Environ(), "RUNS_AN_AGENT="+script)
		in, _ := had.StdinPipe()
		pipe, _ := had.StdoutPipe()
		if err := had.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = had.Wait() })
		out := bufio.NewReader(pipe)
		if line, err := out.ReadString('\n'); line != "runs\n" {
			t.Fatalf("%q, %v", line, err)
		}
		return had.Process, in, out
	}
	_, goOn, other := begin("echo runs; cat && echo off")
	for _, shell := range []string{"sh", "setsid sh"} {
		had, _, out := begin(shell + " -c 'echo runs; sleep 10 && echo off'; exit $?")
		_ = had.Kill()
		if result, _ := io.ReadAll(out); len(result) > 0 { // ReadAll returns when all descendants have exited.
			t.Errorf("%s has gone on: %q", shell, result)
		}
	}
	goOn.Close()
	if line, err := other.ReadString('\n'); line != "off\n" {
		t.Errorf("the run of another process: %q, %v", line, err)
	}
}
