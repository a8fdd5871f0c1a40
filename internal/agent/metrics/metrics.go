package metrics

import (
	"bytes"
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

var format = expfmt.NewFormat(expfmt.TypeTextPlain)

// metric defines the name, labels and type of a metric.
type metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

func gauge(name, help string, labels ...string) metric {
	return metric{prometheus.NewDesc("had_"+name, help, labels, nil), prometheus.GaugeValue}
}

func counter(name, help string, labels ...string) metric {
	v := gauge(name, help, labels...)
	v.kind = prometheus.CounterValue
	return v
}

// Every node exports these metrics about itself.
var (
	buildInfo      = gauge("build_info", "Always 1. The label holds the version of the agent.", "version")
	goroutines     = gauge("goroutines", "Number of goroutines in the agent.")
	live           = gauge("live", "1 if the agent is making progress, as reported by /live.")
	leaseRemaining = gauge("lease_remaining_seconds", "Time until the lease of this node expires, or 0 without a lease.")
	raftLeader     = gauge("raft_leader", "1 if this node is the leader.")
	leaderKnown    = gauge("raft_leader_known", "1 if this node knows a leader.")
	raftTerm       = gauge("raft_term", "Current Raft term. It increases with each election.")
	appliedIndex   = gauge("raft_applied_index", "Index of the latest Raft log entry that this node has applied.")
	groupServing   = gauge("group_serving", "1 if this node handles requests for the group, as reported by /groups/NAME.", "group")
	resourceState  = gauge("resource_state", "Always 1. The labels hold the state of a resource on this node, its health "+
		"(healthy, impaired, failing, dead, starting or unknown) and the symptom, such as slow or hung.",
		"group", "resource", "type", "state", "health", "symptom")
	waitingConnections = gauge("group_waiting_connections", "Number of client connections that wait on this node for the group to start.", "group")
	heldConnections    = counter("group_held_connections_total", "Number of client connections that have waited on this node "+
		"since this agent started. The result is served, gave_up or reset.", "group", "result")
	ownerChanges = counter("group_owner_changes_total", "Number of times that the group has left its owner since this "+
		"agent started. Failovers have planned=\"false\".", "group", "planned")
	outages  = counter("group_outages_total", "Number of outages (group-down or vip-unreachable) that were resolved since this agent started.", "group")
	downtime = counter("group_downtime_seconds_total",
		"Downtime of the outages (group-down or vip-unreachable) that were resolved since this agent started.", "group")
)

func newProbeHistogram() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "had_probe_duration_seconds",
		Help:    "Duration of the checks of a probe on this node.",
		Buckets: []float64{.001, .005, .025, .1, .25, .5, 1, 2.5, 10}}, []string{"group", "resource", "probe"})
}

// The leader exports these metrics, and so does a node that has no leader.
var (
	activeIncident = gauge("incident", "1 for each incident that hactl status shows. A node without a leader exports its own.",
		"code", "severity", "node", "group", "resource", "name")
	incidentCount = gauge("incidents", "Number of incidents that hactl status shows. A node without a leader exports its own.",
		"severity")
)

