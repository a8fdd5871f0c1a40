package cluster

import (
	"cmp"
	"maps"
	"time"

	"hacluster/internal/core/catalog"
)

// User is a person or program that may call the API from any machine with a client certificate.
type User struct {
	ID      string    `json:"id"`   // identifies the key in the certificate
	Role    string    `json:"role"` // a localsock.Role
	Created time.Time `json:"created"`
	// Password is the argon2id hash of the console password, or empty if the user has none.
	Password string `json:"password,omitempty"`
}

// Users maps user names to users.
type Users map[string]User

// Role returns the role of the user whose User.ID is keyID, or "" if there is no such user.
func (u Users) Role(keyID string) string {
	// order-free: a key belongs to at most one user.
	for _, user := range u {
		if user.ID == keyID {
			return user.Role
		}
	}
	return ""
}

// UpsertUser adds a user, or sets the password or the key of an existing user.
type UpsertUser struct {
	Name string `json:"id"`
	User *User  `json:"user"`
	// ReplacesKey is the current User.ID if the user gets a new key.
	ReplacesKey string `json:"replaces_key,omitempty"`
}

// Kind implements Command.
func (UpsertUser) Kind() CommandKind { return CmdUser }

func (UpsertUser) subject() subject { return subject{} }

func (c UpsertUser) apply(s State, p Proposal) (State, Result) {
	hasKeyAndRole := c.User != nil && c.User.ID != "" && c.User.Role != ""
	if c.Name == "" || !hasKeyAndRole {
		return s, incomplete(c)
	}
	existing, exists := s.Users[c.Name]
	isChange := c.User.Password != "" || c.ReplacesKey != ""
	if !exists && isChange { // A change must not restore a user who was just removed.
		return s, refuse(catalog.NoSuchUser, "user", c.Name)
	}
	if exists && existing.ID != cmp.Or(c.ReplacesKey, c.User.ID) {
		return s, refuse(catalog.UserExists, "user", c.Name)
	}
	s.Users = writableCopy(s.Users)
	s.Users[c.Name] = *c.User
	return s.withEvent(p), Result{}
}

// RemoveUser removes a user. It also deletes all join tokens, because the user could regain access with one.
type RemoveUser struct {
	Name string `json:"id"`
}

// Kind implements Command.
func (RemoveUser) Kind() CommandKind { return CmdRemoveUser }

func (RemoveUser) subject() subject { return subject{} }

func (c RemoveUser) apply(s State, p Proposal) (State, Result) {
	if _, exists := s.Users[c.Name]; !exists {
		return s, refuse(catalog.NoSuchUser, "user", c.Name)
	}
	s.Users = maps.Clone(s.Users)
	delete(s.Users, c.Name)
	s.Tokens = nil
	return s.withEvent(p), Result{}
}
