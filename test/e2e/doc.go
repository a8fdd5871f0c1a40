// Package e2e runs real clusters of had in network namespaces and injects faults into them. It uses the
// binaries that users install, and operates them through hactl. The end-to-end tests, the demo and the
// benchmarks share it.
//
// StartCluster and StartSystemdCluster create a Cluster. Cluster.Run injects the fault of a Scenario and
// returns the Outcome that clients observed. Nemesis runs rounds of random faults. Comments refer to the
// guarantees S1 to S4, L1 to L6, E1 and E2 of docs/project/guarantees.md.
//
// Tests that start clusters need root and build tags:
//
//	go test -tags integration ./test/e2e                  # the CI tier
//	go test -tags integration,release ./test/e2e          # also the release tier
//	go test -tags integration,release,nemesis ./test/e2e  # also random faults
//
// Tests that measure time or CPU usage precisely do not call t.Parallel, so they have the machine to
// themselves.
package e2e
