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
	preflightRPC = transport.Method[preflightRequest, preflightResponse]{Name: "needs"}
	// Do these scripts run on the member? The answer is by GROUP/RESOURCE.
	scriptStatusRPC = transport.Method[scriptStatusRequest, map[string]scriptStatus]{Name: "looks"}
	// What of the configuration can the member's version not read?
	parseRPC = transport.Method[draft, []string]{Name: "faults"}
	// Can the resource agents of a possible owner run these resources?
	agentsRPC = transport.Method[[]resources.Spec, agentReport]{Name: "agents"}
	// Do these probes pass on the owner? The answer has the reason for each that does not, else an empty text.
	probesRPC = transport.Method[[]health.Spec, []string]{Name: "probes"}
)

// preflightRequest is what a new configuration requires of a member.
type preflightRequest struct {
	Addresses      []vip.Spec    `json:"addresses,omitempty"`
	Units          []string      `json:"units,omitempty"`    // systemd
	Programs       []string      `json:"programs,omitempty"` // of processes and scripts
	Types          []requirement `json:"types,omitempty"`
	EveryNodeUnits []string      `json:"standing,omitempty"`  // units that run on every node
	AllUnits       []string      `json:"all_units,omitempty"` // also those that are in force already
}

// preflightResponse is a member's answer to needs.
type preflightResponse struct {
	VIPErrors []string `json:"places,omitempty"` // for each address, why it cannot carry it; empty: it can
	// for each address, which other machine uses it; empty: none answers
	VIPHolders []string `json:"users,omitempty"`
	// units that are not installed, each with the most similar one that is
	MissingUnits     map[string]string   `json:"absent,omitempty"`
	ActiveUnits      []string            `json:"active,omitempty"` // units that run there
	StoppingUnits    []string            `json:"stops,omitempty"`  // units that are stopping there
	UnitErrors       []string            `json:"hollow,omitempty"` // what is wrong with units that only stand for others
	UnitDependencies map[string][]string `json:"pulls,omitempty"`  // what systemd starts along with each of Standing
	// programs that it cannot execute, and why
	ProgramErrors map[string]string `json:"programs,omitempty"`
	// for each type, why its system cannot run such a resource; empty: it can
	TypeErrors []string `json:"types,omitempty"`
	// its service manager said nothing of any unit in time
	TimedOut bool `json:"late,omitempty"`
}

// Member answers for one node.
type Member struct {
	Node string
	Host string // by which the other nodes reach it
	Log  *slog.Logger
	VIPs *vip.Manager
	ARP  *vip.Announcer

	HasWatchdog bool // a device resets this node if it keeps what it must give back
}

// RegisterHandlers makes a server answer these questions for the member. Only the leader may ask them.
func (m *Member) RegisterHandlers(s *transport.Server, leader func() string) {
	transport.Handle(s, preflightRPC, leaderOnly(leader, m.handlePreflight))
	transport.Handle(s, scriptStatusRPC, leaderOnly(leader, m.queryScripts))
	transport.Handle(s, parseRPC, leaderOnly(leader, parseErrors))
	transport.Handle(s, agentsRPC, leaderOnly(leader, m.inspectAgents))
	transport.Handle(s, probesRPC, leaderOnly(leader, m.runProbes))
	transport.Handle(s, containmentRPC, leaderOnly(leader, m.inspectContainment))
}

func leaderOnly[Q, A any](leader func() string,
	handle func(context.Context, Q) A) func(context.Context, string, Q) (A, error) {
	return func(ctx context.Context, from string, req Q) (a A, err error) {
		if from != leader() {
			return a, controller.ErrNotLeader
		}
		return handle(ctx, req), nil
	}
}

// handlePreflight returns what this node lacks for a new configuration.
func (m *Member) handlePreflight(ctx context.Context, req preflightRequest) preflightResponse {
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout-address.ConflictTimeout)
	defer cancel()
	programs := make(chan map[string]string)
	go func() { programs <- findUnusablePrograms(ctx, req.Programs) }() // it must not use up the time of the others
	var resp preflightResponse
	if len(req.Addresses) > 0 {
		resp.VIPErrors, resp.VIPHolders = m.inspectVIPs(ctx, req.Addresses)
	}
	m.inspectUnits(ctx, req.Units, &resp)
	resp.UnitErrors = append(resp.UnitErrors, findUnitAliases(req.AllUnits, resources.UnitName)...)
	resp.UnitDependencies = map[string][]string{}
	for _, u := range req.EveryNodeUnits {
		resp.UnitDependencies[u] = driver.UnitDependencies(ctx, u)
	}
	resp.ProgramErrors = <-programs
	for _, t := range req.Types {
		resp.TypeErrors = append(resp.TypeErrors, driver.UnsupportedReason(t.Type, t.User))
	}
	return resp
}

