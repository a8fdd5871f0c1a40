package agent

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/vip"
)

func TestVIPIsUnresolvedOnlyIfAWorkingOwnerKeepsFailingToReply(t *testing.T) {
	owner, stranger := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 9}
	now := time.Unix(100, 0)
	group := cluster.GroupState{Owner: "a", Phase: cluster.PhaseOwned, Epoch: 1}
	ownerMACs := []string{owner.String()}
	var reply net.HardwareAddr
	var lookupErr error
	member := cluster.NodeState{Role: cluster.RoleMember}
	m := &resolutionMonitor{nodeName: "b", log: slog.New(slog.DiscardHandler), onChange: func() {},
		clock: func() time.Time { return now },
		state: func() cluster.State {
			return cluster.State{Policy: cluster.Policy{Groups: []cluster.GroupPolicy{{Name: "web"}}},
				Nodes:  map[string]cluster.NodeState{"a": member, "b": member, "c": member},
				Groups: map[string]cluster.GroupState{"web": group}}
		},
		vips:      func() []vip.Spec { return []vip.Spec{{Group: "web", Resource: "vip"}} },
		ownerMACs: func(context.Context, string, vip.Spec) []string { return ownerMACs },
		lookup:    func(context.Context, vip.Spec, time.Duration) (net.HardwareAddr, error) { return reply, lookupErr },
	}
	for _, step := range []struct {
		name   string
		change func()
		lasts  time.Duration
		want   bool
	}{
		{"a pause of the network", func() {}, 10 * time.Second, false},
		{"no reply", func() {}, time.Minute, true},
		{"the owner replies", func() { reply = owner }, resolutionInterval, false},
		{"confirmed for this epoch", func() { reply = stranger }, time.Minute, false},
		{"a drain", func() { group.Epoch, group.Drain = 2, &cluster.Drain{} }, time.Minute, false},
		{"the owner is paused or starting", func() { group.Drain, ownerMACs = nil, nil }, time.Minute, false},
		{"not in the subnet", func() { ownerMACs, lookupErr = []string{owner.String()}, errors.ErrUnsupported }, time.Minute, false},
		{"another machine replies", func() { lookupErr = nil }, time.Minute, true},
		{"another member checks", func() { m.nodeName = "c" }, time.Minute, false},
	} {
		step.change()
		for end := now.Add(step.lasts); now.Before(end); now = now.Add(resolutionInterval) {
			m.check(t.Context())
		}
		if got := m.Conditions(); (len(got) == 1) != step.want {
			t.Errorf("%s: conditions %v", step.name, got)
		}
	}
}
