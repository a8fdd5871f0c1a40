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

// mountLoopDisks gives the data of each member a file system that can be frozen. The lab unmounts it.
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

// hangDisk makes every write of a node wait. No signal ends such a writer, so a shell thaws the disk also when this
// process dies.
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

// TestHungDiskOnStandby: its vote is no reserve, and the group is served when the owner's service dies, too.
func TestHungDiskOnStandby(t *testing.T) { // L1, S1
	beside(t)
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		t.Skip("needs loop devices:", err)
	}
	r := &trial{fixture: newFixture(t, Options{Prepare: mountLoopDisks})}
	start := time.Now()
	owner, standby := r.waitDistinctOwnerAndLeader()
	thaw := r.hangDisk(standby)
	// docs/failures.md: 7 s more than without that fault, and the start of the service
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
