package metrics

import (
	"bytes"
	"runtime"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"hacluster/health"
	"hacluster/internal/api"
	"hacluster/internal/balancer"
	"hacluster/internal/cluster"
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
	buildInfo      = gauge("build_info", "1, with the version of the agent.", "version")
	goroutines     = gauge("goroutines", "Goroutines of the agent; at rest always about as many.")
	live           = gauge("live", "1 while the agent makes progress, as /live says.")
	leaseRemaining = gauge("lease_remaining_seconds", "What is left of the lease of this node; 0: it has none.")
	raftLeader     = gauge("raft_leader", "1 on the node that leads the cluster.")
	leaderKnown    = gauge("raft_leader_known", "1 while this node knows a leader.")
	raftTerm       = gauge("raft_term", "Term of Raft; it grows with each election.")
	appliedIndex   = gauge("raft_applied_index", "Newest entry of the log that this node has applied.")
	groupServing   = gauge("group_serving", "1 where clients of the group are served, as /groups/NAME says.", "group")
	resourceState  = gauge("resource_state", "1, with the state of a resource on this node and the verdict of its probes.",
		"group", "resource", "type", "state", "verdict")
	ownerChanges = counter("group_owner_changes_total", "How often the group left its owner since this agent started; "+
		"planned=\"false\": after a failure.", "group", "planned")
	outages = counter("group_outages_total",
		"Outages since this agent started that ended without another owner.", "group")
)

func newProbeHistogram() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "had_probe_duration_seconds",
		Help:    "How long the checks of a probe took on this node.",
		Buckets: []float64{.001, .005, .025, .1, .25, .5, 1, 2.5, 10}}, []string{"group", "resource", "probe"})
}

// Only the leader exports these metrics, because only the leader has the reports of all nodes.
var (
	groupOwner = gauge("group_owner", "1 for the node that owns the group, 0 for the other members.", "group",
		"node")
	groupState     = gauge("group_state", "1, with the state of the group.", "group", "state")
	groupDown      = gauge("group_down", "1 while clients of a group that should be online are not served.", "group")
	groupUnhealthy = gauge("group_unwell", "1 while clients get wrong answers, outside of a maintenance.", "group")
	groupBlocked   = gauge("group_blocked", "1 while a service that should be stopped may still run on a node.",
		"group")
	readyStandbys       = gauge("group_ready_standbys", "Nodes that could take the group now.", "group")
	groupMaintenance    = gauge("group_maintenance", "1 while all of the group is under maintenance.", "group")
	resourceMaintenance = gauge("resource_maintenance", "1 while only this resource is under maintenance.", "group",
		"resource")
	lastChangeTime     = gauge("group_last_change_timestamp_seconds", "When the group got its newest owner.", "group")
	lastChangeDuration = gauge("group_last_change_duration_seconds",
		"How long each phase of its newest change of owner took.",
		"group", "phase")
	nodeUp          = gauge("node_up", "1 while the node responds.", "node", "role")
	nodeMaintenance = gauge("node_maintenance", "1 while all of the node is under maintenance.", "node")
	voters          = gauge("raft_voters", "Nodes that vote.")
	votersAlive     = gauge("raft_voters_alive", "Voters that respond.")
	votersNeeded    = gauge("raft_voters_needed", "Voters that must respond: a majority.")
	votersSpare     = gauge("raft_voters_spare", "Voters that may fail now, as hactl status says.")
	balancerDown    = gauge("balancer_down", "1 while there is a [[balancer]] of which no web server serves.")
	warnings        = gauge("warnings", "Warnings that hactl status shows.")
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
	registry := prometheus.NewRegistry()
	registry.MustRegister(v, srv.probes)
	families, err := registry.Gather()
	if err != nil {
		srv.cfg.Log.Warn("gathering the metrics", "err", err)
	}
	var b bytes.Buffer
	to := expfmt.NewEncoder(&b, format)
	for _, f := range families {
		if err := to.Encode(f); err != nil {
			srv.cfg.Log.Warn("writing a metric", "metric", f.GetName(), "err", err)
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
		for _, r := range g.Resources {
			if r.Node == srv.cfg.Node {
				v.add(resourceState, 1, g.Name, r.Name, r.Type, string(r.State), r.Health)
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
	v.add(votersSpare, float64(st.Quorum.FailureTolerance()))
	v.addBool(balancerDown, slices.ContainsFunc(st.Balancers, func(s balancer.Server) bool { return s.Outage }))
	v.add(warnings, float64(len(st.Warnings)))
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
	v.add(groupState, 1, g.Name, g.State)
	v.addBool(groupBlocked, len(g.Blocked) > 0, g.Name)
	v.addBool(groupDown, g.IsDown(st.At), g.Name)
	unhealthy := g.UnhealthyResource()
	servedElsewhere := g.Why.Everywhere && ready > 0
	inMaintenance := st.Maintenance.Covering(g.Name, unhealthy, g.Owner) != nil
	v.addBool(groupUnhealthy, unhealthy != "" && !servedElsewhere && !inMaintenance, g.Name)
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
		for _, phase := range m.Phases {
			v.add(lastChangeDuration, phase.Took.Seconds(), g.Name, phase.Name)
		}
	}
}
