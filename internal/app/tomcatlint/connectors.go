package tomcatlint

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"hacluster/health"
	"hacluster/internal/app/java"
	"hacluster/internal/core/catalog"
)

// ConnectorState is what was observed at the port of a connector.
type ConnectorState string

const (
	NotObserved  ConnectorState = ""
	Listening    ConnectorState = "listening" // An AJP connector has also responded to a ping.
	NotListening ConnectorState = "not-listening"
	// Unresponsive is an AJP connector that listens but does not respond. Tomcat opens the port before it starts the
	// connector, and leaves it open if the start fails.
	Unresponsive ConnectorState = "unresponsive"
)

const pingTimeout = time.Second

// inspect reads the configuration of a Tomcat and compares it with what the process really does.
func (p process) inspect(localAddrs []netip.Addr) Tomcat {
	t := p.readConfig(localAddrs)
	const sampleBytes = 256 << 10
	t.HasOtherLogFormat = java.HasOtherLogFormat(readRecentLog(p.files.Within(t.Base), t.Base, sampleBytes))
	if t.Stops = p.stops; t.Stops.Service != "" {
		t.Stops.measure(readRecentLog(p.files.Within(t.Base), t.Base, maxStopLogBytes))
	}
	if !p.listenersKnown {
		return t
	}
	var wg sync.WaitGroup
	for i := range t.Connectors {
		wg.Go(func() { t.Connectors[i].observe(p.listeners) })
	}
	wg.Wait()
	return t
}

// observe sets the state of the connector, given the listening sockets of its process.
func (c *Connector) observe(listeners []netip.AddrPort) {
	configured, err := netip.ParseAddr(c.Address)
	isSpecific := err == nil && !configured.IsUnspecified()
	i := slices.IndexFunc(listeners, func(l netip.AddrPort) bool {
		return int(l.Port()) == c.Port && (!isSpecific || l.Addr() == configured.WithZone(""))
	})
	if i < 0 {
		c.State = NotListening
		return
	}
	c.State = Listening
	addr := listeners[i].Addr()
	if c.Address != "" && err != nil { // Tomcat has resolved a host name or a property.
		c.Address = addr.String()
	}
	if !c.AJP {
		return
	}
	c.Exposed = !addr.IsLoopback()
	if addr.IsUnspecified() {
		addr = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	if !respondsToPing(netip.AddrPortFrom(addr, listeners[i].Port())) {
		c.State, c.Exposed = Unresponsive, false
	}
}

func respondsToPing(addr netip.AddrPort) bool {
	conn, err := net.DialTimeout("tcp", addr.String(), dialTimeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(pingTimeout)) // It fails only on a closed connection.
	return health.PingAJP(conn) == nil
}

// failure returns the code that explains why the connector does not work, or "" if no failure was observed.
func (c Connector) failure() catalog.Code {
	switch {
	case c.State == NotListening && c.hasSpecificAddress():
		return catalog.ConnectorNotBound
	case c.State == NotListening:
		return catalog.ConnectorNotListening
	case c.State == Unresponsive && !c.HasSecret && !c.SecretOptional:
		return catalog.ConnectorLacksSecret
	case c.State == Unresponsive:
		return catalog.ConnectorUnresponsive
	}
	return ""
}

// hasSpecificAddress reports whether the connector needs an address that the node may lack.
func (c Connector) hasSpecificAddress() bool {
	a, _ := netip.ParseAddr(c.Address)
	return c.Address != "" && c.Address != "localhost" && !a.IsLoopback() && !a.IsUnspecified()
}
