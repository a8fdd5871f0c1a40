package main

import (
	"fmt"

	"hacluster/internal/config"
	"hacluster/internal/identity"
)

// membershipReminder returns a reminder that uninstalling does not remove the node from its cluster. file is
// the path of had.toml. It returns "" if this machine has no identity.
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
