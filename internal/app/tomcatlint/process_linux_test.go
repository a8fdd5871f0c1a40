//go:build integration

package tomcatlint

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"hacluster/internal/base/testutil"
)

// The ports and paths of a Tomcat in a container do not apply to the host.
func TestTomcatInOtherNetworkNamespaceIsIgnored(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for base, flags := range map[string]uintptr{"/here": 0, "/there": syscall.CLONE_NEWNET} {
		java := exec.Command("/bin/sh")
		java.Args = []string{"java", "-c", "read end", "-Dcatalina.base=" + base}
		java.SysProcAttr = &syscall.SysProcAttr{Cloneflags: flags}
		end, err := java.StdinPipe()
		if err == nil {
			err = java.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		// Start can return before the kernel has set up the command line.
		testutil.Eventually(t, "the process has its command line", func() bool {
			line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", java.Process.Pid))
			return strings.Contains(string(line), base)
		})

		found := len(findTomcats([]Service{{PIDs: []int{java.Process.Pid}}})) > 0
		end.Close()
		_ = java.Wait()
		if found != (flags == 0) {
			t.Errorf("%s is found: %t", base, found)
		}
	}
}
