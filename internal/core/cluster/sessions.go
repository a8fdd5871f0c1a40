package cluster

// Sessions says what a switchover does to the login sessions of a group's Tomcats, according to their configuration. It is
// empty if that is unknown or the group has no Tomcat.
type Sessions string

const (
	SessionsMoved  Sessions = "moved"  // Tomcat saves them when it stops, and the next owner loads them.
	SessionsShared Sessions = "shared" // They are replicated, or stored outside Tomcat.
	SessionsLost   Sessions = "lost"   // The users of at least one application must log in again.
)
