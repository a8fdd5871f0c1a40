//go:build integration && release

package hold

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/vip/viptest"
)

func TestFullHolderServesAllInLittleMemory(t *testing.T) {
	f := newFixture(t, viptest.V4.Addr())
	f.reach(arriving)
	var clients []net.Conn
	for range maxWaiting {
		clients = append(clients, f.send(webPort))
	}
	f.expectCounts(Counts{Waiting: maxWaiting})
	testutil.Eventually(t, "the rule is removed", func() bool {
		return !strings.Contains(f.NFT(f.N1, "list", "ruleset"), fmt.Sprintf(" . %d ", webPort))
	})
	f.expectSilence(webPort)

	f.serve(webPort)
	began := time.Now()
	f.reach(released)
	for _, c := range clients {
		f.expectResponse(c)
	}
	f.expectCounts(Counts{Served: maxWaiting})

	// The program's code is shared with the agent.
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", f.findHolders()[0]))
	viptest.Must(t, err)
	var kilobytes int
	_, err = fmt.Sscan(proc.StatusField(string(status), "RssAnon"), &kilobytes)
	viptest.Must(t, err)
	t.Logf("%d connections were joined in %s, and need %d kB", maxWaiting, time.Since(began), kilobytes)
	if kilobytes > 50_000 {
		t.Errorf("the holder needs %d kB", kilobytes)
	}
}