// Only the leader exports these metrics, because only the leader has the reports of all nodes.
var (
	groupOwner        = gauge("group_owner", "1 for the node that owns the group, and 0 for the other members.", "group", "node")
	groupState        = gauge("group_state", "Always 1. The label holds the state of the group.", "group", "state")
	groupAvailability = gauge("group_availability", "Always 1. The label holds the availability of the group: up, "+
		"impaired, starting, down, offline or unknown.", "group", "availability")
	groupDown           = gauge("group_down", "1 if the group should be online, but is down or still starting.", "group")
	readyStandbys       = gauge("group_ready_standbys", "Number of nodes that could take over the group now.", "group")
	mirrorComplete      = gauge("mirror_complete", "1 if the standby is up and has a complete copy of a mirrored directory.", "group", "directory")
	mirrorBehind        = gauge("mirror_behind_seconds", "Age of the standby's copy of a mirrored directory, if it is known.", "group", "directory")
	mirrorRemaining     = gauge("mirror_remaining_seconds", "Estimated time until the first copy is complete, or has caught up.", "group", "directory")
	groupMaintenance    = gauge("group_maintenance", "1 if the whole group is in maintenance mode.", "group")
	resourceMaintenance = gauge("resource_maintenance", "1 if maintenance mode is on for this resource alone.", "group",
		"resource")
	lastChangeTime     = gauge("group_last_change_timestamp_seconds", "Time of the latest change of owner.", "group")
	lastChangeDuration = gauge("group_last_change_duration_seconds",
		"Duration of the latest change of owner, from the decision until the group was online.", "group")
	nodeUp           = gauge("node_up", "1 if the leader receives heartbeats from the node.", "node", "role")
	nodeMaintenance  = gauge("node_maintenance", "1 if the whole node is in maintenance mode.", "node")
	voters           = gauge("raft_voters", "Number of nodes that vote.")
	votersAlive      = gauge("raft_voters_alive", "Number of voters that are reachable.")
	votersNeeded     = gauge("raft_voters_needed", "Number of voters that quorum requires.")
	failureTolerance = gauge("raft_failure_tolerance", "Number of voters that can fail now without a loss of quorum.")
)

// ObserveProbe records the duration of one probe check.
func (srv *Server) ObserveProbe(group, resource string, res health.Result) {
	srv.probes.WithLabelValues(group, resource, res.Probe).Observe(res.Latency.Seconds())
}

// samples holds the values of one scrape. They are computed in advance, because the Prometheus library calls
// Collect in its own goroutine, where a panic would crash the agent.
type samples []prometheus.Metric

func (v *samples) add(def metric, x float64, labels ...string) {
	m, err := prometheus.NewConstMetric(def.desc, def.kind, x, labels...)
	if err != nil {
		m = prometheus.NewInvalidMetric(def.desc, err)
	}
	*v = append(*v, m)
}

func (v *samples) addBool(def metric, yes bool, labels ...string) {
	x := 0.0
	if yes {
		x = 1
	}
	v.add(def, x, labels...)
}

// Describe implements prometheus.Collector. It sends no descriptions, which makes this an unchecked
// collector.
func (v samples) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (v samples) Collect(to chan<- prometheus.Metric) {
	for _, m := range v {
		to <- m
	}
}

