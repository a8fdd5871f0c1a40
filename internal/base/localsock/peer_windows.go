package localsock

import (
	"net"

	"hacluster/internal/base/text"
)

// AdviseOnDenial returns what to do if this process may not connect. No group grants access on Windows.
func AdviseOnDenial() string { return "run hactl as " + text.AdminAccount }

// PeerName returns a fixed name. Clients connect anonymously, and only administrators can open the pipe.
func PeerName(net.Conn) string { return "administrator" }

// PeerRole returns Admin because only administrators can open the pipe.
func PeerRole(net.Conn) Role { return Admin }

// GrantGroupAccess does nothing: the pipe is for administrators only.
func GrantGroupAccess(string) error { return nil }

// IsPeerRoot returns true because only administrators can open the pipe.
func IsPeerRoot(net.Conn) bool { return true }
