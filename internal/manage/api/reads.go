package api

import (
	"cmp"
	"context"
	"net/http"
	"runtime"
	"slices"
	"time"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/localsock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// loadStatus returns the backend's status with nil slices replaced, so that they are encoded as [] instead of
// null.
func (s *Server) loadStatus(r *http.Request) (Status, error) {
	st, err := s.backend.Status(r.Context())
	if err != nil {
		return Status{}, err
	}
	if !HasRole(r.Context(), localsock.Operator) {
		st = st.WithoutArguments()
	}
	if st.Nodes == nil {
		st.Nodes = []NodeStatus{}
	}
	if st.Incidents == nil {
		st.Incidents = []incident.Description{}
	}
	if st.Groups == nil {
		st.Groups = []GroupStatus{}
	}
	return st, nil
}

// handleStatus returns the status of the cluster, its nodes and its groups. If no leader is reachable, the result is the
// copy of the responding node, which may be outdated.
func (s *Server) handleStatus(r *http.Request) (Status, error) { return s.loadStatus(r) }

// handleNodes lists the nodes.
func (s *Server) handleNodes(r *http.Request) ([]NodeStatus, error) {
	st, err := s.loadStatus(r)
	return st.Nodes, err
}

// handleNode returns the status of one node.
func (s *Server) handleNode(r *http.Request) (NodeStatus, error) {
	st, err := s.loadStatus(r)
	if err != nil {
		return NodeStatus{}, err
	}
	return st.FindNode(r.PathValue("node"))
}

// handleGroups lists the groups.
func (s *Server) handleGroups(r *http.Request) ([]GroupStatus, error) {
	st, err := s.loadStatus(r)
	return st.Groups, err
}

// handleGroup returns the status of one group.
func (s *Server) handleGroup(r *http.Request) (GroupStatus, error) {
	st, err := s.loadStatus(r)
	if err != nil {
		return GroupStatus{}, err
	}
	return st.FindGroup(r.PathValue("group"))
}

// handleResources lists the resources of all groups.
func (s *Server) handleResources(r *http.Request) ([]ResourceStatus, error) {
	st, err := s.loadStatus(r)
	return st.AllResources(), err
}

// GroupHealth is the response to GET /v1/groups/{group}/health, which is a health check for external load
// balancers.
type GroupHealth struct {
	Group     string        `json:"group"`
	Node      string        `json:"node"` // The responding node.
	Owner     string        `json:"owner,omitempty"`
	State     string        `json:"state"` // The state of the group.
	Epoch     uint64        `json:"epoch"`
	Available bool          `json:"available"` // The HTTP status is 200 if true and 503 otherwise.
	Reason    string        `json:"reason"`
	Phase     cluster.Phase `json:"phase"`
}

// handleGroupHealth reports whether the group is available on the responding node. External load balancers can use
// it as a health check.
func (s *Server) handleGroupHealth(w http.ResponseWriter, r *http.Request) {
	st, err := s.loadStatus(r)
	if err != nil {
		writeError(w, err)
		return
	}
	h, err := st.GroupHealth(r.PathValue("group"), cmp.Or(s.opt.Node, st.Node))
	if err != nil {
		writeError(w, err)
		return
	}
	status := http.StatusServiceUnavailable
	if h.Available {
		status = http.StatusOK
	}
	writeJSON(w, status, h)
}

// GroupHealth reports whether a node serves the group: it owns the group, and the group is online. Without the leader,
// a node reports itself only while its own lease is valid, because another node may own the group afterwards.
func (st Status) GroupHealth(group, node string) (GroupHealth, error) {
	g, err := st.FindGroup(group)
	if err != nil {
		return GroupHealth{}, err
	}
	h := GroupHealth{Group: g.Name, Node: node, Owner: g.Owner, State: g.State, Epoch: g.Epoch, Phase: g.Phase}
	me, _ := st.FindNode(node)
	switch {
	case g.Owner == "" && g.State == GroupUnknown:
		h.Reason = "the owner is unknown until this node can reach a leader"
	case g.Owner == "":
		h.Reason = "the group has no owner"
	case g.Owner != node:
		h.Reason = "the group is owned by " + g.Owner
	case !g.OwnerAvailability.IsAvailable():
		h.Reason = "the group is " + string(g.OwnerAvailability) + " on this node"
	case g.lacksRequiredResource():
		h.Reason = "the group is " + g.State + " on this node"
	case g.Phase != cluster.PhaseOwned:
		h.Reason = "this node is releasing the group"
	case st.Stale && me.Lease <= 0:
		h.Reason = "this node cannot reach the leader, and its lease has expired"
	default:
		h.Available, h.Reason = true, "this node owns the group, and the group is online"
	}
	return h, nil
}

// handleIncidents lists the open and the recently resolved incidents, oldest first.
func (s *Server) handleIncidents(*http.Request) ([]incident.Description, error) {
	described := []incident.Description{}
	if s.opt.Incidents == nil {
		return described, nil
	}
	log, now := s.opt.Incidents(), time.Now()
	for _, in := range slices.Concat(log.Recent, log.Open) {
		described = append(described, in.Describe(now, nil))
	}
	slices.SortFunc(described, func(a, b incident.Description) int { return cmp.Compare(a.ID, b.ID) })
	return described, nil
}

// handleUsers lists the users, without their password hashes.
func (s *Server) handleUsers(*http.Request) (cluster.Users, error) {
	users := cluster.Users{}
	for name, u := range s.opt.Users() {
		u.Password = "" // A weak password could be recovered from its hash.
		users[name] = u
	}
	return users, nil
}

// handleConfig returns the current configuration and its previous versions.
func (s *Server) handleConfig(r *http.Request) (Config, error) { return s.backend.Config(r.Context()) }

const diagnosisTimeout = 3 * time.Second

// handleDiagnosis returns diagnostics of the responding node. It changes nothing.
func (s *Server) handleDiagnosis(r *http.Request) (Diagnosis, error) {
	if s.opt.Diagnose == nil {
		return Diagnosis{}, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), diagnosisTimeout)
	defer cancel()
	return s.opt.Diagnose(ctx), nil
}

