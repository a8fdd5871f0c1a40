//go:build release

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/catalog"
	"hacluster/test/lab"
)

func TestRepeatedInterruptionsAreReported(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	owner := s.owner()

	// A snapshot pauses a machine twice.
	for _, node := range members {
		for range 2 {
			s.must(s.pause(s.ctx, 3*time.Second, node))
			s.waitIdle()
			clock.Sleep(s.ctx, 3*time.Second) // The heartbeats must be steady before a pause is measured.
		}
	}
	s.within(time.Minute, "the pauses are recorded", func() (bool, string) {
		st, err := s.Status(s.ctx)
		n, _ := st.FindNode(members[1])
		return len(n.Pauses) >= 2, fmt.Sprint(n.Pauses, err)
	})
	s.waitHealthy()

	s.must(s.disrupt(s.ctx, 5*time.Second, []string{owner}, func(n *lab.Node) error { return n.CableOut() },
		func(n *lab.Node) error { return n.CableIn() }))
	if alert := s.waitAlert(catalog.NodeUnstable, time.Minute); !strings.Contains(fmt.Sprint(alert), owner+" was interrupted 3 times") {
		t.Errorf("the alert is %+v", alert)
	}
	if why := unwrapLines(s.run(owner, "hactl why")); !strings.Contains(why, "interrupted 3 times") || s.owner() != owner {
		t.Errorf("the owner is %s, and the explanation is %s", s.owner(), why)
	}
}

// The terminal is closed at the first question.
func TestForceQuorumChangesNothingBeforeItsQuestion(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	owner := s.owner()
	lost := []string{OtherMember(owner), "witness"}
	for _, node := range lost {
		s.must(s.Lab.Node(node).PowerCut())
	}
	s.within(time.Minute, "Tomcat is frozen", func() (bool, string) {
		out, _ := s.Shell(s.ctx, owner, "hactl", "status", "-o", "json")
		return strings.Contains(out, `"frozen"`) && strings.Contains(out, `"quorum-lost"`), out
	})

	const processes = "systemctl show -P MainPID had tomcat10"
	before := s.run(owner, processes)
	command := "hactl cluster force-quorum --lost " + strings.Join(lost, ",")
	out := s.run(owner, fmt.Sprintf(`cd /root; mkfifo keys; touch screen; script -qfc %q screen <>keys >/dev/null & terminal=$!
		timeout 60 sh -c 'until grep -q yes/no screen; do sleep 0.2; done'; kill -9 $terminal
		timeout 60 sh -c 'while pgrep -x hactl >/dev/null; do sleep 0.2; done'; cat screen`, command))
	if after := s.run(owner, processes); after != before || !strings.Contains(unwrapLines(out), "log in again") {
		t.Fatalf("the processes were %q, and are %q", before, after)
	}

	s.run(owner, fmt.Sprintf(`printf 'yes\n%s\n' | script -qec %q /dev/null`, Group, command))
	s.expectView(s.viewOf(1))
}

// Only the standby has the new Tomcat yet.
func TestApplyOfAnotherUnitDoesNotWaitForThePreviousOwner(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	owner := s.owner()
	standby := OtherMember(owner)
	s.run(standby, fmt.Sprintf("sh %s upstream && install -o tomcat -g tomcat -m 644 %s %s && systemctl daemon-reload", layoutScript,
		layoutDebian.Archive, layoutUpstream.Archive))

	out := s.run(owner, `set -e; cd /root; hactl config export >c.toml
		sed -i 's,^\( *unit *= *\)"tomcat10.*,\1"tomcat.service",; s,^\( *catalina_base *= *\).*,\1"/opt/tomcat/latest",' c.toml
		hactl apply --yes --wait c.toml`)
	if !strings.Contains(unwrapLines(out), "warning: "+owner+" is not ready") || s.owner() != standby {
		t.Errorf("the owner is %s", s.owner())
	}
	s.expectView(s.viewOf(1))
}

func TestAdviceAfterAllAddressesHaveChanged(t *testing.T) {
	t.Parallel()
	s := newShopSite(t, shopOptions{})
	owner := s.owner()
	addressOf := func(node string) netip.Prefix { return netip.PrefixFrom(s.Lab.Node(node).Addr(0), 24) }
	for i, node := range Nodes {
		s.run(node, fmt.Sprintf("ip address add 198.19.250.%d/24 dev eth0", i+1))
		s.must(s.Lab.Node(node).DelAddr(addressOf(node)))
	}

	var status string
	s.within(time.Minute, "quorum is lost", func() (bool, string) {
		status, _ = s.Shell(s.ctx, owner, "hactl", "status")
		return strings.Contains(status, "quorum-lost") && strings.Contains(status, addressOf(owner).Addr().String()), status
	})
	t.Log(status)
	if before, _, isAdvised := strings.Cut(unwrapLines(status), "add its previous address"); !isAdvised || strings.Contains(before, "had.toml") {
		t.Fatal("the first advice is not to add the previous addresses")
	}

	for _, node := range Nodes {
		s.must(s.Lab.Node(node).AddAddr(addressOf(node)))
	}
	s.expectView(s.viewOf(1))
}