// findUnusablePrograms returns why this node cannot execute programs, by their names. It ends at one whose file system hangs.
func findUnusablePrograms(ctx context.Context, programs []string) map[string]string {
	out, guard := map[string]string{}, fsutil.NewHangGuard()
	for _, name := range programs {
		why, err := fsutil.RunGuarded(ctx, guard, func() string { return driver.CheckPrograms(name) })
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

// inspectVIPs returns for each address why no interface of this node can carry it, and which machine uses it, by the
// answers from the network. Empty: one can, and none answers.
func (m *Member) inspectVIPs(ctx context.Context, specs []vip.Spec) (problems, holders []string) {
	problems, holders = make([]string, len(specs)), make([]string, len(specs))
	v, err := m.VIPs.Snapshot()
	if err != nil {
		return slices.Repeat([]string{err.Error()}, len(specs)), holders
	}
	var unknown []vip.Spec
	for i, s := range specs {
		if link, err := v.Resolve(s); err != nil {
			problems[i] = err.Error()
		} else if link.Mismatch != "" {
			problems[i] = vip.ErrNoInterface.Error() + ": " + link.Mismatch
		}
		if here, err := v.Present(s); here || errors.Is(err, vip.ErrForeign) {
			holders[i] = heldLocally
		} else {
			unknown = append(unknown, s)
		}
	}
	held, _ := m.ARP.Conflicts(ctx, unknown, address.ConflictTimeout) // a node that cannot ask has no objection
	for i, s := range specs {
		if by, ok := held[s.Address.Addr()]; ok {
			holders[i] = fmt.Sprintf("the machine with the hardware address %v, as %s hears on %s", by.MAC, m.Node, by.Interface)
		}
	}
	return problems, holders
}

// inspectUnits adds to an answer the systemd units that this node does not have, and those that run.
func (m *Member) inspectUnits(ctx context.Context, units []string, resp *preflightResponse) {
	resp.MissingUnits = map[string]string{}
	for i, u := range units {
		if absent, others, err := driver.IsUnitMissing(ctx, u); err != nil {
			m.Log.Warn("looking for a unit of a new configuration", "unit", u, "err", err)
			resp.TimedOut = resp.TimedOut || i == 0 && ctx.Err() != nil
		} else if absent {
			resp.MissingUnits[u] = config.NearestUnit(u, others)
		} else if why := driver.UnmanageableReason(ctx, u); why != "" {
			resp.UnitErrors = append(resp.UnitErrors, why)
		} else if runs, stops := driver.UnitActivity(ctx, u); runs {
			resp.ActiveUnits = append(resp.ActiveUnits, u)
		} else if stops {
			resp.StoppingUnits = append(resp.StoppingUnits, u)
		}
	}
}

// queryScripts asks the status of each script whether it runs here. The answer is by GROUP/RESOURCE.
func (m *Member) queryScripts(ctx context.Context, req scriptStatusRequest) map[string]scriptStatus {
	ctx, cancel := context.WithTimeout(ctx, req.Timeout)
	defer cancel()
	statuses := make([]scriptStatus, len(req.Specs))
	var wg sync.WaitGroup
	for i, s := range req.Specs {
		wg.Go(func() { // a status command that hangs must not hide what the others say
			if drv, err := driver.New(s, m.Log); err == nil {
				st, err := drv.Status(ctx)
				statuses[i] = newScriptStatus(s.Kind, st, err)
			}
		})
	}
	wg.Wait()
	out := map[string]scriptStatus{}
	for i, s := range req.Specs {
		out[s.Group+"/"+s.Name] = statuses[i]
	}
	return out
}

// runProbes runs each probe once, and returns why it does not pass; empty: it does.
func (m *Member) runProbes(ctx context.Context, probes []health.Spec) []string {
	ctx, cancel := context.WithTimeout(ctx, probeTrialTimeout-time.Second)
	defer cancel()
	out := make([]string, len(probes))
	var wg sync.WaitGroup
	for i, spec := range probes {
		wg.Go(func() {
			r := health.NewProbe(spec.ForNode(m.Host), driver.UnitState).Check(ctx)
			if r.Outcome != health.Pass && r.Outcome != health.Warn {
				out[i] = r.Detail
			}
		})
	}
	wg.Wait()
	return out
}
