package java

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
)

// SIGQUIT kills a process that has no handler for it, such as a JVM with -Xrs.
func TestSIGQUITNeedsAHandler(t *testing.T) {
	for mask, want := range map[string]bool{"2000000101005ccf": true, "2000000101005ccb": false, "": false} {
		if got := catchesSignal("Name:\tjava\nSigCgt:\t"+mask+"\n", unix.SIGQUIT); got != want {
			t.Errorf("signals %q: got %v", mask, got)
		}
	}
	other := exec.Command("sleep", "60")
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Process.Kill(); _ = other.Wait() }()
	if j := FindJVM([]int{other.Process.Pid, os.Getpid()}, ""); j != nil {
		t.Errorf("%+v is no JVM", j)
	}
}

// fakeJVM serves an attach socket. answer is a format string that receives the request. If it is empty, the JVM calls
// onHang and never responds.
func fakeJVM(t *testing.T, answer string, onHang func()) *JVM {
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
			if answer == "" { // Hang until the client disconnects.
				onHang()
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
	files, err := servicefs.ForProcess(me.PID, "")
	if err != nil {
		t.Fatal(err)
	}
	return &JVM{ID: me, namespacePID: "7", tmp: filepath.Join(root, "tmp"), files: files}
}

func TestAttachProtocol(t *testing.T) {
	if got, err := fakeJVM(t, "0\nasked %s", nil).Execute(t.Context(), "jcmd", "GC.heap_info"); err != nil ||
		got != "asked 1|jcmd|GC.heap_info|||" {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := fakeJVM(t, "101\nno %s", nil).Execute(t.Context(), "threaddump"); err == nil ||
		!strings.Contains(err.Error(), "rejected the command threaddump") {
		t.Error(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := fakeJVM(t, "", cancel).Execute(ctx, "threaddump")
	if err == nil || !strings.Contains(err.Error(), "did not respond") {
		t.Error(err)
	}
}

func TestDumpOfBusyTomcatIsComplete(t *testing.T) {
	const threads, depth = 200, 200
	const frame = "\tat org.springframework.security.web.FilterChainProxy$VirtualFilterChain.doFilter(FilterChainProxy.java:374)\n"
	got, err := fakeJVM(t, "0\n%s"+strings.Repeat(frame, threads*depth), nil).Execute(t.Context(), "threaddump")
	if frames := strings.Count(got, frame); err != nil || frames != threads*depth {
		t.Errorf("%d frames (%v)", frames, err)
	}
}
