package localsock

import "net"

// Others is empty: nobody else may use the agent.
const Others = ""

// User does not ask the pipe's client who it is. Only administrators can open the pipe.
func User(net.Conn) string { return "administrator" }

// RoleOf is that of an administrator.
func RoleOf(net.Conn) Role { return Admin }

// Share does nothing: the pipe is for administrators only.
func Share(string) error { return nil }
