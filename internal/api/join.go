package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"hacluster/internal/cluster"
)

// JoinRequest is the request of a new node with its token, sent over TLS without a client certificate, with its own ALPN.
type JoinRequest struct {
	Token     string       `json:"token"`
	Name      string       `json:"name"`
	ID        string       `json:"-"` // of the key in the request, as computed by the node that admits
	Role      cluster.Role `json:"role"`
	Addresses []string     `json:"addresses"` // host:port
	Gossip    []string     `json:"gossip"`
	CSR       []byte       `json:"csr"` // DER
	Version   string       `json:"version"`
}

// JoinResponse is the answer.
type JoinResponse struct {
	Cluster   string `json:"cluster"`
	ClusterID string `json:"cluster_id"`
	// Incarnation is State.Incarnation; the node keeps it in its identity.
	Incarnation string                       `json:"incarnation,omitempty"`
	CA          []byte                       `json:"ca"`     // PEM
	CAKey       []byte                       `json:"ca_key"` // PEM; with it every node can admit further nodes
	Cert        []byte                       `json:"cert"`   // PEM
	Gossip      []byte                       `json:"gossip"` // key
	Nodes       map[string]cluster.NodeState `json:"nodes"`
	Index       uint64                       `json:"index"` // of the state from which Nodes is taken
}

// FailureLimiter counts what each source of requests has tried in vain.
type FailureLimiter interface {
	Left(from netip.Addr, now time.Time) time.Duration // how long it has to wait; 0: it may try
	Failed(from netip.Addr, now time.Time)
}

func (s *Server) handleJoin(r *http.Request) (any, error) {
	var j JoinRequest
	if err := readJSON(r.Body, &j); err != nil {
		return nil, err
	}
	var faults []string
	for _, f := range []struct {
		name  string
		empty bool
	}{{"token", j.Token == ""}, {"name", j.Name == ""}, {"addresses", len(j.Addresses) == 0}, {"csr", len(j.CSR) == 0}} {
		if f.empty {
			faults = append(faults, f.name+" is missing")
		}
	}
	if faults != nil {
		e := Errorf(CodeInvalid, "join with `hactl join ADDRESS --token TOKEN`", "the join request is incomplete: %s",
			strings.Join(faults, ", "))
		e.Faults = faults
		return nil, e
	}
	return s.joinWithRateLimit(r, j)
}

// joinWithRateLimit passes on a join, unless its source has shown too many wrong tokens.
func (s *Server) joinWithRateLimit(r *http.Request, j JoinRequest) (JoinResponse, error) {
	from, forwarded := remoteAddr(r), ForwardedBy(r.Context()) != ""
	if s.opt.Tokens != nil && !forwarded {
		//safeguard:tokens-unlimited
		if left := s.opt.Tokens.Left(from, time.Now()); left > 0 {
			return JoinResponse{}, Errorf(CodeNotReady, fmt.Sprintf("wait for %s, then join with a new token of `hactl token`",
				left.Round(time.Second)), "too many wrong tokens came from %s", from)
		}
	}
	joined, err := s.backend.Join(r.Context(), j)
	var refused *Error
	if errors.As(err, &refused) && refused.Code == CodeUnauthorized && !forwarded {
		s.opt.Log.Warn("refusing a join token", "from", from, "node", j.Name, "err", err)
		if s.opt.Tokens != nil {
			s.opt.Tokens.Failed(from, time.Now())
		}
	}
	return joined, err
}

// remoteAddr is the address that a request comes from.
func remoteAddr(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr)
	return at.Addr().Unmap().WithZone("")
}
