package api

import (
	"context"
	"net/http"

	"hacluster/internal/localsock"
	"hacluster/internal/text"
)

// Headers of a call that a node forwards to the leader.
const (
	forwardedHeader = "Had-Forwarded-By" // the node
	callerHeader    = "Had-Caller"       // the person for whom; see Who
	userHeader      = "Had-User"         // Caller.User
)

// maxCallerName bounds the name of a caller, in bytes: it goes into the history.
const maxCallerName = 200

// Caller is who sent a request, as the listener knows it. The zero Caller may do nothing.
type Caller struct {
	Name    func() string         // as people write it: "anna on n1"; nil: not known
	Role    func() localsock.Role // at this moment; nil: none
	User    string                // ID of the key of a user's certificate; empty: no user of the cluster
	Node    string                // a node of the cluster, which may forward the calls of others; empty: no node
	Witness bool                  // that node is one: it reads as a viewer, and has nothing long to say
}

type (
	callerKey    struct{}
	forwardedKey struct{}
)

// WithCaller remembers who calls.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

func callerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// CallerName returns who gave the order that ctx belongs to; empty: not known. It may look at files.
func CallerName(ctx context.Context) string {
	if name := callerOf(ctx).Name; name != nil {
		return name()
	}
	return ""
}

// CallerUserID returns the key of the user who calls, as Caller.User.
func CallerUserID(ctx context.Context) string { return callerOf(ctx).User }

// HasRole reports whether the role of the caller is enough where another one is needed.
func HasRole(ctx context.Context, needed localsock.Role) bool {
	return callerOf(ctx).role().Includes(needed)
}

func (c Caller) role() localsock.Role {
	if c.Role == nil {
		return ""
	}
	return c.Role()
}

// ForwardedBy returns the node that forwarded this call to the leader, or "". A backend that receives a forwarded
// call and does not lead must refuse it. Otherwise two nodes with outdated information about the leader would forward
// it to each other repeatedly.
func ForwardedBy(ctx context.Context) string {
	by, _ := ctx.Value(forwardedKey{}).(string)
	return by
}

// contextForForwarded finds out for whom a node has forwarded a call. Anybody can send the headers, and only nodes are believed.
// The role of a user is asked again here: the other node may not know yet that the user was removed.
func (s *Server) contextForForwarded(r *http.Request) context.Context {
	ctx, c := r.Context(), callerOf(r.Context())
	//safeguard:header-believed
	if c.Node == "" || r.Header.Get(forwardedHeader) == "" {
		return ctx
	}
	ctx = context.WithValue(ctx, forwardedKey{}, c.Node)
	switch who := text.Abbreviate(r.Header.Get(callerHeader), maxCallerName); {
	case c.Witness: // a stolen one would write any name into the history, and claim any user
		return ctx
	case who == "":
		c.Name = nil
	default:
		c.Name = func() string { return who }
	}
	//safeguard:role-of-the-past
	if c.User = r.Header.Get(userHeader); c.User != "" {
		c.Role = func() localsock.Role { return localsock.Role(s.opt.Users().Role(c.User)) }
	}
	return WithCaller(ctx, c)
}
