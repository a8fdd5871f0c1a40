package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/test/lab"
)

// A Scenario is a fault and its repair. Both functions receive the node that owned the main group before the
// fault.
type Scenario struct {
	Name       string
	MovesGroup bool // The group is expected to move to the other member.
	Inject     Action
	Repair     Action // Optional.
}

// An Action injects or repairs a fault on a node.
type Action = func(ctx context.Context, c *Cluster, node string) error

// Scenarios lists the scenarios for a cluster from StartCluster.
var Scenarios = []Scenario{
	{Name: "planned move", MovesGroup: true, Inject: moveGroup},
	{Name: "service killed", MovesGroup: true, Inject: killService},
	{Name: "service frozen", MovesGroup: true, Inject: freezeService},
	{Name: "power cut", MovesGroup: true, Inject: cutPower, Repair: powerOn},
	{
		Name:       "cable pulled",
		MovesGroup: true,
		Inject:     func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).CableOut() },
		Repair:     func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).CableIn() },
	},
	{
		Name:       "cut from peers",
		MovesGroup: true,
		Inject:     func(_ context.Context, c *Cluster, owner string) error { return c.Lab.IsolateFromPeers(owner) },
		Repair:     healPartition,
	},
	// The next two partitions block only one direction. Clients still reach the owner.
	{
		Name:       "outgoing cut from peers",
		MovesGroup: true,
		Inject:     func(_ context.Context, c *Cluster, owner string) error { return c.Lab.IsolateOutgoing(owner) },
		Repair:     healPartition,
	},
	{
		Name:       "incoming cut from peers",
		MovesGroup: true,
		Inject:     func(_ context.Context, c *Cluster, owner string) error { return c.Lab.IsolateIncoming(owner) },
		Repair:     healPartition,
	},
	{Name: "agent killed", Inject: killAgent},
	{Name: "parent killed", Inject: killSupervisor},
	{
		Name:       "both killed",
		MovesGroup: true,
		Inject:     killAgentAndSupervisor,
		Repair:     func(_ context.Context, c *Cluster, owner string) error { return c.StartAgent(owner) },
	},
	{Name: "agent frozen", MovesGroup: true, Inject: freezeAgent},
	{Name: "both frozen", MovesGroup: true, Inject: freezeAgentAndSupervisor, Repair: thawAgentAndSupervisor},
	{
		Name:       "all frozen",
		MovesGroup: true,
		Inject:     func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).FreezeAll() },
		Repair:     func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).ThawAll() },
	},
	{
		Name:   "agent restarted",
		Inject: func(_ context.Context, c *Cluster, owner string) error { return c.RestartAgent(owner) },
	},
	{Name: "standby lost", Inject: onStandby(cutPower), Repair: onStandby(powerOn)},
	{Name: "witness lost", Inject: onWitness(cutPower), Repair: onWitness(powerOn)},
}

// FindScenario looks up a name in Scenarios.
func FindScenario(name string) (Scenario, bool) {
	i := slices.IndexFunc(Scenarios, func(d Scenario) bool { return d.Name == name })
	if i < 0 {
		return Scenario{}, false
	}
	return Scenarios[i], true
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

func cutPower(_ context.Context, c *Cluster, node string) error { return c.Lab.Node(node).PowerCut() }

func powerOn(_ context.Context, c *Cluster, node string) error { return c.PowerOn(node) }

func healPartition(_ context.Context, c *Cluster, _ string) error { return c.Lab.Heal() }

// killAgent needs no repair, because the supervisor restarts the agent.
func killAgent(_ context.Context, c *Cluster, node string) error {
	return c.signalAgent(node, (*lab.Node).Kill9)
}

// freezeAgent needs no repair, because the supervisor releases the groups and replaces the agent.
func freezeAgent(_ context.Context, c *Cluster, node string) error {
	return c.signalAgent(node, (*lab.Node).Freeze)
}

// killSupervisor kills the supervisor and then restarts had, as systemd would.
func killSupervisor(_ context.Context, c *Cluster, node string) error {
	if err := c.Supervisor(node).Kill9(); err != nil {
		return err
	}
	return c.StartAgent(node)
}

func killAgentAndSupervisor(_ context.Context, c *Cluster, node string) error {
	// Freeze the supervisor first, so that it cannot restart the agent.
	if err := c.Supervisor(node).Freeze(); err != nil {
		return err
	}
	return errors.Join(c.signalAgent(node, (*lab.Node).Kill9), c.Supervisor(node).Kill9())
}

func freezeAgentAndSupervisor(_ context.Context, c *Cluster, node string) error {
	return errors.Join(c.Supervisor(node).Freeze(), c.signalAgent(node, (*lab.Node).Freeze))
}

func thawAgentAndSupervisor(_ context.Context, c *Cluster, node string) error {
	return errors.Join(c.Supervisor(node).Thaw(), c.signalAgent(node, (*lab.Node).Thaw))
}

// onStandby redirects an action from the owner to the other member.
func onStandby(action Action) Action {
	return func(ctx context.Context, c *Cluster, owner string) error { return action(ctx, c, OtherMember(owner)) }
}

// onWitness redirects an action from the owner to the witness.
func onWitness(action Action) Action {
	return func(ctx context.Context, c *Cluster, _ string) error { return action(ctx, c, "witness") }
}
