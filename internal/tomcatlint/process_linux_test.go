//go:build integration

package tomcatlint

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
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
		found := len(findTomcats([]Service{{PIDs: []int{java.Process.Pid}}})) > 0
		end.Close()
		_ = java.Wait()
		if found != (flags == 0) {
			t.Errorf("%s is found: %t", base, found)
		}
	}
}
