// Package localsock connects hactl to the agent on the same machine and identifies the caller.
//
// On Linux it uses a Unix socket that root and the members of Groups can open. On Windows it uses a named
// pipe that SYSTEM and administrators can open. Both are identified by the "socket" path in had.toml. On
// Windows the pipe name is derived from the path, and no file is created.
package localsock

import "errors"

// ErrInUse means that another agent is listening at the path.
var ErrInUse = errors.New("another had is running on this node")

// Groups maps each role to the Linux group that grants it.
var Groups = map[Role]string{
	Viewer:   "had-view",
	Operator: "had-operator",
	Admin:    "had-admin",
}
