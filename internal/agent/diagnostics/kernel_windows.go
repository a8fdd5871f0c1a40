package diagnostics

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"hacluster/internal/base/netutil"
	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// Windows has neither /proc nor a journal, so reports there lack the sections that come from them.

// hasThreadDumps is false, because attaching to a JVM would require code injection.
const hasThreadDumps = false

func (c *collection) addKernelSections([]int) processFacts { return processFacts{} }

func openLogs([]int, string) logFiles { return nil }

func openLatestLog(string, string) logFiles { return nil }

func unitLog(context.Context, string, int) string { return "" }

// serviceProcesses returns the main process, followed by its descendants.
func serviceProcesses(_ context.Context, _ resources.Spec, main int) []int {
	if main == 0 {
		return nil
	}
	tree, _ := proc.ListTree(main) // After an error, the main process must do.
	delete(tree, main)
	return slices.AppendSeq([]int{main}, maps.Keys(tree))
}

// listConnections returns the remote end of each TCP connection that the processes have opened or are opening. Windows does
// not show which requests are unread.
func listConnections(pids []int) (peers []netip.AddrPort, isUnread map[string]bool) {
	sockets, _ := netutil.ListTCPSockets() // Without the table, there is no evidence.
	for _, s := range sockets {
		if s.State != netutil.TCPListen && slices.Contains(pids, s.PID) {
			peers = append(peers, s.Remote)
		}
	}
	return peers, nil
}
