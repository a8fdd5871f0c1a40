//go:build integration

package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"hacluster/internal/base/clock"
	"hacluster/internal/manage/api"
)

func TestApplyRefusesMissingFenceAgent(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	_, err := d.Node.backend.Applier.Apply(t.Context(), api.ApplyRequest{Config: d.raft.State().ConfigText +
		"\n[[fence]]\nname = \"strip\"\nagent = \"fence_nowhere\"\nnodes = { b = { plug = \"b\" } }\n"})
	var refused *api.Error
	if !errors.As(err, &refused) || refused.Code != api.CodeRefused || len(refused.Details) != 1 ||
		!strings.Contains(refused.Details[0], "Install the package fence-agents") {
		t.Errorf("%v: %+v", err, refused)
	}
}

// slowAgent is a fence agent that hangs in every action except metadata.
const slowAgent = `#!/bin/sh
grep -qx action=metadata || exec sleep 60
echo '<resource-agent name="fence_slow"><parameters><parameter name="plug"/></parameters>'
echo '<actions><action name="on"/><action name="off"/><action name="reboot"/><action name="status"/></actions>'
echo '</resource-agent>'
`

// A command to a fence device cannot be canceled, so the node may lose power even though it is up.
func TestNodeBeingFencedDoesNotCountForQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	agent := filepath.Join(t.TempDir(), "fence_slow")
	// A parallel test that forks while the file is open for writing would make its execution fail with ETXTBSY.
	syscall.ForkLock.RLock()
	err := os.WriteFile(agent, []byte(slowAgent), 0o755)
	syscall.ForkLock.RUnlock()
	if err != nil {
		t.Fatal(err)
	}
	// There is no group, because its owner would transfer the leadership, which cancels a fence operation.
	c.mustWrite(api.ApplyRequest{Config: fmt.Sprintf("name = \"lab\"\n[[fence]]\nname = \"strip\"\n"+
		"agent = %q\ntimeout = \"60s\"\nnodes = { a = { plug = \"a\" }, b = { plug = \"b\" } }\n", agent)})
	c.waitAllVoting()
	leader, other := c.leader(), "a"
	if leader.name == other {
		other = "b"
	}
	var request sync.WaitGroup
	t.Cleanup(request.Wait)
	request.Go(func() {
		// The request is refused until the leader has examined the new device. After that it blocks.
		for clock.Sleep(t.Context(), pollInterval) {
			leader.client.Write(t.Context(), api.FenceRequest{Node: other})
		}
	})
	c.waitFor("it is being fenced, and the vote of the witness is needed", func() error {
		st, err := leader.client.Status(t.Context())
		if n, _ := st.FindNode(other); err != nil || !slices.Contains(n.Flags, api.FlagBeingFenced) ||
			!st.ShutdownLosesQuorum("w") {
			return fmt.Errorf("%v: %+v, %+v", err, n.Flags, st.Quorum)
		}
		return nil
	})
	_, err = c.write(api.RemoveNodeRequest{Node: "w", Force: true})
	wantRefusal(t, err, api.CodeRefused, "node "+other+" is being fenced", "keep had running on w")
	token := c.mustWrite(api.TokenRequest{Rejoin: "w"}).Token
	_, _, _, err = c.nodes["w"].requestJoinVia(leader, token, "w")
	wantRefusal(t, err, api.CodeRefused, "node "+other+" is being fenced", "keep had running on w")
}
