//go:build integration

package agent

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// This follows the manual for removing one of two voters: drain, then remove by force. While a group has an
// owner, the new leader must wait before it changes the voters.
func TestRemoveOneOfTwoVoters(t *testing.T) { removeLeaderOfTwo(t, "dynamic_quorum = false\n") }

func TestRemoveOnlyVoter(t *testing.T) { removeLeaderOfTwo(t, "") }

func removeLeaderOfTwo(t *testing.T, settings string) {
	t.Parallel()
	c := startCluster(t, "a", "b")
	c.mustWrite(api.ApplyRequest{Config: settings + c.webConfig("")})
	c.waitFor("the group has an owner", func() error {
		if c.state().Groups["web"].Owner == "" {
			return errors.New("it has none")
		}
		return nil
	})
	removed, remaining := c.leader().name, c.follower()
	c.mustWrite(api.DrainRequest{Node: removed})
	c.waitFor("it is removed", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := remaining.client.Write(ctx, api.RemoveNodeRequest{Node: removed, Force: true})
		return err
	})
	c.waitFor("the other one decides alone", func() error {
		_, err := remaining.client.Write(t.Context(), api.PauseRequest{Node: remaining.name})
		return err
	})
}

// The manual has the same removal procedure for all nodes, and a drained member is usually the leader.
func TestRemoveLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "c")
	c.waitAllVoting()
	removed, remaining := c.leader().name, c.follower()
	c.waitFor("it is removed", func() error {
		_, err := remaining.client.Write(t.Context(), api.RemoveNodeRequest{Node: removed, Force: true})
		if err != nil && !api.AsError(err).Retryable && api.AsError(err).Code == api.CodeRefused {
			t.Fatal(err)
		}
		if _, member := remaining.agent.raft.State().Nodes[removed]; member {
			return fmt.Errorf("it is a member: %v", err)
		}
		return nil
	})
}

// A failed drain is easy to overlook, and the next step in the manual uses --force.
func TestRemoveRefusesRunningOwner(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "c")
	c.waitAllVoting()
	removed := c.follower().name
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("") + fmt.Sprintf("possible_owners = [%q]\n", removed)})
	c.waitFor("the group has its owner", func() error {
		if g := c.state().Groups["web"]; g.Owner != removed || g.Phase != cluster.PhaseOwned {
			return fmt.Errorf("%+v", g)
		}
		return nil
	})
	remove := api.RemoveNodeRequest{Node: removed, Force: true}
	_, err := c.write(remove)
	wantRefusal(t, err, api.CodeRefused, "is up and owns group web", "hactl group offline web")
	// An owner that is unreachable only briefly is not removed either.
	answer, leader := make(chan error, 1), c.leader()
	c.nodes[removed].breaker.set(true)
	go func() {
		_, err := leader.client.Write(t.Context(), remove)
		answer <- err
	}()
	c.waitFor("it has been silent for longer than a lease", func() error {
		if silent, _, _, _ := leader.agent.controller.NodeReports(); silent[removed] < 1500*time.Millisecond &&
			len(answer) == 0 {
			return fmt.Errorf("for %v", silent[removed])
		}
		return nil
	})
	c.nodes[removed].breaker.set(false)
	wantRefusal(t, <-answer, api.CodeRefused, "is up and owns group web", "drain")
	c.mustWrite(api.GroupStateRequest{Offline: true, Group: "web"})
	c.waitFor("it is removed", func() error {
		_, err := c.write(remove)
		return err
	})
}
