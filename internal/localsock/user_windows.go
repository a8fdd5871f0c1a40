package localsock

import "net"

// GroupHint is empty: nobody else may use the agent.
const GroupHint = ""

// PeerName does not ask the pipe's client who it is. Only administrators can open the pipe.
func PeerName(net.Conn) string { return "administrator" }

// PeerRole is that of an administrator.
func PeerRole(net.Conn) Role { return Admin }

// GrantGroupAccess does nothing: the pipe is for administrators only.
func GrantGroupAccess(string) error { return nil }
