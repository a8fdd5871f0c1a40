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

// mountLoopDisks gives each member a data file system that can be frozen. The lab unmounts them.
func mountLoopDisks(l *lab.Lab) error {
	for _, node := range Nodes[:2] {
		out, err := exec.Command("sh", "-c", `mkdir -p "$1" && mkfs.ext4 -q "$0" 128M && mount -o loop "$0" "$1"`,
			l.Node(node).Path("disk"), l.Node(node).Path("var", "lib")).CombinedOutput()
		if err != nil {
			return fmt.Errorf("making a disk for %s: %w: %s", node, err, out)
		}
	}
	return nil
}

// hangDisk blocks all writes to a node's data disk. Blocked writers cannot be killed, so a separate shell
// thaws the disk even if the test process dies.
func (r *fixture) hangDisk(node string) (thaw func()) {
	cmd := exec.Command("setsid", "sh", "-c", `fsfreeze -f "$0" && echo && { read -r _; fsfreeze -u "$0"; }`,
		r.Lab.Node(node).Path("var", "lib"))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	r.must(err)
	out, err := cmd.StdoutPipe()
	r.must(err)
	r.must(cmd.Start())
	thaw = sync.OnceFunc(func() {
		in.Close()
		r.must(cmd.Wait())
	})
	r.t.Cleanup(thaw)
	_, err = bufio.NewReader(out).ReadByte()
	r.must(err)
	return thaw
}

// While the standby's disk hangs, its vote must not count toward the failure tolerance, and the service must
// still recover from a crash on the owner (L1, S1).
func TestHungDiskOnStandby(t *testing.T) {
	beside(t)
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		t.Skip("needs loop devices:", err)
	}
	r := &trial{fixture: newFixture(t, Options{Prepare: mountLoopDisks})}
	start := time.Now()
	owner, standby := r.waitDistinctOwnerAndLeader()
	thaw := r.hangDisk(standby)
	// docs/failures.md allows 7 s more than usual. The rest is for the start of the service.
	r.expectOutageWithin("the owner's service killed", 10*time.Second, func() { r.killProcesses(owner, "/testservice") })
	r.eventually("no voter may fail", func() (bool, string) {
		st, err := r.Status(r.ctx)
		return err == nil && slices.Contains(st.Quorum.Closed, standby) && st.Quorum.FailureTolerance() == 0,
			fmt.Sprintf("%+v, %v", st.Quorum, err)
	})
	thaw()
	r.must(r.WaitReady(r.ctx))
	r.expectNoSplitBrain(start)
}
