package apply

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"hacluster/health"
	"hacluster/internal/agent/address"
	"hacluster/internal/agent/controller"
	"hacluster/internal/agent/endpoints"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/config"
	"hacluster/internal/peer/transport"
	"hacluster/resources"
	"hacluster/resources/driver"
	"hacluster/vip"
)

// The leader calls these methods on the members before it applies a configuration.
var (
	// preflightRPC checks whether a member has what the configuration needs.
	preflightRPC = transport.Method[preflightRequest, preflightResponse]{Name: "preflight"}
	// scriptStatusRPC checks whether scripts are running on a member. The response is keyed by
	// GROUP/RESOURCE.
	scriptStatusRPC = transport.Method[scriptStatusRequest, map[string]scriptStatus]{Name: "script-status"}
	// parseRPC returns the errors that the member's version finds in the configuration.
	parseRPC = transport.Method[draft, []string]{Name: "parse-config"}
	// agentsRPC checks whether a member's OCF agents can run the resources.
	agentsRPC = transport.Method[[]resources.Spec, agentReport]{Name: "agents"}
	// probesRPC runs probes once. The response has the failure of each probe, or "" if it passed.
	probesRPC = transport.Method[[]health.Spec, []string]{Name: "probes"}
	// endpointsRPC tries external dependencies once.
	endpointsRPC = transport.Method[[]string, map[string]endpoints.Trial]{Name: "try-endpoints"}
)

// preflightRequest lists what a new configuration requires of a member. Addresses, Units, Programs and Types
// contain only what the current configuration does not require already.
type preflightRequest struct {
	Addresses      []vip.Spec    `json:"addresses,omitempty"`
	Units          []string      `json:"units,omitempty"`
	Programs       []string      `json:"programs,omitempty"`
	Types          []requirement `json:"types,omitempty"`
	EveryNodeUnits []string      `json:"every_node_units,omitempty"`
	AllUnits       []string      `json:"all_units,omitempty"`
}

// preflightResponse is a member's response to a preflightRequest.
type preflightResponse struct {
	// VIPErrors has, for each requested address, why the member cannot hold it, or "".
	VIPErrors []string `json:"vip_errors,omitempty"`
	// VIPHolders has, for each requested address, the machine that uses it, heldLocally or "".
	VIPHolders []string `json:"vip_holders,omitempty"`
	// MissingUnits maps each unit that is not installed to the most similar installed unit.
	MissingUnits     map[string]string   `json:"missing_units,omitempty"`
	ActiveUnits      []string            `json:"active,omitempty"`
	StoppingUnits    []string            `json:"stopping,omitempty"`
	UnitErrors       []string            `json:"unit_errors,omitempty"`       // why units cannot be managed as resources
	UnitDependencies map[string][]string `json:"unit_dependencies,omitempty"` // what systemd starts with each of EveryNodeUnits
	// ProgramErrors maps each program that the member cannot execute to the reason.
	ProgramErrors map[string]string `json:"programs,omitempty"`
	// TypeErrors has, for each requested type, why the member's operating system does not support it, or "".
	TypeErrors []string `json:"types,omitempty"`
	// TimedOut is set if the service manager did not respond in time for even the first unit.
	TimedOut bool `json:"timed_out,omitempty"`
}

// Member runs the checks of a new configuration on one node.
type Member struct {
	Node string
	Host string     // address at which the other nodes reach this node
	IP   netip.Addr // see vip.Spec.NodeAddress
	Log  *slog.Logger
	VIPs *vip.Manager
	ARP  *vip.Announcer

	HasWatchdog bool // a watchdog device resets this node if it fails to release its resources
}

// RegisterHandlers registers the member's RPC handlers. They accept calls only from the node that leader
// returns.
func (m *Member) RegisterHandlers(s *transport.Server, leader func() string) {
	transport.Handle(s, preflightRPC, leaderOnly(leader, m.handlePreflight))
	transport.Handle(s, scriptStatusRPC, leaderOnly(leader, m.queryScripts))
	transport.Handle(s, parseRPC, leaderOnly(leader, parseErrors))
	transport.Handle(s, agentsRPC, leaderOnly(leader, m.inspectAgents))
	transport.Handle(s, probesRPC, leaderOnly(leader, m.runProbes))
	transport.Handle(s, endpointsRPC, leaderOnly(leader, endpoints.TryAll))
	transport.Handle(s, containmentRPC, leaderOnly(leader, m.inspectContainment))
	transport.Handle(s, disableUnitsRPC, leaderOnly(leader, m.disableUnits))
}

