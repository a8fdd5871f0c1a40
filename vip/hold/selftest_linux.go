package hold

import (
	"fmt"
	"net"
	"net/netip"
	"time"

	"hacluster/vip/internal/nl"
)

const selfTestTimeout = 2 * time.Second

// testJoin joins a connection of its own to a listener of its own, and checks that it arrives from a foreign address. The
// rules of another program can prevent that, and a client must not appear to be local. install maps a join in the kernel.
func testJoin(ns nl.Namespace, vip netip.Addr, closedPort uint16, install func(join) error) error {
	var listener *net.TCPListener
	err := ns.Do(func() (err error) {
		listener, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(vip, 0)))
		return err
	})
	if err != nil {
		return err
	}
	defer listener.Close()

	var fd int
	j := join{Client: neighborOf(vip), Service: netip.AddrPortFrom(vip, uint16(listener.Addr().(*net.TCPAddr).Port))}
	err = ns.Do(func() (err error) {
		fd, j.SourcePort, err = bindSocket(vip, nil)
		return err
	})
	if err != nil {
		return err
	}
	defer resetSocket(fd)

	if err := install(j); err != nil {
		return err
	}
	if err := beginConnect(fd, netip.AddrPortFrom(vip, closedPort)); err != nil {
		return err
	}
	_ = listener.SetDeadline(time.Now().Add(selfTestTimeout)) // It fails only on a closed listener.
	conn, err := listener.AcceptTCP()
	if err != nil {
		return fmt.Errorf("waiting for a test connection over the loopback interface: %w", err)
	}
	defer conn.Close()
	if seen := nl.Canonical(conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr()); seen != j.Client {
		return fmt.Errorf("a test connection arrived from %s instead of %s", seen, j.Client)
	}
	return nil
}

// neighborOf returns another host address in the same /30 or /126, because the kernel needs a route to the client. No packet
// is sent to that address.
func neighborOf(vip netip.Addr) netip.Addr {
	network, _ := vip.Prefix(vip.BitLen() - 2)
	if first := network.Addr().Next(); first != vip {
		return first
	}
	return vip.Next()
}
