package apply

import (
	"context"
	"fmt"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/agent/endpoints"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
)

// probeTrialTimeout bounds probesRPC. A node that does not respond in time causes no warning.
const probeTrialTimeout = 5 * time.Second

// probeTrial is a new or changed probe of a running service.
type probeTrial struct {
	resource string
	probe    health.Spec
}

// findProbeTrials returns, by owner, the new and changed probes of the services that are online and will not
// be restarted.
func findProbeTrials(st cluster.State, reports map[string]cluster.Report, old,
	next config.Cluster) map[string][]probeTrial {
	out := map[string][]probeTrial{}
	for i, g := range old.Rename(config.DetectRenames(old, next)).Groups {
		previous := old.Groups[i] // The state and the reports use the old names.
		owner := st.Groups[previous.Name].Owner
		for j, was := range g.Resources {
			r, stays := next.Resource(g.Name, was.Name)
			state := reports[owner].Groups[previous.Name].Resources[previous.Resources[j].Name].State
			if !stays || config.NeedsRestart(was, r) || state != cluster.StateOnline {
				continue
			}
			for _, p := range r.Probes {
				if !slices.ContainsFunc(was.Probes,
					func(o health.Spec) bool { return o.Fingerprint() == p.Fingerprint() }) {
					out[owner] = append(out[owner], probeTrial{r.Name, p})
				}
			}
		}
	}
	return out
}

// tryProbes runs new and changed probes against the running services, and warns about those that fail. Such a
// probe is probably misconfigured.
func (l *Leader) tryProbes(ctx context.Context, st cluster.State, old, next config.Cluster) (warnings []string) {
	_, reports, _, _ := l.Controller.NodeReports()
	trials := findProbeTrials(st, reports, old, next)
	requests := map[string][]health.Spec{}
	for node, ts := range trials {
		for _, t := range ts {
			requests[node] = append(requests[node], t.probe)
		}
	}
	for node, failures := range callNodes(ctx, l, requests, probesRPC, l.Self.runProbes, probeTrialTimeout) {
		for i, t := range trials[node] {
			if i < len(failures) && failures[i] != "" {
				warnings = append(warnings,
					fmt.Sprintf("probe %s of resource %s fails against the running service on %s: %s. Check the probe's %s",
						t.probe.Name, t.resource, node, failures[i], t.probe.Kind.Type().SettingsHint))
			}
		}
	}
	slices.Sort(warnings)
	return warnings
}

// tryDependencies warns about the external dependencies that a possible owner cannot reach. That is no reason to refuse
// the configuration, because the server may only be down at the moment.
func (l *Leader) tryDependencies(ctx context.Context, st cluster.State, next config.Cluster) (warnings []string) {
	requests := endpoints.ListByNode(&st, next.Policy())
	for node, trials := range callNodes(ctx, l, requests, endpointsRPC, endpoints.TryAll, endpoints.TrialTimeout) {
		for endpoint, trial := range trials {
			if trial.Error != "" && !trial.NotChecked {
				warnings = append(warnings, trial.DescribeFailure(endpoint, node))
			}
		}
	}
	slices.Sort(warnings)
	return warnings
}
