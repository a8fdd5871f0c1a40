package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
)

// JoinRequest asks the cluster to admit a node. The node has no certificate yet, so it uses a separate ALPN
// protocol and authenticates with the token.
type JoinRequest struct {
	Token     string       `json:"token"` // A join token from `hactl token`.
	Name      string       `json:"name"`  // The name of the new node.
	ID        string       `json:"-"`     // The ID of the key in CSR, computed by the receiver.
	Role      cluster.Role `json:"role"`
	Addresses []string     `json:"addresses"` // The node's addresses, as host:port.
	Gossip    []string     `json:"gossip"`    // The gossip addresses, as host:port.
	CSR       []byte       `json:"csr"`       // The certificate signing request, in DER.
	Version   string       `json:"version"`   // The version of its agent.
}

// JoinResponse gives an admitted node its credentials and its peers.
type JoinResponse struct {
	Cluster   string `json:"cluster"` // The name of the cluster.
	ClusterID string `json:"cluster_id"`
	// Incarnation is cluster.State.Incarnation. The node stores it with its identity.
	Incarnation string                       `json:"incarnation,omitempty"`
	CA          []byte                       `json:"ca"`     // PEM
	CAKey       []byte                       `json:"ca_key"` // PEM. The node needs it to admit further nodes.
	Cert        []byte                       `json:"cert"`   // PEM
	Gossip      []byte                       `json:"gossip"` // The gossip encryption key.
	Nodes       map[string]cluster.NodeState `json:"nodes"`
	Index       uint64                       `json:"index"` // The Raft index at which Nodes was read.
}

// FailureLimiter blocks a source address temporarily after repeated failures.
type FailureLimiter interface {
	RetryAfter(from netip.Addr, now time.Time) time.Duration // The remaining wait, or 0 if not blocked.
	RecordFailure(from netip.Addr, now time.Time)
}

// handleJoin adds a node to the cluster. `hactl join` sends this request, which a join token authorizes.
func (s *Server) handleJoin(r *http.Request) (JoinResponse, error) {
	var j JoinRequest
	if err := readJSON(r.Body, &j); err != nil {
		return JoinResponse{}, err
	}
	var faults []string
	if j.Token == "" {
		faults = append(faults, "token is missing")
	}
	if j.Name == "" {
		faults = append(faults, "name is missing")
	}
	if len(j.Addresses) == 0 {
		faults = append(faults, "addresses is missing")
	}
	if len(j.CSR) == 0 {
		faults = append(faults, "csr is missing")
	}
	if faults != nil {
		e := Errorf(CodeInvalid, "join with `hactl join ADDRESS --token TOKEN`", "the join request is incomplete: %s",
			strings.Join(faults, ", "))
		e.Details = faults
		return JoinResponse{}, e
	}
	return s.joinWithRateLimit(r, j)
}

// joinWithRateLimit passes a join request to the backend unless its source has sent too many invalid tokens.
// A forwarded request is exempt, because the node that received it first has applied the limit.
func (s *Server) joinWithRateLimit(r *http.Request, j JoinRequest) (JoinResponse, error) {
	from := remoteAddr(r)
	forwarded := ForwardedBy(r.Context()) != ""
	if s.opt.Tokens != nil && !forwarded {
		//safeguard:tokens-unlimited
		if left := s.opt.Tokens.RetryAfter(from, time.Now()); left > 0 {
			return JoinResponse{}, Errorf(CodeNotReady, fmt.Sprintf("wait %s, then create a new token with `hactl "+
				"token` and join again", timefmt.Duration(left.Round(time.Second))), "too many invalid join tokens from %s", from)
		}
	}
	joined, err := s.backend.Join(r.Context(), j)
	var refused *Error
	if errors.As(err, &refused) && refused.Code == CodeUnauthorized && !forwarded {
		s.opt.Log.Warn("rejected an invalid join token", "from", from, "node", j.Name, "err", err)
		if s.opt.Tokens != nil {
			s.opt.Tokens.RecordFailure(from, time.Now())
		}
	}
	return joined, err
}

func remoteAddr(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr)
	return at.Addr().Unmap().WithZone("")
}
