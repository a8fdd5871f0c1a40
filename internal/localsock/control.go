// Package localsock carries the connections between hactl and the agent of the same machine: over a unix socket for root
// and the members of some groups, or over a named pipe for SYSTEM and administrators. Both are named by the path of
// had.toml's key "socket". On Windows no file is there: the name of the pipe is made from the path.
package localsock

import "errors"

// ErrInUse says that another agent listens at the path.
var ErrInUse = errors.New("another had is running on this node")

// Groups of a Linux machine whose members may use the agent, by what they may do.
var Groups = map[Role]string{
	Viewer:   "had-view",
	Operator: "had-operator",
	Admin:    "had-admin",
}
