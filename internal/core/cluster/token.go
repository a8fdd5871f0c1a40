package cluster

import (
	"maps"
	"time"

	"hacluster/internal/core/catalog"
)

// Token is a one-time join token. Only a hash of its secret is stored.
type Token struct {
	Hash string `json:"hash"` // SHA-256 of the secret, in hex
	Role Role   `json:"role"`
	// Node, if set, is the only name under which a new node can join with the token.
	Node string `json:"node,omitempty"`
	// Rejoin, if set, names the node that may use the token to rejoin under a new identity.
	Rejoin  string    `json:"rejoin,omitempty"`
	Created time.Time `json:"created,omitzero"`
	Expires time.Time `json:"expires"`
	// UsedBy names the node that joined with the token. It is empty while the token is unused.
	UsedBy string `json:"used,omitempty"`
}

// IsExpired reports whether the token is no longer valid at the wall-clock time now.
func (t Token) IsExpired(now time.Time) bool {
	if !t.Expires.After(now) {
		return true
	}
	// A token that was created while the clock was far ahead would be valid for too long once the clock is corrected.
	lifetime := t.Expires.Sub(t.Created)
	return !t.Created.IsZero() && t.Created.Sub(now) > lifetime
}

// CreateToken stores a join token and deletes the expired ones.
type CreateToken struct {
	ID    string `json:"id"`
	Token *Token `json:"token"`
}

// Kind implements Command.
func (CreateToken) Kind() CommandKind { return CmdToken }

func (CreateToken) subject() subject { return subject{} }

func (c CreateToken) apply(s State, p Proposal) (State, Result) {
	if c.ID == "" || c.Token == nil {
		return s, incomplete(c)
	}
	// A witness can request rejoin tokens for itself, so without this check a stolen witness could return after its
	// removal. A token that is deliberately issued for a removed node has no role.
	replacesMember := c.Token.Rejoin != "" && c.Token.Role != ""
	if _, isMember := s.Nodes[c.Token.Rejoin]; replacesMember && !isMember {
		return s, refuse(catalog.NoSuchNode, "node", c.Token.Rejoin)
	}
	// Used tokens are kept until they expire, to limit how often a witness can have an identity revoked.
	s.Tokens = writableCopy(s.Tokens)
	maps.DeleteFunc(s.Tokens, func(_ string, t Token) bool { return t.IsExpired(p.At) })
	s.Tokens[c.ID] = *c.Token
	return s.withEvent(p), Result{}
}

// UseToken marks a join token as used by Node. It is refused if the token is unknown, used or expired.
type UseToken struct {
	ID   string `json:"id"`
	Node string `json:"node"`
}

// Kind implements Command.
func (UseToken) Kind() CommandKind { return CmdUseToken }

func (c UseToken) subject() subject { return subject{node: c.Node} }

func (c UseToken) apply(s State, p Proposal) (State, Result) {
	t, ok := s.Tokens[c.ID]
	switch {
	case !ok:
		return s, refuse(catalog.TokenUnknown, "token", c.ID)
	case t.UsedBy != "":
		return s, refuse(catalog.TokenUsed, "token", c.ID, "node", t.UsedBy)
	case t.IsExpired(p.At):
		return s, refuse(catalog.TokenExpired, "token", c.ID)
	}
	t.UsedBy = c.Node
	s.Tokens = maps.Clone(s.Tokens)
	s.Tokens[c.ID] = t
	return s.withEvent(p), Result{}
}

// RevokeToken deletes an unused join token. A used token stays until it expires, as CreateToken explains.
type RevokeToken struct {
	ID string `json:"id"`
}

// Kind implements Command.
func (RevokeToken) Kind() CommandKind { return CmdRevokeToken }

func (RevokeToken) subject() subject { return subject{} }

func (c RevokeToken) apply(s State, p Proposal) (State, Result) {
	t, ok := s.Tokens[c.ID]
	switch {
	case !ok:
		return s, refuse(catalog.TokenUnknown, "token", c.ID)
	case t.UsedBy != "":
		return s, refuse(catalog.TokenUsed, "token", c.ID, "node", t.UsedBy)
	}
	s.Tokens = maps.Clone(s.Tokens)
	delete(s.Tokens, c.ID)
	return s.withEvent(p), Result{}
}

// RotateKeys makes another CA the current one. It deletes all join tokens, because they refer to the previous CA.
type RotateKeys struct {
	CAFingerprint string `json:"id"`
}

// Kind implements Command.
func (RotateKeys) Kind() CommandKind { return CmdKeys }

func (RotateKeys) subject() subject { return subject{} }

func (c RotateKeys) apply(s State, p Proposal) (State, Result) {
	if c.CAFingerprint == "" {
		return s, incomplete(c)
	}
	s.CAFingerprint, s.KeysRotatedAt = c.CAFingerprint, p.At
	s.Tokens = nil
	return s.withEvent(p), Result{}
}
