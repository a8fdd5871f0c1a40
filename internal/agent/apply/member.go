package apply

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"hacluster/health"
	"hacluster/internal/agent/address"
	"hacluster/internal/agent/controller"
	"hacluster/internal/config"
	"hacluster/internal/fsutil"
	"hacluster/internal/transport"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/vip"
)

// The leader's questions to the members before a configuration is applied.
var (
	// What does the member lack for the configuration?
	askNeeds = transport.Method[needs, lacks]{Name: "needs"}
	// Do these scripts run on the member? The answer is by GROUP/RESOURCE.
	askScripts = transport.Method[scripts, map[string]look]{Name: "looks"}
	// What of the configuration can the member's version not read?
	askFaults = transport.Method[draft, []string]{Name: "faults"}
	// Can the resource agents of a possible owner run these resources?
	askAgents = transport.Method[[]resources.Spec, verdicts]{Name: "agents"}
	// Do these probes pass on the owner? The answer has the reason for each that does not, else an empty text.
	askProbes = transport.Method[[]health.Spec, []string]{Name: "probes"}
)

// needs is what a new configuration requires of a member.
type needs struct {
	Addresses []vip.Spec    `json:"addresses,omitempty"`
	Units     []string      `json:"units,omitempty"`    // systemd
	Programs  []string      `json:"programs,omitempty"` // of processes and scripts
	Types     []requirement `json:"types,omitempty"`
	Standing  []string      `json:"standing,omitempty"`  // units that run on every node
	AllUnits  []string      `json:"all_units,omitempty"` // also those that are in force already
}

// lacks is a member's answer to needs.
type lacks struct {
	Places []string `json:"places,omitempty"` // for each address, why it cannot carry it; empty: it can
	// for each address, which other machine uses it; empty: none answers
	Users []string `json:"users,omitempty"`
	// units that are not installed, each with the most similar one that is
	Absent map[string]string   `json:"absent,omitempty"`
	Active []string            `json:"active,omitempty"` // units that run there
	Stops  []string            `json:"stops,omitempty"`  // units that are stopping there
	Hollow []string            `json:"hollow,omitempty"` // what is wrong with units that only stand for others
	Pulls  map[string][]string `json:"pulls,omitempty"`  // what systemd starts along with each of Standing
	// programs that it cannot execute, and why
	Programs map[string]string `json:"programs,omitempty"`
	// for each type, why its system cannot run such a resource; empty: it can
	Types []string `json:"types,omitempty"`
	// its service manager said nothing of any unit in time
	Late bool `json:"late,omitempty"`
}

// Member answers for one node.
type Member struct {
	Node string
	Host string // by which the other nodes reach it
	Log  *slog.Logger
	VIPs *vip.Manager
	ARP  *vip.Announcer

	Watchdog bool // a device resets this node if it keeps what it must give back
}

// Answer makes a server answer these questions for the member. Only the leader may ask them.
func (m *Member) Answer(s *transport.Server, leader func() string) {
	transport.Handle(s, askNeeds, fromLeader(leader, m.prospect))
	transport.Handle(s, askScripts, fromLeader(leader, m.running))
	transport.Handle(s, askFaults, fromLeader(leader, faults))
	transport.Handle(s, askAgents, fromLeader(leader, m.examine))
	transport.Handle(s, askProbes, fromLeader(leader, m.try))
	transport.Handle(s, askContainment, fromLeader(leader, m.inspectContainment))
}

func fromLeader[Q, A any](leader func() string,
	answer func(context.Context, Q) A) func(context.Context, string, Q) (A, error) {
	return func(ctx context.Context, from string, q Q) (a A, err error) {
		if from != leader() {
			return a, controller.ErrNotLeader
		}
		return answer(ctx, q), nil
	}
}

// prospect returns what this node lacks for a new configuration.
func (m *Member) prospect(ctx context.Context, q needs) lacks {
	ctx, cancel := context.WithTimeout(ctx, placesWait-address.ConflictTimeout)
	defer cancel()
	programs := make(chan map[string]string)
	go func() { programs <- unusable(ctx, q.Programs) }() // it must not use up the time of the others
	var a lacks
	if len(q.Addresses) > 0 {
		a.Places, a.Users = m.addresses(ctx, q.Addresses)
	}
	m.lookForUnits(ctx, q.Units, &a)
	a.Hollow = append(a.Hollow, aliases(q.AllUnits, resources.UnitName)...)
	a.Pulls = map[string][]string{}
	for _, u := range q.Standing {
		a.Pulls[u] = driver.UnitDependencies(ctx, u)
	}
	a.Programs = <-programs
	for _, t := range q.Types {
		a.Types = append(a.Types, driver.UnsupportedReason(t.Type, t.User))
	}
	return a
}

