package fence

// Policy specifies when the scheduler fences a node.
type Policy string

const (
	Never      Policy = "never"       // only on request (hactl node fence)
	WhenUnsure Policy = "when-unsure" // if the expiry of the lease does not prove that the owner has stopped
	Always     Policy = "always"      // whenever an owner becomes unreachable
)

// Policies lists all policies in the order of the documentation.
var Policies = []Policy{Never, WhenUnsure, Always}
