package api

import (
	"cmp"
	"context"
	"net/http"
	"runtime"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/drift"
	"hacluster/internal/incident"
	"hacluster/internal/tomcatlint"
)

// loadStatus returns the backend's status with nil slices replaced, so that they are encoded as [] instead of
// null.
func (s *Server) loadStatus(r *http.Request) (Status, error) {
	st, err := s.backend.Status(r.Context())
	if err != nil {
		return Status{}, err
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

func (s *Server) handleStatus(r *http.Request) (any, error) { return s.loadStatus(r) }

func (s *Server) handleNodes(r *http.Request) (any, error) {
	st, err := s.loadStatus(r)
	return st.Nodes, err
}

func (s *Server) handleNode(r *http.Request) (any, error) {
	st, err := s.loadStatus(r)
	if err != nil {
		return nil, err
	}
	return st.FindNode(r.PathValue("node"))
}

func (s *Server) handleGroups(r *http.Request) (any, error) {
	st, err := s.loadStatus(r)
	return st.Groups, err
}

func (s *Server) handleGroup(r *http.Request) (any, error) {
	st, err := s.loadStatus(r)
	if err != nil {
		return nil, err
	}
	return st.FindGroup(r.PathValue("group"))
}

func (s *Server) handleResources(r *http.Request) (any, error) {
	st, err := s.loadStatus(r)
	return st.AllResources(), err
}

// GroupHealth is the response to GET /v1/groups/{group}/health, which is a health check for external load
// balancers.
type GroupHealth struct {
	Group     string        `json:"group"`
	Node      string        `json:"node"` // The responding node.
	Owner     string        `json:"owner,omitempty"`
	State     string        `json:"state"`
	Epoch     uint64        `json:"epoch"`
	Available bool          `json:"available"` // The HTTP status is 200 if true and 503 otherwise.
	Reason    string        `json:"reason"`
	Phase     cluster.Phase `json:"phase"`
}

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
	case g.Owner == "":
		h.Reason = "the group has no owner"
	case g.Owner != node:
		h.Reason = "the group is owned by " + g.Owner
	case g.State != GroupOnline && !g.lacksOnlySideResources():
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

// handleIncidents returns the open and the recently resolved incidents in this node's copy of the state, in the order
// in which they were opened.
func (s *Server) handleIncidents(*http.Request) (any, error) {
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

func (s *Server) handleUsers(*http.Request) (any, error) {
	users := cluster.Users{}
	for name, u := range s.opt.Users() {
		u.Password = "" // A weak password could be recovered from its hash.
		users[name] = u
	}
	return users, nil
}

func (s *Server) handleConfig(r *http.Request) (any, error) { return s.backend.Config(r.Context()) }

const diagnosisTimeout = 3 * time.Second

func (s *Server) handleDiagnosis(r *http.Request) (any, error) {
	if s.opt.Diagnose == nil {
		return Diagnosis{}, nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), diagnosisTimeout)
	defer cancel()
	return s.opt.Diagnose(ctx), nil
}

// handleLatency returns the probe latencies around the time in the parameter "at", which defaults to now.
func (s *Server) handleLatency(r *http.Request) (any, error) {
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

func (s *Server) handleEvidence(r *http.Request) (any, error) {
	if s.opt.Memory == nil {
		return Evidence{}, nil
	}
	text, err := s.opt.Memory.Evidence(r.Context(), r.PathValue("node"), r.PathValue("file"))
	if err != nil {
		return nil, Errorf(CodeNotFound, "", "reading %s on %s: %v", r.PathValue("file"), r.PathValue("node"), err)
	}
	return Evidence{text}, nil
}

func (s *Server) handleDrift(r *http.Request) (any, error) {
	if s.opt.Drift == nil {
		return []drift.Difference{}, nil
	}
	return s.opt.Drift(r.Context()), nil
}

func (s *Server) handleLint(r *http.Request) (any, error) {
	if s.opt.Lint == nil {
		return []tomcatlint.Finding{}, nil
	}
	return s.opt.Lint(r.Context()), nil
}

func (s *Server) handleConsoleLink(r *http.Request) (any, error) {
	// A console session does not record which node requested its link, so it would bypass the restrictions on
	// a witness.
	//safeguard:witness-signs-in
	if callerOf(r.Context()).Witness {
		return nil, Errorf(CodeRefused, "run the command on a member node", "a witness cannot request a sign-in link for the web console")
	}
	if s.opt.Console == nil {
		return nil, Errorf(CodeRefused, "add a [console] table with listen = \"0.0.0.0:7403\" to had.toml on that "+
			"node, and restart had",
			"the web console is not enabled on node %s", s.opt.Node)
	}
	return s.opt.Console(r.Context())
}

func (s *Server) handleVersion(*http.Request) (any, error) {
	return Version{Version: s.opt.Version, Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH,
		Node: s.opt.Node}, nil
}

func (s *Server) handleView(*http.Request) (any, error) {
	if s.opt.View == nil {
		return View{}, nil
	}
	return s.opt.View(), nil
}
