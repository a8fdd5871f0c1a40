package java

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/proc"
)

// SIGQUIT ends a process without a handler for it, such as a JVM with -Xrs.
func TestOnlyAProcessThatCatchesTheSignalIsAsked(t *testing.T) {
	for mask, want := range map[string]bool{"2000000101005ccf": true, "2000000101005ccb": false, "": false} {
		if got := catches("Name:\tjava\nSigCgt:\t"+mask+"\n", unix.SIGQUIT); got != want {
			t.Errorf("signals %q: got %v", mask, got)
		}
	}
	other := exec.Command("sleep", "60")
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Process.Kill(); _ = other.Wait() }()
	if j := FindJVM([]int{other.Process.Pid, os.Getpid()}); j != nil {
		t.Errorf("%+v is no JVM", j)
	}
}

// fakeJVM answers at the socket of a JVM.
func fakeJVM(t *testing.T, answer string) *JVM {
	t.Helper()
	root := t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "tmp"), 0o755); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", filepath.Join(root, "tmp/.java_pid7"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			asked := make([]string, 5)
			r := bufio.NewReader(c)
			for i := range asked {
				asked[i], _ = r.ReadString(0)
			}
			if answer == "" { // hangs until the other side gives up
				_, _ = io.Copy(io.Discard, c)
			}
			fmt.Fprintf(c, answer, strings.ReplaceAll(strings.Join(asked, ""), "\x00", "|"))
			c.Close()
		}
	}()
	me, err := proc.Identify(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	return &JVM{ID: me, inner: "7", root: root}
}

func TestAJVMIsAskedAsJcmdDoes(t *testing.T) {
	if got, err := fakeJVM(t, "0\nasked %s").Execute(t.Context(), "jcmd", "GC.heap_info"); err != nil ||
		got != "asked 1|jcmd|GC.heap_info|||" {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := fakeJVM(t, "101\nno %s").Execute(t.Context(), "threaddump"); err == nil ||
		!strings.Contains(err.Error(), "refuses threaddump") {
		t.Error(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := fakeJVM(t, "").Execute(ctx, "threaddump"); err == nil || !strings.Contains(err.Error(), "does not answer") {
		t.Error(err)
	}
}

// Whoever runs a JVM can have its /tmp lead to a folder where only root may write.
func TestNoFileIsMadeWhereTheUserOfTheJVMMayNotWrite(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root could make one")
	}
	process, other := t.TempDir(), t.TempDir()
	root := filepath.Join(process, "root")
	if err := errors.Join(os.Chown(process, 1, 1), os.Mkdir(root, 0o755),
		os.Symlink(other, filepath.Join(root, "tmp"))); err != nil {
		t.Fatal(err)
	}
	for mode, want := range map[os.FileMode]int{0o755: 0, 0o777: 1} {
		if err := os.Chmod(other, mode); err != nil {
			t.Fatal(err)
		}
		remove, err := (&JVM{inner: "7", root: root}).attach()
		made, _ := os.ReadDir(other)
		remove()
		if left, _ := os.ReadDir(other); len(made) != want || len(left) != 0 || (err == nil) != (want == 1) {
			t.Errorf("mode %o: made %v, left %v, %v", mode, made, left, err)
		}
	}
}
