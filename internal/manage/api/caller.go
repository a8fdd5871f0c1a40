package api

import (
	"context"
	"net/http"

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/text"
)

// A node sets these headers when it forwards a request to the leader.
const (
	forwardedHeader = "Had-Forwarded-By" // The name of the forwarding node.
	callerHeader    = "Had-Caller"       // Caller.Name of the original caller.
	rootHeader      = "Had-Root"         // "true" if Caller.IsRoot holds for the original caller.
	userHeader      = "Had-User"         // Caller.User of the original caller.
)

// maxCallerName limits the length of a forwarded caller name, in bytes, because the name is stored in the
// event log.
const maxCallerName = 200

// Caller is the sender of a request, as authenticated by the listener. The zero Caller has no permissions.
//
// Name and Role are evaluated on demand: looking up a name can be slow, and a role can be revoked while the
// connection is open.
type Caller struct {
	Name    func() string         // A display name such as "anna on n1". It is nil if unknown.
	Role    func() localsock.Role // It is nil if the caller has no role.
	IsRoot  bool                  // The caller is root, or an administrator of Windows, on a node.
	User    string                // The key ID of the user certificate, if the caller has one.
	Node    string                // Set if the caller is a node. Only nodes may forward requests.
	Witness bool                  // Node is a witness, which is trusted less than a member.
}

type (
	callerKey    struct{}
	forwardedKey struct{}
)

// WithCaller returns a context that carries the authenticated caller.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

func callerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// CallerName returns the display name of the caller, or "" if it is unknown. It may read the system's user
// database.
func CallerName(ctx context.Context) string {
	if name := callerOf(ctx).Name; name != nil {
		return name()
	}
	return ""
}

// CallerIsRoot reports whether the caller is root, or an administrator of Windows. The word of a witness does not count.
func CallerIsRoot(ctx context.Context) bool { return callerOf(ctx).IsRoot && !callerOf(ctx).Witness }

// CallerUserID returns the key ID of the caller's user certificate, or "" if there is none.
func CallerUserID(ctx context.Context) string { return callerOf(ctx).User }

// HasRole reports whether the caller has at least the needed role.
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

// contextForForwarded returns the context of r, with the original caller if r was forwarded. Any client can
// send the forwarding headers, so they are accepted only from nodes. A user's role is looked up again because
// the forwarding node may not know yet that the user was removed.
func (s *Server) contextForForwarded(r *http.Request) context.Context {
	ctx := r.Context()
	c := callerOf(ctx)
	//safeguard:header-believed
	if c.Node == "" || r.Header.Get(forwardedHeader) == "" {
		return ctx
	}
	ctx = context.WithValue(ctx, forwardedKey{}, c.Node)
	who := text.Abbreviate(r.Header.Get(callerHeader), maxCallerName)
	switch {
	case c.Witness: // A compromised witness could otherwise impersonate any user.
		return ctx
	case who == "":
		c.Name = nil
	default:
		c.Name = func() string { return who }
	}
	c.IsRoot = r.Header.Get(rootHeader) == "true"
	c.User = r.Header.Get(userHeader)
	//safeguard:role-of-the-past
	if c.User != "" {
		c.Role = func() localsock.Role { return localsock.Role(s.opt.Users().Role(c.User)) }
	}
	return WithCaller(ctx, c)
}