// leaderOnly wraps handle in an RPC handler that rejects all callers but the current leader.
func leaderOnly[Req, Resp any](leader func() string,
	handle func(context.Context, Req) Resp) func(context.Context, string, Req) (Resp, error) {
	return func(ctx context.Context, from string, req Req) (a Resp, err error) {
		if from != leader() {
			return a, controller.ErrNotLeader
		}
		return handle(ctx, req), nil
	}
}

// handlePreflight handles preflightRPC.
func (m *Member) handlePreflight(ctx context.Context, req preflightRequest) preflightResponse {
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout-address.ConflictTimeout)
	defer cancel()
	programs := make(chan map[string]string)
	// A hung file system must not delay the other checks.
	go func() { programs <- findUnusablePrograms(ctx, req.Programs) }()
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

// findUnusablePrograms maps each program that this node cannot execute to the reason. It stops at the first
// program whose file system hangs.
func findUnusablePrograms(ctx context.Context, programs []string) map[string]string {
	out, guard := map[string]string{}, fsutil.NewHangGuard()
	for _, name := range programs {
		why, err := fsutil.RunGuarded(ctx, guard, func() string { return driver.CheckPrograms(name) })
		if err != nil {
			out[name] = "the file system of program " + name + " is not responding"
			break
		}
		if why != "" {
			out[name] = why
		}
	}
	return out
}

// inspectVIPs returns two slices parallel to specs: why no interface of this node can hold the VIP, and which
// machine already uses it. An entry is empty if there is nothing to report.
func (m *Member) inspectVIPs(ctx context.Context, specs []vip.Spec) (problems, holders []string) {
	problems, holders = make([]string, len(specs)), make([]string, len(specs))
	v, err := m.VIPs.Snapshot()
	if err != nil {
		return slices.Repeat([]string{err.Error()}, len(specs)), holders
	}
	var unknown []vip.Spec
	for i, s := range specs {
		s.NodeAddress = m.IP
		link, err := v.Resolve(s)
		if noMatch, ok := errors.AsType[*vip.InterfaceError](err); ok {
			problems[i] = noMatch.Problem // The configuration error adds its own advice.
		} else if err != nil {
			problems[i] = err.Error()
		} else {
			problems[i] = link.Mismatch
		}
		if here, err := v.Present(s); here || errors.Is(err, vip.ErrForeign) {
			holders[i] = heldLocally
		} else {
			unknown = append(unknown, s)
		}
	}
	held, _ := m.ARP.Conflicts(ctx, unknown, address.ConflictTimeout) // A failed check does not count as a conflict.
	for i, s := range specs {
		if by, ok := held[s.Address.Addr()]; ok {
			holders[i] = fmt.Sprintf("the machine with MAC address %v (detected by %s on %s)", by.MAC, m.Node,
				by.Interface)
		}
	}
	return problems, holders
}

// inspectUnits records in resp which units are missing, unmanageable, active or stopping on this node.
func (m *Member) inspectUnits(ctx context.Context, units []string, resp *preflightResponse) {
	resp.MissingUnits = map[string]string{}
	for i, u := range units {
		if absent, others, err := driver.IsUnitMissing(ctx, u); err != nil {
			m.Log.Warn("failed to check whether a unit of the new configuration is installed", "unit", u, "err", err)
			if i == 0 && ctx.Err() != nil {
				resp.TimedOut = true
			}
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

// queryScripts handles scriptStatusRPC by running the status command of each script.
func (m *Member) queryScripts(ctx context.Context, req scriptStatusRequest) map[string]scriptStatus {
	ctx, cancel := context.WithTimeout(ctx, req.Timeout)
	defer cancel()
	statuses := make([]scriptStatus, len(req.Specs))
	var wg sync.WaitGroup
	for i, s := range req.Specs {
		wg.Go(func() { // One hung status command must not hide the results of the others.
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

// runProbes handles probesRPC.
func (m *Member) runProbes(ctx context.Context, probes []health.Spec) []string {
	ctx, cancel := context.WithTimeout(ctx, probeTrialTimeout-time.Second)
	defer cancel()
	out := make([]string, len(probes))
	var wg sync.WaitGroup
	for i, spec := range probes {
		wg.Go(func() {
			r := health.NewProbe(spec.ForNode(m.Host), driver.UnitState).Check(ctx)
			// The trial is shorter than the default timeout, so a page that it cuts off may only be slow.
			if !r.Outcome.Passed() && ctx.Err() == nil {
				out[i] = r.Detail
			}
		})
	}
	wg.Wait()
	return out
}
