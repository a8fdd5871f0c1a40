package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/clock"
	"hacluster/test/lab"
)

// A Scenario is a fault and its repair. Both functions receive the node that owned the main group before the
// fault.
type Scenario struct {
	Name       string
	MovesGroup bool // The group is expected to move to the other member.
	Inject     func(ctx context.Context, c *Cluster, owner string) error
	Repair     func(ctx context.Context, c *Cluster, owner string) error // Optional.
}

// Scenarios lists the scenarios for a cluster from StartCluster.
var Scenarios = []Scenario{
	{Name: "planned move", MovesGroup: true, Inject: moveGroup},
	{Name: "service killed", MovesGroup: true, Inject: killService},
	{Name: "service frozen", MovesGroup: true, Inject: freezeService},
	{Name: "power cut", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.Node(owner).PowerCut()
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.PowerOn(owner) }},
	{Name: "cable pulled", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.Node(owner).CableOut()
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).CableIn() }},
	{Name: "cut from peers", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.IsolateFromPeers(owner)
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Heal() }},
	// The next two partitions block only one direction. Clients still reach the owner.
	{Name: "outgoing cut from peers", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.IsolateOutgoing(owner)
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Heal() }},
	{Name: "incoming cut from peers", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.IsolateIncoming(owner)
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Heal() }},
	{Name: "agent killed", Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.signalAgent(owner, (*lab.Node).Kill9) // The supervisor restarts the agent.
	}},
	{Name: "parent killed", Inject: func(_ context.Context, c *Cluster, owner string) error {
		if err := c.Supervisor(owner).Kill9(); err != nil {
			return err
		}
		return c.StartAgent(owner)
	}},
	{Name: "both killed", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		if err := c.Supervisor(owner).Freeze(); err != nil { // This keeps the supervisor from restarting the agent.
			return err
		}
		return errors.Join(c.signalAgent(owner, (*lab.Node).Kill9), c.Supervisor(owner).Kill9())
	}, Repair: func(_ context.Context, c *Cluster, owner string) error { return c.StartAgent(owner) }},
	{Name: "agent frozen", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.signalAgent(owner, (*lab.Node).Freeze) // The supervisor releases the groups and replaces the agent.
	}},
	{Name: "both frozen", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		return errors.Join(c.Supervisor(owner).Freeze(), c.signalAgent(owner, (*lab.Node).Freeze))
	}, Repair: func(_ context.Context, c *Cluster, owner string) error {
		return errors.Join(c.Supervisor(owner).Thaw(), c.signalAgent(owner, (*lab.Node).Thaw))
	}},
	{Name: "all frozen", MovesGroup: true, Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.Node(owner).FreezeAll()
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).ThawAll() }},
	{Name: "agent restarted", Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.RestartAgent(owner)
	}},
	{Name: "standby lost", Inject: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.Node(OtherMember(owner)).PowerCut()
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.PowerOn(OtherMember(owner)) }},
	{Name: "witness lost", Inject: func(_ context.Context, c *Cluster, _ string) error {
		return c.Lab.Node("witness").PowerCut()
	},
		Repair: func(_ context.Context, c *Cluster, _ string) error { return c.PowerOn("witness") }},
}

// PauseScenario suspends the owner's machine for the given time, as a hypervisor does during a snapshot
// backup. The group is expected to stay, so the cluster's timing profile must tolerate a pause of that
// length.
func PauseScenario(length time.Duration) Scenario {
	return Scenario{Name: fmt.Sprint("paused for ", length), Inject: func(ctx context.Context, c *Cluster, owner string) error {
		return c.pause(ctx, length, owner)
	}}
}

// pause suspends the machines of the given nodes and returns when they run again.
func (c *Cluster) pause(ctx context.Context, length time.Duration, nodes ...string) error {
	return c.disrupt(ctx, length, nodes, (*lab.Node).Pause, (*lab.Node).Resume)
}

// disrupt calls begin for each node, and calls end for each node when length has passed.
func (c *Cluster) disrupt(ctx context.Context, length time.Duration, nodes []string, begin, end func(*lab.Node) error) error {
	until := time.Now().Add(length)
	var errs []error
	for _, name := range nodes {
		errs = append(errs, begin(c.Lab.Node(name)))
	}
	clock.Sleep(ctx, time.Until(until))
	for _, name := range nodes {
		errs = append(errs, end(c.Lab.Node(name)))
	}
	return errors.Join(errs...)
}

func moveGroup(ctx context.Context, c *Cluster, owner string) error {
	_, err := c.Hactl(ctx, "witness", "group", "move", c.mainGroupName(), "--to", OtherMember(owner), "--wait")
	return err
}

func killService(_ context.Context, c *Cluster, owner string) error {
	return c.signalService(owner, (*lab.Node).Kill9)
}

func freezeService(_ context.Context, c *Cluster, owner string) error {
	return c.signalService(owner, (*lab.Node).Freeze)
}

// FindScenario looks up a name in Scenarios.
func FindScenario(name string) (Scenario, bool) {
	i := slices.IndexFunc(Scenarios, func(d Scenario) bool { return d.Name == name })
	if i < 0 {
		return Scenario{}, false
	}
	return Scenarios[i], true
}
