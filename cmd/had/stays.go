package main

import (
	"fmt"

	"hacluster/internal/config"
	"hacluster/internal/identity"
)

// membershipReminder says what a removed agent leaves behind in its cluster. file is its had.toml. The text is empty when this
// machine is no node, as far as its files say.
func membershipReminder(file string) string {
	n, err := config.LoadNode(file)
	if err != nil {
		return ""
	}
	id, err := identity.Load(n.DataDir)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%[1]s may still be a node of cluster %[2]s. If `hactl status` on another node shows it as down, "+
		"and it is not to come back or to be replaced, run there: hactl node remove %[1]s\n"+
		"If the others still need its vote, no group is served: `hactl status` there says what to do.\n",
		id.Name, id.Cluster)
}
