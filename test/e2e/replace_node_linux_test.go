//go:build release

package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// The standby is replaced by an empty machine with the same name. A normal join must be refused with
// instructions that work.
func TestReplacementMachineReusesNodeName(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{})
	owner, _ := f.waitDistinctOwnerAndLeader()
	gone := OtherMember(owner)
	n := f.Lab.Node(gone)
	f.must(n.KillAll())
	f.waitAgentExit(gone)
	for _, dir := range []string{n.Path("etc"), n.Path("var"), n.Path("run")} {
		f.must(os.RemoveAll(dir))
	}
	join := []string{"join", f.addr(owner), "--name", gone, "--address", f.addr(gone), "--dir", n.Path("etc", "had"),
		"--data-dir", n.Path("var", "lib", "had")}
	token, err := f.createJoinToken(f.ctx, "member")
	f.must(err)
	f.expectRefusal("hactl token --rejoin "+gone, gone, append(join, "--token", token)...)
	f.expectRefusal("hactl token --rejoin NODE", gone, "node", "rejoin", f.addr(owner))
	file := n.Path("token")
	f.must(os.WriteFile(file, []byte(f.rejoinToken(owner, gone)+"\n"), 0o600))
	f.eventually("it is let in once its former self has been silent for a moment", func() (bool, string) {
		_, err := f.Hactl(f.ctx, gone, append(join, "--token-file", file)...)
		return err == nil, fmt.Sprint(err)
	})
	since := time.Now()
	f.must(f.StartAgent(gone))
	f.waitVoters(3)
	t.Logf("FIGURE a new machine votes under the old name %s after its agent started",
		time.Since(since).Round(time.Millisecond))
}
