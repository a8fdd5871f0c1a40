package localsock

import "slices"

// Role determines what a caller may do. Each role includes the permissions of the lower roles.
type Role string

const (
	Viewer   Role = "viewer"   // Can read everything except secrets.
	Operator Role = "operator" // Can also move, start and stop groups, and use maintenance mode.
	Admin    Role = "admin"    // Can also change the configuration, nodes, keys and users.
)

// Roles lists all roles from lowest to highest.
var Roles = []Role{Viewer, Operator, Admin}

// Includes reports whether r has the permissions of needed. It returns false if either role is unknown.
func (r Role) Includes(needed Role) bool {
	n := slices.Index(Roles, needed)
	return n >= 0 && slices.Index(Roles, r) >= n
}
