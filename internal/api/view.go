package api

import (
	"net/http"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// View is GET /v1/view: what the leader decides by, as the answering node knows it. With it `hactl simulate` says what
// would follow from an event, and no agent has to compute that.
type View struct {
	State  cluster.State       `json:"state"`            // without history, tokens, users and the text of configurations
	Leader string              `json:"leader,omitempty"` // node that leads; absent: none is known
	Timing lease.Timing        `json:"timing"`
	At     time.Time           `json:"at"` // wall clock of the answering node
	Nodes  map[string]NodeView `json:"nodes"`
}

// NodeView is the newest heartbeat of a node.
type NodeView struct {
	Silent time.Duration  `json:"silent_ns"` // since then; negative: there was none
	Report cluster.Report `json:"report"`
}

func (s *Server) handleView(*http.Request) (any, error) {
	if s.opt.View == nil {
		return View{}, nil
	}
	return s.opt.View(), nil
}
