package api

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

// JoinToken describes a join token without its secret. GET /v1/tokens returns a list of them.
type JoinToken struct {
	ID      string       `json:"id"`                // The second of the token's dot-separated parts.
	Role    cluster.Role `json:"role,omitempty"`    // The role in which a node can join.
	Node    string       `json:"node,omitempty"`    // The only name under which a new node can join, if any.
	Rejoin  string       `json:"rejoin,omitempty"`  // The existing node that can rejoin with the token.
	Created time.Time    `json:"created,omitzero"`  // When the token was created.
	Expires time.Time    `json:"expires"`           // When the token expires.
	UsedBy  string       `json:"used_by,omitempty"` // The node that joined with the token. Empty if it is unused.
}

// handleJoinTokens lists the join tokens that have not expired, without their secrets.
func (s *Server) handleJoinTokens(*http.Request) ([]JoinToken, error) {
	all := []JoinToken{}
	if s.opt.JoinTokens == nil {
		return all, nil
	}
	for id, t := range s.opt.JoinTokens() {
		if !t.IsExpired(time.Now()) {
			all = append(all, JoinToken{ID: id, Role: t.Role, Node: t.Node, Rejoin: t.Rejoin, Created: t.Created,
				Expires: t.Expires, UsedBy: t.UsedBy})
		}
	}
	slices.SortFunc(all, func(a, b JoinToken) int { return cmp.Or(a.Created.Compare(b.Created), cmp.Compare(a.ID, b.ID)) })
	return all, nil
}
