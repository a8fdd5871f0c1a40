package notify

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
)

// The states of the owner of the group web.
var (
	ownerHealthy    = QuorumStatus{HasQuorum: true, Lease: time.Second, Owned: []string{"web"}}
	ownerLeaderless = QuorumStatus{Lease: time.Second, Owned: []string{"web"}}
	ownerStopped    = QuorumStatus{Owned: []string{"web"}, Unavailable: []string{"web"}}
	ownerRestarting = QuorumStatus{HasQuorum: true, Lease: time.Second, Owned: []string{"web"}, Unavailable: []string{"web"}}
)

// stay gives a node a status and lets time pass.
func (c *fakeCluster) stay(node string, status QuorumStatus, d time.Duration) {
	c.set(func() { c.quorum[node] = status })
	time.Sleep(d)
	synctest.Wait()
}

// expectQuorumMessages checks all messages so far. Each is given as "NODE alert" or "NODE resolved".
func (c *fakeCluster) expectQuorumMessages(want ...string) []Message {
	c.t.Helper()
	sent, _, _ := c.messages()
	var got []string
	for _, m := range sent {
		got = append(got, m.By+map[bool]string{false: " alert", true: " resolved"}[m.Resolved])
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("sent %q, want %q", got, want)
	}
	return sent
}

// startOwner starts node a as a healthy owner that is not the leader.
func startOwner(t *testing.T, receivers ...Receiver) (c *fakeCluster, n *Notifier, stop func()) {
	c = newCluster(t, "ops")
	c.leader, c.quorum["a"] = "b", ownerHealthy
	n, stop = c.startNode("a", receivers...)
	time.Sleep(2500 * time.Millisecond)
	return c, n, stop
}

func TestOwnerAlertsSoonAfterLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outagesOnly := hookReceiver("ops")
		outagesOnly.Events = []Kind{"outage"}
		c, n, stop := startOwner(t, outagesOnly)
		defer stop()
		c.stay("a", ownerLeaderless, 12*time.Second)
		c.expectQuorumMessages()
		c.stay("a", ownerStopped, 10*time.Second)
		c.expectQuorumMessages("a alert")
		c.stay("a", ownerStopped, 100*time.Second)

		c.stay("a", ownerRestarting, 20*time.Second)
		c.stay("a", ownerHealthy, 2*time.Second)
		c.stay("a", ownerStopped, 30*time.Second) // A second loss belongs to the same incident.
		c.expectQuorumMessages("a alert")
		if !n.SentQuorumAlert() {
			t.Error("the report does not mention the alert")
		}

		c.stay("a", ownerHealthy, 15*time.Second)
		c.expectQuorumMessages("a alert", "a resolved")
		if !n.SentQuorumAlert() {
			t.Error("the leader may not have closed its incident yet")
		}
		c.stay("a", ownerHealthy, time.Hour)
		sent := c.expectQuorumMessages("a alert", "a resolved")
		if sent[0].Impact != ImpactAffected || sent[0].DedupKey != sent[1].DedupKey || n.SentQuorumAlert() {
			t.Errorf("unexpected messages %+v", sent)
		}
		if got := sent[1].Downtime; (got - 160*time.Second).Abs() > quorumPollInterval {
			t.Errorf("downtime %v, want 160s", got)
		}
	})
}

// The alert silences the leader, so it must not stay open for a group that is down for another reason.
func TestQuorumAlertEndsAlthoughGroupStaysDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n, stop := startOwner(t, hookReceiver("ops"))
		defer stop()
		c.stay("a", ownerStopped, time.Minute)
		c.stay("a", ownerRestarting, maxRecoveryTime-10*time.Second)
		c.expectQuorumMessages("a alert")
		c.stay("a", ownerRestarting, time.Minute)
		c.expectQuorumMessages("a alert", "a resolved")
		if n.SentQuorumAlert() {
			t.Error("the leader is still silenced")
		}
	})
}

