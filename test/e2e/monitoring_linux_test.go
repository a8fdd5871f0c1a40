//go:build release

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"hacluster/test/lab"
)

// HAProxy finds the owner through had's health endpoints instead of the VIP. It must follow a failover, and
// the metrics must report it.
func TestBalancersAndMonitoringFollowAFailover(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("haproxy"); err != nil {
		t.Skip("needs haproxy")
	}
	f := newFixture(t, Options{DefaultProbe: true})
	for _, name := range Nodes {
		file, err := os.OpenFile(f.Lab.Node(name).Path("etc", "had", "had.toml"), os.O_APPEND|os.O_WRONLY, 0)
		f.must(err)
		_, err = fmt.Fprintf(file, "\n[metrics]\nlisten = \"%s:7402\"\n", f.addr(name))
		f.must(err)
		f.must(file.Close())
		f.must(f.RestartAgent(name))
	}
	f.mustBeReady()
	client := f.Lab.Node(lab.ClientName)
	fetch := func(url string) string { // Returns the headers and the body.
		out, err := client.Command(f.ctx, "curl", "-s", "-i", "-m", "2", url).Output()
		if err != nil {
			return err.Error()
		}
		return string(out)
	}
	ok := func(answer string) bool { return strings.HasPrefix(answer, "HTTP/1.1 200 ") }
	fetchFromNode := func(node, path string) string { return fetch("http://" + f.addr(node) + ":7402" + path) }
	owner, leader := f.waitDistinctOwnerAndLeader()
	for _, node := range Nodes {
		got := fetchFromNode(node, "/groups/"+Group)
		correct := ok(got)
		if node != owner {
			correct = !ok(got) && strings.HasSuffix(got, "\r\n\r\nthe group is owned by "+owner+"\n")
		}
		if !correct {
			t.Errorf("%s owns the group, and %s answers %s", owner, node, got)
		}
		if got := fetchFromNode(node, "/live"); !ok(got) {
			t.Errorf("%s: %s", node, got)
		}
	}
	text, err := os.ReadFile("../../examples/monitoring/haproxy.cfg")
	f.must(err)
	config := client.Path("haproxy.cfg")
	f.must(os.WriteFile(config, []byte(strings.NewReplacer("10.0.0.11", f.addr(Nodes[0]), "10.0.0.12", f.addr(Nodes[1]),
		"bind :80", "bind :8000").Replace(string(text))), 0o644))
	_, err = client.Start(lab.ProcOptions{Name: "haproxy", Args: []string{"haproxy", "-f", config}})
	f.must(err)
	served := func() (bool, string) {
		got := fetch("http://127.0.0.1:8000/")
		return ok(got), got
	}
	f.eventually("haproxy serves", served)
	changes := fmt.Sprintf("had_group_owner_changes_total{group=%q,planned=\"false\"} ", Group)
	shows := func(node, want string) func() (bool, string) {
		return func() (bool, string) {
			got := fetchFromNode(node, "/metrics")
			return strings.Contains(got, "\n"+want+"\n"), want + " in " + got
		}
	}
	f.eventually("no failover is counted", shows(OtherMember(owner), changes+"0"))
	f.eventually("the leader shows all", shows(leader, "had_node_up{node=\""+owner+"\",role=\"member\"} 1"))

	cut := time.Now()
	f.must(f.Lab.Node(owner).PowerCut())
	f.eventually("the other node is the one to ask", func() (bool, string) {
		got := fetchFromNode(OtherMember(owner), "/groups/"+Group)
		return ok(got), got
	})
	t.Logf("FIGURE /groups/%s answers 200 on the new owner %s after the power cut", Group,
		time.Since(cut).Round(time.Millisecond))
	f.eventually("haproxy serves again", served)
	t.Logf("FIGURE haproxy serves %s after the power cut", time.Since(cut).Round(time.Millisecond))
	f.eventually("the failover is counted", shows(OtherMember(owner), changes+"1"))
	f.eventually("the node is down", shows(leader, "had_node_up{node=\""+owner+"\",role=\"member\"} 0"))
	f.must(f.PowerOn(owner))
	f.mustBeReady()
}
