package fence

// Policy says when a node is fenced. The configuration sets it; package placement applies it.
type Policy string

const (
	Never      Policy = "never"       // only on request (hactl node fence)
	WhenUnsure Policy = "when-unsure" // if the end of the lease does not prove that the owner has ended everything
	Always     Policy = "always"      // each owner that falls silent, also when its lease would prove it
)

// Policies in the order they are documented.
var Policies = []Policy{Never, WhenUnsure, Always}