// unusable returns why this node cannot execute programs, by their names. It ends at one whose file system hangs.
func unusable(ctx context.Context, programs []string) map[string]string {
	out, lane := map[string]string{}, fsutil.NewHangGuard()
	for _, name := range programs {
		why, err := fsutil.RunGuarded(ctx, lane, func() string { return driver.CheckPrograms(name) })
		if err != nil {
			out[name] = "the file system of program " + name + " does not answer"
			break
		}
		if why != "" {
			out[name] = why
		}
	}
	return out
}

// addresses returns for each address why no interface of this node can carry it, and which machine uses it, by the
// answers from the network. Empty: one can, and none answers.
func (m *Member) addresses(ctx context.Context, specs []vip.Spec) (places, users []string) {
	places, users = make([]string, len(specs)), make([]string, len(specs))
	v, err := m.VIPs.Snapshot()
	if err != nil {
		return slices.Repeat([]string{err.Error()}, len(specs)), users
	}
	var unknown []vip.Spec
	for i, s := range specs {
		if link, err := v.Resolve(s); err != nil {
			places[i] = err.Error()
		} else if link.Mismatch != "" {
			places[i] = vip.ErrNoInterface.Error() + ": " + link.Mismatch
		}
		if here, err := v.Present(s); here || errors.Is(err, vip.ErrForeign) {
			users[i] = mine
		} else {
			unknown = append(unknown, s)
		}
	}
	held, _ := m.ARP.Conflicts(ctx, unknown, address.ConflictTimeout) // a node that cannot ask has no objection
	for i, s := range specs {
		if by, ok := held[s.Address.Addr()]; ok {
			users[i] = fmt.Sprintf("the machine with the hardware address %v, as %s hears on %s", by.MAC, m.Node, by.Interface)
		}
	}
	return places, users
}

// lookForUnits adds to an answer the systemd units that this node does not have, and those that run.
func (m *Member) lookForUnits(ctx context.Context, units []string, a *lacks) {
	a.Absent = map[string]string{}
	for i, u := range units {
		if absent, others, err := driver.IsUnitMissing(ctx, u); err != nil {
			m.Log.Warn("looking for a unit of a new configuration", "unit", u, "err", err)
			a.Late = a.Late || i == 0 && ctx.Err() != nil
		} else if absent {
			a.Absent[u] = config.NearestUnit(u, others)
		} else if why := driver.UnmanageableReason(ctx, u); why != "" {
			a.Hollow = append(a.Hollow, why)
		} else if runs, stops := driver.UnitActivity(ctx, u); runs {
			a.Active = append(a.Active, u)
		} else if stops {
			a.Stops = append(a.Stops, u)
		}
	}
}

// running asks the status of each script whether it runs here. The answer is by GROUP/RESOURCE.
func (m *Member) running(ctx context.Context, q scripts) map[string]look {
	ctx, cancel := context.WithTimeout(ctx, q.Wait)
	defer cancel()
	looks := make([]look, len(q.Specs))
	var asked sync.WaitGroup
	for i, s := range q.Specs {
		asked.Go(func() { // a status command that hangs must not hide what the others say
			if drv, err := driver.New(s, m.Log); err == nil {
				st, err := drv.Status(ctx)
				looks[i] = lookOf(s.Kind, st, err)
			}
		})
	}
	asked.Wait()
	out := map[string]look{}
	for i, s := range q.Specs {
		out[s.Group+"/"+s.Name] = looks[i]
	}
	return out
}

// try runs each probe once, and returns why it does not pass; empty: it does.
func (m *Member) try(ctx context.Context, probes []health.Spec) []string {
	ctx, cancel := context.WithTimeout(ctx, trialWait-time.Second)
	defer cancel()
	out := make([]string, len(probes))
	var asked sync.WaitGroup
	for i, spec := range probes {
		asked.Go(func() {
			r := health.NewProbe(spec.ForNode(m.Host), driver.UnitState).Check(ctx)
			if r.Outcome != health.Pass && r.Outcome != health.Warn {
				out[i] = r.Detail
			}
		})
	}
	asked.Wait()
	return out
}
