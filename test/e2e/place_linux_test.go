//go:build release

package e2e

import (
	"os"
	"strings"
	"testing"
	"time"
)

// The standby is replaced by an empty machine with the same name. A normal join must be refused with
// instructions that work.
func TestReplacementMachineReusesNodeName(t *testing.T) {
	beside(t)
	r := newFixture(t, Options{})
	owner, _ := r.waitDistinctOwnerAndLeader()
	gone := OtherMember(owner)
	n := r.Lab.Node(gone)
	r.must(n.KillAll())
	r.waitAgentExit(gone)
	for _, dir := range []string{n.Path("etc"), n.Path("var"), n.Path("run")} {
		r.must(os.RemoveAll(dir))
	}
	join := []string{"join", r.addr(owner), "--name", gone, "--address", r.addr(gone), "--dir", n.Path("etc", "had"),
		"--data-dir", n.Path("var", "lib", "had")}
	token, err := r.createJoinToken(r.ctx, "member")
	r.must(err)
	r.expectRefusal("hactl token --rejoin "+gone, gone, append(join, "--token", token)...)
	r.expectRefusal("hactl token --rejoin NODE", gone, "node", "rejoin", r.addr(owner))
	file := n.Path("token")
	r.must(os.WriteFile(file, []byte(r.rejoinToken(owner, gone)+"\n"), 0o600))
	r.eventually("it is let in once its former self has been silent for a moment", func() (bool, string) {
		_, err := r.Hactl(r.ctx, gone, append(join, "--token-file", file)...)
		return err == nil, strings.TrimSpace(errorText(err))
	})
	since := time.Now()
	r.must(r.StartAgent(gone))
	r.waitVoters(3)
	t.Logf("FIGURE a new machine votes under the old name %s after its agent started",
		time.Since(since).Round(time.Millisecond))
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
