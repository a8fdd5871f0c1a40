package proc

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Listener is a listening TCP socket.
type Listener struct {
	Address netip.AddrPort
	Inode   uint64
}

// Listeners lists the listening TCP sockets in the network namespace of this process (proc_net_tcp in the
// kernel's documentation). The kernel walks its connection table for this, which can take milliseconds.
// Package procfs is not used here, because it would also read and parse every established connection.
func Listeners() ([]Listener, error) {
	v4, err4 := readListeners("/proc/net/tcp")
	v6, err6 := readListeners("/proc/net/tcp6")
	if errors.Is(err6, fs.ErrNotExist) { // IPv6 is disabled.
		err6 = nil
	}
	return append(v4, v6...), errors.Join(err4, err6)
}

// ListenersOf returns the addresses on which the processes listen in the network namespace of this process. It omits
// processes that it may not inspect.
func ListenersOf(pids ...int) (found []netip.AddrPort, _ error) {
	isOpen := map[string]bool{}
	for _, pid := range pids {
		for _, file := range OpenFiles(pid) {
			isOpen[file] = true
		}
	}

	all, err := Listeners()
	for _, l := range all {
		if isOpen[SocketName(l.Inode)] {
			found = append(found, l.Address)
		}
	}
	return found, err
}

// HasConnection reports whether an established TCP connection in the network namespace of this process has a port at either end.
func HasConnection(port uint16) (bool, error) {
	const stateEstablished = "01"
	suffix := fmt.Sprintf(":%04X", port)
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // IPv6 may be disabled.
			return false, err
		}
		for line := range strings.Lines(string(table)) {
			if !strings.Contains(line, suffix+" ") {
				continue
			}
			if fields := strings.Fields(line); len(fields) > 3 && fields[3] == stateEstablished &&
				(strings.HasSuffix(fields[1], suffix) || strings.HasSuffix(fields[2], suffix)) {
				return true, nil
			}
		}
	}
	return false, nil
}

// SocketName returns the target of the link in /proc/PID/fd for a socket.
func SocketName(inode uint64) string { return fmt.Sprintf("socket:[%d]", inode) }

func readListeners(path string) ([]Listener, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var listeners []Listener
	lines := bufio.NewScanner(f)
	lines.Scan() // The first line is the header.
	for lines.Scan() {
		l, ok := parseListener(lines.Text())
		if !ok { // The kernel lists all listeners first, and a busy server has many connections.
			break
		}
		listeners = append(listeners, l)
	}
	return listeners, lines.Err()
}

// parseListener parses a line of /proc/net/tcp or tcp6. It returns false unless the socket listens.
func parseListener(line string) (Listener, bool) {
	const stateListen = "0A"
	fields := strings.Fields(line)
	if len(fields) < 10 || fields[3] != stateListen {
		return Listener{}, false
	}
	hexAddress, hexPort, _ := strings.Cut(fields[1], ":")
	raw, addressErr := hex.DecodeString(hexAddress)
	port, portErr := strconv.ParseUint(hexPort, 16, 16)
	inode, inodeErr := strconv.ParseUint(fields[9], 10, 64)
	if errors.Join(addressErr, portErr, inodeErr) != nil {
		return Listener{}, false
	}
	for i := 0; i+4 <= len(raw); i += 4 { // The kernel prints each 32-bit word in host byte order.
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	address, ok := netip.AddrFromSlice(raw)
	return Listener{netip.AddrPortFrom(address.Unmap(), uint16(port)), inode}, ok
}

// SocketHolders lists the processes that have a socket open. It reads the file descriptors of every process, and
// omits processes that it may not inspect.
func SocketHolders(inode uint64) ([]ID, error) {
	all, err := List()
	want := SocketName(inode)
	var holders []ID
	for _, p := range all {
		if slices.Contains(OpenFiles(p.PID), want) {
			holders = append(holders, ID{p.PID, p.Start})
		}
	}
	return holders, err
}
