package diagnostics

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// socket is a line of /proc/PID/net/tcp (proc_pid_net(5)).
type socket struct {
	local, remote netip.AddrPort
	state         string
	backlog       uint64 // the unread bytes or, for a listening socket, the connections that have not been accepted yet
	inode         string
}

var tcpStates = map[uint64]string{0x01: established, 0x02: "syn-sent", 0x03: "syn-received", 0x04: "fin-wait-1",
	0x05: "fin-wait-2", 0x06: "time-wait", 0x07: "closed", 0x08: "close-wait", 0x09: "last-ack", 0x0A: listening,
	0x0B: "closing"}

const established, listening = "established", "listening"

// readSockets lists the TCP sockets in the network namespace of the process whose /proc directory is dir. It omits a
// table that it cannot read.
func readSockets(dir string) (all []socket) {
	fs, err := procfs.NewFS(dir)
	if err != nil {
		return nil
	}
	//lint:ignore SA1019 The suggested netlink query cannot see the network namespace of another process.
	v4, _ := fs.NetTCP()
	//lint:ignore SA1019 The suggested netlink query cannot see the network namespace of another process.
	v6, _ := fs.NetTCP6()
	for _, line := range slices.Concat(v4, v6) {
		state, known := tcpStates[line.St]
		if !known {
			continue
		}
		all = append(all, socket{
			local:   endpoint(line.LocalAddr, line.LocalPort),
			remote:  endpoint(line.RemAddr, line.RemPort),
			state:   state,
			backlog: line.RxQueue,
			inode:   strconv.FormatUint(line.Inode, 10),
		})
	}
	return all
}

// endpoint combines an address and a port. It converts IPv4-mapped addresses to IPv4.
func endpoint(ip net.IP, port uint64) netip.AddrPort {
	address, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(address.Unmap(), uint16(port))
}

// isAcceptedBy reports whether a connection was made to a listening socket. Another service can have the port on another address.
func (s socket) isAcceptedBy(listener socket) bool {
	return s.local == listener.local || listener.local.Addr().IsUnspecified() && s.local.Port() == listener.local.Port()
}

// listeningPorts returns the ports of a service. own reports whether a socket belongs to it.
func listeningPorts(all []socket, own func(inode string) bool) map[uint16]bool {
	ports := map[uint16]bool{}
	for _, s := range all {
		if s.state == listening && own(s.inode) {
			ports[s.local.Port()] = true
		}
	}
	return ports
}

// maxConnectionLines limits the output of describeConnections.
const maxConnectionLines = 50

// describeConnections counts a service's inbound connections by local port and its outbound connections by
// peer. own reports whether a socket belongs to the service.
func describeConnections(all []socket, own func(inode string) bool) string {
	ports, counts := listeningPorts(all, own), map[string]int{}
	for _, s := range all {
		switch {
		case s.state == listening && own(s.inode):
			counts[fmt.Sprintf("port %d: waiting to be accepted", s.local.Port())] += int(min(s.backlog, 1<<20))
		case s.state == listening:
		case ports[s.local.Port()]:
			counts[fmt.Sprintf("port %d: %s", s.local.Port(), s.state)]++
		case own(s.inode):
			counts[fmt.Sprintf("to %s: %s", s.remote, s.state)]++
		}
	}
	lines := slices.Sorted(maps.Keys(counts))
	var b strings.Builder
	for i, line := range lines {
		if i == maxConnectionLines {
			fmt.Fprintf(&b, "%d more\n", len(lines)-i)
			break
		}
		fmt.Fprintf(&b, "%s %d\n", line, counts[line])
	}
	return b.String()
}
