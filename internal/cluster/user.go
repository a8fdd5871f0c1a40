package cluster

import (
	"maps"
	"time"
)

// User may call the cluster from any machine, with a certificate.
type User struct {
	ID       string    `json:"id"`   // of the key in the certificate
	Role     string    `json:"role"` // a control.Role
	Made     time.Time `json:"made"`
	Password string    `json:"password,omitempty"` // of the console, as argon2id keeps it; empty: there is none
}

// Users are by name.
type Users map[string]User

// Role is what the user with a key may do (User.ID).
func (u Users) Role(key string) string {
	// order-free: each key is of one user
	for _, user := range u {
		if user.ID == key {
			return user.Role
		}
	}
	return ""
}

// applyUser lets a user in, or sets the password of one. c.ID is the name.
func applyUser(s State, c Command) (State, Result) {
	switch user, known := s.Users[c.ID]; {
	case c.ID == "" || c.User == nil || c.User.ID == "" || c.User.Role == "":
		return s, refuse("user command without a name, a key or a role")
	case !known && c.User.Password != "":
		return s, refuse("there is no user %q", c.ID)
	case known && user.ID != c.User.ID:
		return s, refuse("there is a user %s already: run hactl user remove %s first", c.ID, c.ID)
	}
	s.Users = maps.Collect(maps.All(s.Users)) // a copy, never nil
	s.Users[c.ID] = *c.User
	return s.record(c, "", ""), Result{}
}

func applyRemoveUser(s State, c Command) (State, Result) {
	if _, known := s.Users[c.ID]; !known {
		return s, refuse("there is no user %q", c.ID)
	}
	s.Users, s.Tokens = maps.Clone(s.Users), nil // by a join token that he has kept he would be back
	delete(s.Users, c.ID)
	return s.record(c, "", ""), Result{}
}
