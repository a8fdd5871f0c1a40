package notify

import (
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// failDiskFor lets the disk of node b fail for a time.
func (c *fakeCluster) failDiskFor(d time.Duration) {
	failure := incident.New(catalog.DiskFailing, incident.Subject{})
	c.set(func() { c.quorum["b"] = QuorumStatus{HasQuorum: true, DiskFailure: failure} })
	time.Sleep(d)
	c.set(func() { delete(c.quorum, "b") })
}

func TestNodeAlertsOnceAboutItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops")
		c.setLeader("")
		n, stop := c.startNode("b", hookReceiver("ops"))
		defer stop()

		c.failDiskFor(20 * time.Second) // A snapshot can freeze the file system for this long.
		time.Sleep(time.Hour)
		for range 3 {
			c.failDiskFor(time.Minute)
			time.Sleep(10 * time.Second)
		}
		if !n.SentDiskAlert() {
			t.Error("the leader would repeat the alert")
		}

		time.Sleep(time.Minute)
		sent, _, _ := c.messages()
		if len(sent) != 2 || sent[0].Resolved || !sent[1].Resolved || sent[0].DedupKey != sent[1].DedupKey {
			t.Errorf("want one alert and its resolution, got %+v", sent)
		}
		if n.SentDiskAlert() {
			t.Error("the leader would stay silent about the next failure")
		}
	})
}

func TestUndeliveredDiskAlertIsLeftToLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "ops", "pager")
		c.unreachablePath = "/pager"
		n, stop := c.startNode("b", hookReceiver("ops"), hookReceiver("pager"))
		defer stop()

		c.failDiskFor(time.Minute)
		if n.SentDiskAlert() {
			t.Error("the leader is silenced although a receiver lacks the alert")
		}
		time.Sleep(time.Hour)
		if left := n.Conditions(); len(left) > 0 {
			t.Errorf("nothing is left to send, but the node reports %+v", left)
		}
	})
}
