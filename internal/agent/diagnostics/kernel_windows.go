package diagnostics

import (
	"context"
	"maps"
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

// listConnections returns only the peers of the processes. Windows does not show which requests are unread.
func listConnections(pids []int) (c connections) {
	sockets, _ := netutil.ListTCPSockets() // Without the table, there is no evidence.
	for _, s := range sockets {
		if s.State != netutil.TCPListen && slices.Contains(pids, s.PID) {
			c.peers = append(c.peers, s.Remote)
		}
	}
	return c
}

func sumWritePositions([]int) int64 { return 0 }
