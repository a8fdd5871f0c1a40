// Package lab runs several nodes on one Linux machine. Each node is a network namespace attached to a bridge,
// with real links, neighbor caches and processes, and optionally with systemd as PID 1. The package knows
// nothing about had: it runs whatever commands the caller starts.
//
// The lab injects faults: power cuts, unplugged cables, partitions, packet loss, delay, duplication,
// reordering, frozen or CPU-starved nodes, and full disks. Its instruments measure the effects:
//   - [Client] and [Users] measure downtime, failed requests and lost sessions.
//   - [Prober] detects when two nodes answer for one address, which violates guarantee S1.
//   - [Observer] detects when two nodes have one address configured. This is harmless behind a closed filter.
//   - [StallMeter] detects pauses of the host, which invalidate measurements.
//
// For example:
//
//	l, err := lab.New(ctx, lab.Options{Nodes: []string{"n1", "n2", "n3"}, Client: true})
//	defer l.Close()
//	p, err := l.Node("n1").Start(lab.ProcOptions{Name: "service", Args: []string{"/path/to/service"}})
//	c, err := l.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(l.VIP(0).Addr(), 8080)})
//	c.Mark()
//	l.Node("n1").PowerCut()
//	report, err := c.Report(c.Marked())
//
// The first network (eth0) is 198.18.0.0/24 and the second (eth1) is 198.18.1.0/24. Options.IPv6 adds
// fd00:18::/64 and fd00:18:1::/64. The gateway is .1, the nodes start at .11, virtual IPs start at .100, and
// the client is .200. Neighbor caches keep the kernel's default settings, so that they behave as they do in
// production.
//
// The namespaces, cgroups and directories of a lab share a random prefix and are recorded in a registry, so
// that [SweepStale] can clean up after a crash.
//
// The package is empty on systems other than Linux.
package lab