// handleLatency returns the response times of the probes of a group. It covers one hour around the time in the
// parameter "at".
func (s *Server) handleLatency(r *http.Request) ([]Latency, error) {
	at := time.Now()
	if text := r.URL.Query().Get("at"); text != "" {
		var err error
		if at, err = time.Parse(time.RFC3339, text); err != nil {
			return nil, Errorf(CodeInvalid, "use the RFC 3339 format, for example 2026-03-01T03:12:00Z", "invalid time in the parameter at=%s", text)
		}
	}
	if s.opt.Memory == nil {
		return []Latency{}, nil
	}
	return s.opt.Memory.Latency(r.Context(), r.PathValue("group"), at), nil
}

// handleExcerpts returns the errors in the log and the message of the error page from the current failure of a group, or
// else from its last failure. A node that is unreachable contributes nothing.
func (s *Server) handleExcerpts(r *http.Request) ([]Excerpt, error) {
	if s.opt.Memory == nil {
		return []Excerpt{}, nil
	}
	return s.opt.Memory.Excerpts(r.Context(), r.PathValue("group")), nil
}

// handleRecentErrors returns the errors that the services of a group have logged on its owner in the last 15 minutes, even if
// they pass their probes. Each request reads the logs.
func (s *Server) handleRecentErrors(r *http.Request) ([]Excerpt, error) {
	if s.opt.Memory == nil {
		return []Excerpt{}, nil
	}
	return s.opt.Memory.RecentErrors(r.Context(), r.PathValue("group")), nil
}

// handleEvidence returns a diagnostics file that a node saved while a service was not responding.
func (s *Server) handleEvidence(r *http.Request) (Evidence, error) {
	if s.opt.Memory == nil {
		return Evidence{}, nil
	}
	text, err := s.opt.Memory.Evidence(r.Context(), r.PathValue("node"), r.PathValue("file"))
	if err != nil {
		return Evidence{}, Errorf(CodeNotFound, "", "reading %s on %s: %v", r.PathValue("file"), r.PathValue("node"), err)
	}
	return Evidence{text}, nil
}

// handleDrift compares Tomcat and the files of [[group.files]] between the nodes, and lists the differences.
// Only administrators get the keys and values that differ in a file.
func (s *Server) handleDrift(r *http.Request) (drift.Report, error) {
	if s.opt.Drift == nil {
		return drift.Report{Compared: []string{}, Differences: []drift.Difference{}}, nil
	}
	report := s.opt.Drift(r.Context())
	if !HasRole(r.Context(), localsock.Admin) {
		return report.WithoutValues(), nil
	}
	return report, nil
}

// handleLint checks the Apache and Tomcat configurations, and lists the problems.
func (s *Server) handleLint(r *http.Request) ([]tomcatlint.Finding, error) {
	if s.opt.Lint == nil {
		return []tomcatlint.Finding{}, nil
	}
	return s.opt.Lint(r.Context()), nil
}

// handleConsoleLink creates a single-use link that signs the caller in to the web console.
func (s *Server) handleConsoleLink(r *http.Request) (ConsoleLink, error) {
	// A console session does not record which node requested its link, so it would bypass the restrictions on
	// a witness.
	//safeguard:witness-signs-in
	if callerOf(r.Context()).Witness {
		return ConsoleLink{}, Errorf(CodeRefused, "run the command on a member node", "a witness cannot request a sign-in link for the web console")
	}
	if s.opt.Console == nil {
		return ConsoleLink{}, Errorf(CodeRefused, "add a [console] table with listen = \"0.0.0.0:7403\" to had.toml on that "+
			"node, and restart had",
			"the web console is not enabled on node %s", s.opt.Node)
	}
	return s.opt.Console(r.Context())
}

// handleVersion returns the version of the responding agent.
func (s *Server) handleVersion(*http.Request) (Version, error) {
	return Version{Version: s.opt.Version, Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH,
		Node: s.opt.Node}, nil
}

// handleView returns the inputs of the scheduler, which `hactl simulate` uses.
func (s *Server) handleView(*http.Request) (View, error) {
	if s.opt.View == nil {
		return View{}, nil
	}
	return s.opt.View(), nil
}
