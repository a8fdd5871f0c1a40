package proc

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"
)

func TestRunKillsProgramWhenParentExits(t *testing.T) {
	if os.Getenv("RUNS_A_PROGRAM") != "" {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", "echo runs; exec sleep 30")
		cmd.Stdout = os.Stdout
		t.Fatal(Run(cmd))
	}
	parent := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	parent.Env = append(os.Environ(), "RUNS_A_PROGRAM=1")
	out, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	defer parent.Wait()
	line, err := bufio.NewReader(out).ReadString('\n')
	_ = parent.Process.Kill()
	if line != "runs\n" {
		t.Fatalf("%q, %v", line, err)
	}
	killed := time.Now()
	_, _ = io.Copy(io.Discard, out) // EOF means that all writers have exited.
	if time.Since(killed) > 15*time.Second {
		t.Error("the program has outlived its parent")
	}
}

// Commands such as `su -c` and `timeout` leave the process group.
func TestRunKillsDescendantsOutsideProcessGroup(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd := exec.CommandContext(ctx, "sh", "-c", "setsid sh -c 'sleep 30 & echo runs; wait'; echo goes on")
	cmd.Stdout = in
	go func() {
		defer in.Close()
		_ = Run(cmd)
	}()
	lines := bufio.NewReader(out)
	if line, err := lines.ReadString('\n'); line != "runs\n" {
		t.Fatalf("%q, %v", line, err)
	}
	cancel()
	_ = out.SetReadDeadline(time.Now().Add(15 * time.Second))
	if rest, err := io.ReadAll(lines); err != nil || len(rest) > 0 { // EOF means that all writers have exited.
		t.Errorf("something has outlived the program: %q, %v", rest, err)
	}
}

func TestPIDRangeWrapsAround(t *testing.T) {
	for ids, want := range map[[3]int]bool{{500, 500, 600}: true, {500, 600, 600}: true, {500, 499, 600}: false,
		{500, 601, 600}: false, {500, 900, 310}: true, {500, 310, 310}: true, {500, 400, 310}: false} {
		if inPIDRange(ids[0], ids[1], ids[2]) != want {
			t.Errorf("%v: %v", ids, !want)
		}
	}
}
