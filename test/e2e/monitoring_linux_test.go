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
	beside(t)
	if _, err := exec.LookPath("haproxy"); err != nil {
		t.Skip("needs haproxy")
	}
	r := newFixture(t, Options{})
	for _, name := range Nodes {
		file, err := os.OpenFile(r.Lab.Node(name).Path("etc", "had", "had.toml"), os.O_APPEND|os.O_WRONLY, 0)
		r.must(err)
		_, err = fmt.Fprintf(file, "\n[metrics]\nlisten = \"%s:7402\"\n", r.addr(name))
		r.must(err)
		r.must(file.Close())
		r.must(r.RestartAgent(name))
	}
	r.mustBeReady()
	client := r.Lab.Node(lab.ClientName)
	fetch := func(url string) string { // Returns the headers and the body.
		out, err := client.Command(r.ctx, "curl", "-s", "-i", "-m", "2", url).Output()
		if err != nil {
			return err.Error()
		}
		return string(out)
	}
	ok := func(answer string) bool { return strings.HasPrefix(answer, "HTTP/1.1 200 ") }
	port := func(node, path string) string { return fetch("http://" + r.addr(node) + ":7402" + path) }
	owner, leader := r.waitDistinctOwnerAndLeader()
	for _, node := range Nodes {
		got := port(node, "/groups/"+Group)
		if other := "\r\n\r\nthe owner is " + owner + "\n"; ok(got) != (node == owner) ||
			node != owner && !strings.HasSuffix(got, other) {
			t.Errorf("%s owns the group, and %s answers %s", owner, node, got)
		}
		if got := port(node, "/live"); !ok(got) {
			t.Errorf("%s: %s", node, got)
		}
	}
	text, err := os.ReadFile("../../examples/monitoring/haproxy.cfg")
	r.must(err)
	config := client.Path("haproxy.cfg")
	r.must(os.WriteFile(config, []byte(strings.NewReplacer("10.0.0.11", r.addr(Nodes[0]), "10.0.0.12", r.addr(Nodes[1]),
		"bind :80", "bind :8000").Replace(string(text))), 0o644))
	_, err = client.Start(lab.ProcOptions{Name: "haproxy", Args: []string{"haproxy", "-f", config}})
	r.must(err)
	served := func() (bool, string) {
		got := fetch("http://127.0.0.1:8000/")
		return ok(got), got
	}
	r.eventually("haproxy serves", served)
	changes := fmt.Sprintf("had_group_owner_changes_total{group=%q,planned=\"false\"} ", Group)
	shows := func(node, want string) func() (bool, string) {
		return func() (bool, string) {
			got := port(node, "/metrics")
			return strings.Contains(got, "\n"+want+"\n"), want + " in " + got
		}
	}
	r.eventually("no failover is counted", shows(OtherMember(owner), changes+"0"))
	r.eventually("the leader shows all", shows(leader, "had_node_up{node=\""+owner+"\",role=\"member\"} 1"))

	cut := time.Now()
	r.must(r.Lab.Node(owner).PowerCut())
	r.eventually("the other node is the one to ask", func() (bool, string) {
		got := port(OtherMember(owner), "/groups/"+Group)
		return ok(got), got
	})
	t.Logf("FIGURE /groups/%s answers 200 on the new owner %s after the power cut", Group,
		time.Since(cut).Round(time.Millisecond))
	r.eventually("haproxy serves again", served)
	t.Logf("FIGURE haproxy serves %s after the power cut", time.Since(cut).Round(time.Millisecond))
	r.eventually("the failover is counted", shows(OtherMember(owner), changes+"1"))
	r.eventually("the node is down", shows(leader, "had_node_up{node=\""+owner+"\",role=\"member\"} 0"))
	r.must(r.PowerOn(owner))
	r.mustBeReady()
}
