//go:build release

package e2e

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"hacluster/test/lab"
)

// mountLoopDisks gives each member a data file system that can be frozen.
func mountLoopDisks(l *lab.Lab) error { return mountLoopDisksAt(l, "var/lib") }

// mountLoopDisksAt mounts an ext4 file system on a directory of each member. The lab unmounts them.
func mountLoopDisksAt(l *lab.Lab, dir string) error {
	for _, node := range members {
		out, err := exec.Command("sh", "-c", `mkdir -p "$1" && mkfs.ext4 -q "$0" 256M && mount -o loop "$0" "$1"`,
			l.Node(node).Path("disk"), l.Node(node).Path(dir)).CombinedOutput()
		if err != nil {
			return fmt.Errorf("making a disk for %s: %w: %s", node, err, out)
		}
	}
	return nil
}

// hangDisk blocks all writes to a node's data disk. Blocked writers cannot be killed, so a separate shell
// thaws the disk even if the test process dies.
func (f *fixture) hangDisk(node string) (thaw func()) {
	cmd := exec.Command("setsid", "sh", "-c", `fsfreeze -f "$0" && echo && { read -r _; fsfreeze -u "$0"; }`,
		f.Lab.Node(node).Path("var", "lib"))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	f.must(err)
	out, err := cmd.StdoutPipe()
	f.must(err)
	f.must(cmd.Start())
	thaw = sync.OnceFunc(func() {
		in.Close()
		f.must(cmd.Wait())
	})
	f.t.Cleanup(thaw)
	_, err = bufio.NewReader(out).ReadByte()
	f.must(err)
	return thaw
}

// While the standby's disk hangs, its vote must not count toward the failure tolerance, and the service must
// still recover from a crash on the owner (L1, S1).
func TestHungDiskOnStandby(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		t.Skip("needs loop devices:", err)
	}
	f := newFixture(t, Options{Prepare: mountLoopDisks})
	start := time.Now()
	owner, standby := f.waitDistinctOwnerAndLeader()
	thaw := f.hangDisk(standby)
	// docs/concepts/timing.md allows 7 s more than usual. The rest is for the start of the service.
	f.expectOutageWithin("the owner's service killed", 10*time.Second, func() { f.killProcesses(owner, "/testservice") })
	f.eventually("no voter may fail", func() (bool, string) {
		st, err := f.Status(f.ctx)
		return err == nil && slices.Contains(st.Quorum.Unreliable, standby) && st.Quorum.FailureTolerance() == 0,
			fmt.Sprintf("%+v, %v", st.Quorum, err)
	})
	thaw()
	f.mustBeReady()
	f.expectNoSplitBrain(start)
}
