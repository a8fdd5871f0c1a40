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

// Drill is one fault and the way back.
type Drill struct {
	Name   string
	Moves  bool // the group is expected on the other node afterwards
	Fault  func(ctx context.Context, c *Cluster, owner string) error
	Repair func(ctx context.Context, c *Cluster, owner string) error // optional
}

// Drills by name, in the order of the demo.
var Drills = []Drill{
	{Name: "planned move", Moves: true, Fault: moveGroup},
	{Name: "service killed", Moves: true, Fault: killService},
	{Name: "service frozen", Moves: true, Fault: freezeService},
	{Name: "power cut", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.Node(owner).PowerCut()
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.PowerOn(owner) }},
	{Name: "cable pulled", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.Node(owner).CableOut()
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).CableIn() }},
	{Name: "cut from peers", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.IsolateFromPeers(owner)
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Heal() }},
	// The owner hears its peers, who do not hear it; and the other way round. Clients reach it in both.
	{Name: "outgoing cut from peers", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.IsolateOutgoing(owner)
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Heal() }},
	{Name: "incoming cut from peers", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.IsolateIncoming(owner)
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Heal() }},
	{Name: "agent killed", Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.withAgent(owner, (*lab.Node).Kill9) // the supervisor starts it again
	}},
	{Name: "parent killed", Fault: func(_ context.Context, c *Cluster, owner string) error {
		if err := c.Agent(owner).Kill9(); err != nil { // systemd would start both again
			return err
		}
		return c.StartAgent(owner)
	}},
	{Name: "both killed", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		if err := c.Agent(owner).Freeze(); err != nil { // so that it does not start another
			return err
		}
		return errors.Join(c.withAgent(owner, (*lab.Node).Kill9), c.Agent(owner).Kill9())
	}, Repair: func(_ context.Context, c *Cluster, owner string) error { return c.StartAgent(owner) }},
	{Name: "agent frozen", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.withAgent(owner, (*lab.Node).Freeze) // the supervisor releases, kills it and starts another
	}},
	{Name: "both frozen", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		return errors.Join(c.Agent(owner).Freeze(), c.withAgent(owner, (*lab.Node).Freeze))
	}, Repair: func(_ context.Context, c *Cluster, owner string) error {
		return errors.Join(c.Agent(owner).Thaw(), c.withAgent(owner, (*lab.Node).Thaw))
	}},
	{Name: "all frozen", Moves: true, Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.Node(owner).FreezeAll()
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.Lab.Node(owner).ThawAll() }},
	{Name: "agent restarted", Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.RestartAgent(owner)
	}},
	{Name: "standby lost", Fault: func(_ context.Context, c *Cluster, owner string) error {
		return c.Lab.Node(Other(owner)).PowerCut()
	},
		Repair: func(_ context.Context, c *Cluster, owner string) error { return c.PowerOn(Other(owner)) }},
	{Name: "witness lost", Fault: func(_ context.Context, c *Cluster, _ string) error {
		return c.Lab.Node("witness").PowerCut()
	},
		Repair: func(_ context.Context, c *Cluster, _ string) error { return c.PowerOn("witness") }},
}

// OwnerPaused suspends the owner's machine for the given time, as a hypervisor does during a snapshot backup.
// The group is expected to stay, so the time must be one that the cluster's timing profile tolerates.
func OwnerPaused(length time.Duration) Drill {
	return Drill{Name: fmt.Sprint("paused for ", length), Fault: func(ctx context.Context, c *Cluster, owner string) error {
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
	_, err := c.Hactl(ctx, "witness", "group", "move", c.group(), "--to", Other(owner), "--wait")
	return err
}

func killService(_ context.Context, c *Cluster, owner string) error {
	return c.signalService(owner, (*lab.Node).Kill9)
}

func freezeService(_ context.Context, c *Cluster, owner string) error {
	return c.signalService(owner, (*lab.Node).Freeze)
}

// Find returns the drill of that name.
func Find(name string) (Drill, bool) {
	i := slices.IndexFunc(Drills, func(d Drill) bool { return d.Name == name })
	if i < 0 {
		return Drill{}, false
	}
	return Drills[i], true
}
