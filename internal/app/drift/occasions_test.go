package drift

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowPeer counts the requests to a member that takes a few seconds for each.
type slowPeer struct {
	*node
	requests atomic.Int32
}

func (p *slowPeer) QueryFiles(ctx context.Context, to string, req Request) (Response, error) {
	p.requests.Add(1)
	time.Sleep(2 * time.Second)
	return p.node.QueryFiles(ctx, to, req)
}

func TestManyOccasionsCauseFewComparisons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, n2 := newPair(t, Files{Paths: []string{"conf/idm.properties"}})
		peer := &slowPeer{node: n2}
		n2.detector.cfg.Cluster = peer
		go n2.detector.Loop(t.Context())

		const occasions = 100
		for i := range occasions {
			if i == occasions-1 {
				n1.write(t, "conf/idm.properties", "db.url = jdbc:other\n")
			}
			for _, n := range []*node{n1, n2} {
				n.detector.Configure(uint64(2+i), map[string][]Files{"idm": {n.table}})
			}
			n2.detector.Observe(n2.state)
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(scanInterval / 2)

		if requests := peer.requests.Load(); requests > 6 {
			t.Errorf("%d occasions have caused %d requests", occasions, requests)
		}
		n2.detector.mu.Lock()
		defer n2.detector.mu.Unlock()
		if found := n2.detector.groups["idm"].results["n1"].scans; len(found) != 1 {
			t.Errorf("after the last occasion, these files differ: %v", found)
		}
	})
}
