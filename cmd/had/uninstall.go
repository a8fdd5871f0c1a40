package main

import (
	"fmt"

	"hacluster/internal/config"
	"hacluster/internal/peer/identity"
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
	if _, isCopy := identity.LoadCopy(n.DataDir, id); isCopy {
		return "" // The node is another machine, which must stay in the cluster.
	}
	return fmt.Sprintf("%[1]s may still be a node of cluster %[2]s. Run `hactl status` on another node.\n"+
		"If %[1]s is down and you will neither reinstall nor replace it, run on the other node: hactl node remove "+
		"%[1]s\nIf the cluster has lost quorum without %[1]s, all groups are down. "+
		"`hactl status` then shows how to recover.\n",
		id.Name, id.Cluster)
}