// scrape returns the body of /metrics. Invalid metrics are logged and omitted.
func (srv *Server) scrape() []byte {
	var v samples
	st := srv.status.get()
	srv.addNodeMetrics(&v, st)
	if !st.Stale {
		v.addClusterMetrics(st)
	}
	if !st.Stale || st.Leader == "" {
		v.addIncidents(st.Incidents)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(v, srv.probes)
	families, err := registry.Gather()
	if err != nil {
		srv.cfg.Log.Warn("failed to gather some metrics", "err", err)
	}
	var b bytes.Buffer
	to := expfmt.NewEncoder(&b, format)
	for _, f := range families {
		if err := to.Encode(f); err != nil {
			srv.cfg.Log.Warn("failed to encode a metric", "metric", f.GetName(), "err", err)
		}
	}
	return b.Bytes()
}

// addNodeMetrics adds the metrics that every node exports.
func (srv *Server) addNodeMetrics(v *samples, st api.Status) {
	v.add(buildInfo, 1, srv.cfg.Version)
	v.add(goroutines, float64(runtime.NumGoroutine()))
	v.addBool(live, srv.checkLiveness() == nil)
	v.add(leaseRemaining, srv.cfg.Lease.Remaining().Seconds())
	v.addBool(raftLeader, !st.Stale)
	v.addBool(leaderKnown, st.Leader != "")
	v.add(raftTerm, float64(srv.cfg.Raft.Term()))
	log := srv.cfg.Raft.State()
	v.add(appliedIndex, float64(log.Index))
	// While Raft replays the log after a restart, old events would be counted as new.
	if srv.cfg.Raft.IsCaughtUp(log.Index) && st.Leader != "" {
		srv.events.update(log)
	}
	for _, g := range st.Groups {
		h, _ := st.GroupHealth(g.Name, srv.cfg.Node)
		v.addBool(groupServing, h.Available, g.Name)
		n := srv.events.byGroup[g.Name]
		v.add(ownerChanges, float64(n.switchovers), g.Name, "true")
		v.add(ownerChanges, float64(n.failovers), g.Name, "false")
		v.add(outages, float64(n.outages), g.Name)
		v.add(downtime, n.downtime.Seconds(), g.Name)
		held := g.Hold.Connections[srv.cfg.Node]
		v.add(waitingConnections, float64(held.Waiting), g.Name)
		v.add(heldConnections, float64(held.Served), g.Name, "served")
		v.add(heldConnections, float64(held.GaveUp), g.Name, "gave_up")
		v.add(heldConnections, float64(held.Reset), g.Name, "reset")
		for _, r := range g.Resources {
			if r.Node == srv.cfg.Node {
				v.add(resourceState, 1, g.Name, r.Name, r.Type, string(r.State), string(r.Health), string(r.Symptom))
			}
		}
	}
}

// addClusterMetrics adds the metrics that only the leader exports.
func (v *samples) addClusterMetrics(st api.Status) {
	for _, g := range st.Groups {
		v.addGroupMetrics(st, g)
	}
	for _, n := range st.Nodes {
		v.addBool(nodeUp, n.Responds(), n.Name, string(n.Role))
		v.addBool(nodeMaintenance, st.Maintenance.Covering("", "", n.Name) != nil, n.Name)
	}
	v.add(voters, float64(st.Quorum.Voters))
	v.add(votersAlive, float64(st.Quorum.Alive))
	v.add(votersNeeded, float64(st.Quorum.Needed))
	v.add(failureTolerance, float64(st.Quorum.FailureTolerance()))
}

// addIncidents adds the active incidents.
func (v *samples) addIncidents(active []incident.Description) {
	count := map[catalog.Severity]int{}
	for _, in := range active {
		count[in.Severity]++
		s := in.Subject
		v.add(activeIncident, 1, string(in.Code), string(in.Severity), s.Node, s.Group, s.Resource, s.Name)
	}
	for _, severity := range []catalog.Severity{catalog.Critical, catalog.Warning, catalog.Info} {
		v.add(incidentCount, float64(count[severity]), string(severity))
	}
}

// addGroupMetrics adds the leader's metrics about one group.
func (v *samples) addGroupMetrics(st api.Status, g api.GroupStatus) {
	ready := 0
	for _, s := range g.Standbys {
		if s.Ready {
			ready++
		}
	}
	v.add(readyStandbys, float64(ready), g.Name)
	for _, m := range g.Mirrors {
		v.addBool(mirrorComplete, m.Complete, g.Name, m.Directory)
		v.add(mirrorRemaining, m.Remaining.Seconds(), g.Name, m.Directory)
		if m.Behind != nil {
			v.add(mirrorBehind, m.Behind.Seconds(), g.Name, m.Directory)
		}
	}
	v.add(groupState, 1, g.Name, g.State)
	v.add(groupAvailability, 1, g.Name, string(g.Availability))
	v.addBool(groupDown, g.Availability.IsUnavailable(), g.Name)
	v.addBool(groupMaintenance, st.Maintenance.Covering(g.Name, "", "") != nil, g.Name)
	for i, r := range g.Resources {
		if i == 0 || g.Resources[i-1].Name != r.Name { // A resource is listed once per node.
			m := st.Maintenance.Covering(g.Name, r.Name, "")
			v.addBool(resourceMaintenance, m != nil && m.Resource != "", g.Name, r.Name)
		}
	}
	for _, n := range st.Nodes {
		if n.Role == cluster.RoleMember {
			v.addBool(groupOwner, n.Name == g.Owner, g.Name, n.Name)
		}
	}
	if m := g.Move; m != nil {
		v.add(lastChangeTime, float64(m.Time.UnixMilli())/1000, g.Name)
		if m.Total > 0 {
			v.add(lastChangeDuration, m.Total.Seconds(), g.Name)
		}
	}
}