func TestOwnerSendsNoAlert(t *testing.T) {
	for name, play := range map[string]func(*fakeCluster){
		"the lease outlasts the loss": func(c *fakeCluster) { c.stay("a", ownerLeaderless, 11*time.Second) },
		"it finds the leader after a pause": func(c *fakeCluster) {
			c.stay("a", ownerStopped, 3*time.Second)
			c.set(func() { c.paused += time.Hour })
			c.stay("a", ownerStopped, 4*time.Second)
		},
		"it has lost only its lease": func(c *fakeCluster) {
			c.stay("a", QuorumStatus{HasQuorum: true, Owned: []string{"web"}}, time.Hour)
		},
		"it was removed": func(c *fakeCluster) { c.stay("a", QuorumStatus{Removed: true, Owned: []string{"web"}}, time.Hour) },
		"it cannot reach the receiver, so the leader reports the outage": func(c *fakeCluster) {
			c.set(func() { c.downUntil = time.Now().Add(time.Minute) })
			c.stay("a", ownerStopped, time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, n, stop := startOwner(t, hookReceiver("ops"))
				defer stop()
				play(c)
				if n.SentQuorumAlert() {
					t.Error("the leader is silenced")
				}
				c.stay("a", QuorumStatus{HasQuorum: true}, time.Hour)
				c.expectQuorumMessages()
			})
		})
	}
}

// After a boot, the state may name the node as the owner of a group that failed over long ago.
func TestNodeWithoutLeaseWaitsForConfiguredDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		c.leader, c.quorum["a"] = "", ownerStopped
		n, stop := c.startNode("a", hookReceiver("ops"))
		defer stop()
		c.stay("a", ownerStopped, DefaultQuorumAlertDelay-time.Second)
		c.expectQuorumMessages()
		c.stay("a", ownerStopped, time.Hour)
		if sent := c.expectQuorumMessages("a alert"); sent[0].Impact != ImpactUnknown || n.SentQuorumAlert() {
			t.Errorf("unexpected message %+v", sent[0])
		}
		c.stay("a", QuorumStatus{HasQuorum: true}, time.Minute)
		c.expectQuorumMessages("a alert", "a resolved")
	})
}

func TestStandbyLeavesAlertToReachableOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		impatient := hookReceiver("ops")
		impatient.QuorumAlertDelay = 20 * time.Second
		c, owner, stop := startOwner(t, hookReceiver("ops"))
		defer stop()
		_, stopStandby := c.startNode("c", impatient)
		defer stopStandby()
		c.set(func() { c.peer, c.quorum["c"] = owner, QuorumStatus{} })
		c.stay("a", ownerLeaderless, 30*time.Second)
		c.stay("a", ownerStopped, time.Hour)
		c.expectQuorumMessages("a alert")
		c.set(func() { c.peer = nil })
		c.stay("a", ownerStopped, time.Minute)
		c.expectQuorumMessages("a alert", "c alert")
	})
}

// The alert silences the leader for all receivers, so one that missed it must still learn of the outage.
func TestReceiverThatMissedAlertGetsResolution(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, stop := startOwner(t, hookReceiver("ops"), hookReceiver("pager"))
		defer stop()
		c.set(func() { c.unreachablePath = "/pager" })
		c.stay("a", ownerStopped, time.Minute)
		c.stay("a", ownerHealthy, time.Minute)
		c.expectQuorumMessages("a alert", "a resolved")
		c.set(func() { c.unreachablePath = "" })
		c.stay("a", ownerHealthy, time.Hour)
		c.expectQuorumMessages("a alert", "a resolved", "a resolved")
	})
}

// Administrators often restart the agents to restore quorum.
func TestQuorumAlertIsResolvedAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, stop := startOwner(t, hookReceiver("ops"))
		for _, status := range []QuorumStatus{ownerStopped, ownerStopped, ownerHealthy, ownerHealthy} {
			c.stay("a", status, time.Hour)
			stop()
			_, stop = c.startNode("a", hookReceiver("ops"))
		}
		stop()
		if sent := c.expectQuorumMessages("a alert", "a resolved"); sent[0].DedupKey != sent[1].DedupKey {
			t.Errorf("the keys %s and %s differ", sent[0].DedupKey, sent[1].DedupKey)
		}
	})
}

func TestAlertOfSurvivorNamesTheCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, stop := startOwner(t, hookReceiver("ops"))
		defer stop()
		cause := catalog.New(catalog.QuorumWitnessVoteHeld, "node", "a", "other", "b")
		c.stay("a", QuorumStatus{Missing: []string{"b"}, Cause: cause}, 2*DefaultQuorumAlertDelay)
		if alert := c.expectQuorumMessages("a alert")[0]; !strings.Contains(alert.Text, "`hactl cluster force-quorum` on a") {
			t.Errorf("the alert is:\n%s", alert.Text)
		}
	})
}
