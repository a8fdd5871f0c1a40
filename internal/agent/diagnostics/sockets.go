package diagnostics

import (
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// socket is a line of /proc/PID/net/tcp (proc_pid_net(5)).
type socket struct {
	local, remote netip.AddrPort
	state         string
	waiting       uint64 // of a listening one: connections that the service has not accepted yet
	inode         string
}

var states = map[string]string{"01": "established", "02": "syn-sent", "03": "syn-received", "04": "fin-wait-1",
	"05": "fin-wait-2", "06": "time-wait", "07": "closed", "08": "close-wait", "09": "last-ack", "0A": listening,
	"0B": "closing"}

const listening = "listening"

// readSockets reads such a file. Other lines are left out.
func readSockets(text string) (all []socket) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 10 {
			continue
		}
		local, ok := endpoint(f[1])
		remote, ok2 := endpoint(f[2])
		state, ok3 := states[f[3]]
		if !ok || !ok2 || !ok3 {
			continue
		}
		_, unread, _ := strings.Cut(f[4], ":")
		waiting, _ := strconv.ParseUint(unread, 16, 64)
		all = append(all, socket{local, remote, state, waiting, f[9]})
	}
	return all
}

// endpoint reads an address as the kernel prints it: 32-bit words in the order of this machine, which is little endian.
func endpoint(text string) (a netip.AddrPort, ok bool) {
	host, port, _ := strings.Cut(text, ":")
	raw, err := hex.DecodeString(host)
	n, err2 := strconv.ParseUint(port, 16, 16)
	if err != nil || err2 != nil || len(raw) != 4 && len(raw) != 16 {
		return a, false
	}
	for word := range slices.Chunk(raw, 4) {
		slices.Reverse(word)
	}
	ip, _ := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(ip.Unmap(), uint16(n)), true
}

// mostPeers bounds the lines about connections to others.
const mostPeers = 50

// connections counts the connections of a service: by the port on which it is asked, and by whom it asks itself.
func connections(all []socket, own func(inode string) bool) string {
	ports, counts := map[uint16]bool{}, map[string]int{}
	for _, s := range all {
		if s.state == listening && own(s.inode) {
			ports[s.local.Port()] = true
			counts[fmt.Sprintf("port %d: waiting to be accepted", s.local.Port())] += int(min(s.waiting, 1<<20))
		}
	}
	for _, s := range all {
		switch {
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
		if i == mostPeers {
			fmt.Fprintf(&b, "%d more\n", len(lines)-i)
			break
		}
		fmt.Fprintf(&b, "%s %d\n", line, counts[line])
	}
	return b.String()
}
