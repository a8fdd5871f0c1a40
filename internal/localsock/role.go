package localsock

import "slices"

// Role is what a person, or a program, may do with the cluster. Each role may do what those before it may.
type Role string

const (
	Viewer   Role = "viewer"   // looks at everything but secrets
	Operator Role = "operator" // moves, stops, starts and maintains
	Admin    Role = "admin"    // also changes the configuration, the members, the keys and the users
)

// Roles are all of them, the least first.
var Roles = []Role{Viewer, Operator, Admin}

// Includes reports whether this role is enough where another one is needed. An unknown role is never enough, and nothing is
// enough for an unknown one.
func (r Role) Includes(needed Role) bool {
	n := slices.Index(Roles, needed)
	return n >= 0 && slices.Index(Roles, r) >= n
}
