package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/netutil"
	"hacluster/internal/base/text"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/transport"
)

const (
	copyCheckInterval = 2 * time.Second
	// copyReportPeriod is how long the original reports a copy. The copy stops, so it makes contact only once.
	copyReportPeriod = time.Minute
	// maxDescribedIPs limits the addresses in the description of a machine.
	maxDescribedIPs = 3
)

// machine describes the machine of an agent process to another process of the same node.
type machine struct {
	NodeID      string `json:"node_id"`
	Process     string `json:"process"`
	Description string `json:"description"`
	// IPs holds the node's recorded addresses if the machine has all of them, and is empty otherwise.
	IPs []netip.Addr `json:"ips,omitempty"`
}

// originalRPC is sent by a node to its own recorded addresses.
var originalRPC = transport.Method[machine, machine]{Name: "original", AllowsWitness: true}

// CopyDetector finds out whether this machine is a copy of another machine that runs as the same node. On the original, it
// reports the copy. The section "Copies of a node" in internal/agent/DESIGN.md has the rules.
type CopyDetector struct {
	Network *Network
	Process string // the ID of this agent process
	Clock   clock.Clock
	OnCopy  func() // called on the original when a copy has made contact; must not block

	latest atomic.Pointer[copyContact]
}

type copyContact struct {
	original, copy string // descriptions of the machines
	at             time.Time
}

// RegisterHandlers lets this machine answer its copies.
func (c *CopyDetector) RegisterHandlers(s *transport.Server) {
	transport.Handle(s, originalRPC, c.handle)
}

func (c *CopyDetector) handle(_ context.Context, from string, other machine) (machine, error) {
	if from != c.directory().id.Name {
		return machine{}, fmt.Errorf("node %s is not a copy of this node", from)
	}
	self := c.describeSelf()
	if self.isOriginalOf(other) {
		c.latest.Store(&copyContact{original: self.Description, copy: other.Description, at: c.Clock()})
		c.OnCopy()
	}
	return self, nil
}

// isOriginalOf reports whether both run as the same node, and only m has its addresses. The processes are equal if a NAT
// router or a relay has led an agent back to itself.
func (m machine) isOriginalOf(other machine) bool {
	return m.NodeID == other.NodeID && m.Process != other.Process && len(m.IPs) > 0 && len(other.IPs) == 0
}

func (c *CopyDetector) directory() *Directory { return c.Network.cfg.Directory }

func (c *CopyDetector) describeSelf() machine {
	d := c.directory()
	return machine{NodeID: d.id.NodeID, Process: c.Process, Description: d.DescribeMachine(), IPs: d.heldIPs(d.MembershipState())}
}

// Conditions reports a copy that has recently made contact.
func (c *CopyDetector) Conditions() []incident.Condition {
	contact := c.latest.Load()
	if contact == nil || c.Clock().Sub(contact.at) > copyReportPeriod {
		return nil
	}
	return []incident.Condition{incident.New(catalog.DuplicateNode, incident.Subject{},
		"machines", contact.original+" and "+contact.copy, "copy", contact.copy)}
}

// CheckCopyRecord returns an error that wraps identity.ErrCopy if an earlier process has found the original. The record is void
// on a machine that has the original's addresses, such as a copy that has deliberately replaced the original.
func (d *Directory) CheckCopyRecord() error {
	record, found := identity.LoadCopy(d.cfg.DataDir, d.id)
	if !found {
		return nil
	}
	if !d.hasIPs(record.IPs) && !d.hasIPs(*d.lastHeld.Load()) {
		return record.Err(d.id.Name)
	}
	if err := identity.ClearCopy(d.cfg.DataDir); err != nil {
		d.log.Warn("failed to delete the outdated record that this machine is a copy", "err", err)
	}
	return nil
}

// Watch calls Check until ctx is canceled or Check returns an error, and returns that error.
func (c *CopyDetector) Watch(ctx context.Context) error {
	for clock.Sleep(ctx, copyCheckInterval) {
		if err := c.Check(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Check looks for the original if this machine lacks an address of the node. If the original responds, Check records that
// for later processes, and returns an error that wraps identity.ErrCopy. It returns no other error.
func (c *CopyDetector) Check(ctx context.Context) error {
	d := c.directory()
	st := d.MembershipState()
	isMember := st.Nodes[d.id.Name].ID == d.id.NodeID
	if !isMember || len(d.heldIPs(st)) > 0 {
		return nil
	}

	// If the original was off, the leader may have recorded the addresses of a copy. That does not make the original a copy.
	if d.hasIPs(*d.lastHeld.Load()) {
		return nil
	}

	self := c.describeSelf()
	other, err := c.callOriginal(ctx, self)
	if err != nil || !other.isOriginalOf(self) || d.hasIPs(other.IPs) {
		return nil
	}

	// That also holds while one of the original's networks is down.
	if slices.ContainsFunc(*d.lastHeld.Load(), func(ip netip.Addr) bool { return !slices.Contains(other.IPs, ip) && d.hasIPs([]netip.Addr{ip}) }) {
		return nil
	}
	record := identity.Copy{NodeID: d.id.NodeID, Original: other.Description, IPs: other.IPs}
	if err := identity.SaveCopy(d.cfg.DataDir, record); err != nil {
		d.log.Warn("failed to record that this machine is a copy", "err", err)
	}
	return record.Err(d.id.Name)
}

// callOriginal calls the recorded addresses that this machine lacks. The other nodes relay the connection if a firewall
// blocks the direct route.
func (c *CopyDetector) callOriginal(ctx context.Context, self machine) (machine, error) {
	d, main := c.directory(), c.Network.Dialer
	resolve := func(node string) []string {
		return slices.DeleteFunc(slices.Clone(d.RecordedAddresses(node)), func(address string) bool {
			return d.hasIPs([]netip.Addr{d.ipOf(address)}) && node == d.id.Name
		})
	}
	dialer := &transport.Dialer{Credentials: main.Credentials, Allow: main.Allow, Timeout: main.Timeout, Hosts: main.Hosts,
		Resolve: resolve, Paths: &transport.Paths{Resolve: resolve}, Router: relayRouter{d}}
	client := &transport.Client{Dial: func(ctx context.Context, node string) (net.Conn, error) {
		return dialer.Dial(ctx, node, transport.ALPNLease)
	}}
	defer client.Close()
	return transport.Call(ctx, client, d.id.Name, originalRPC, self, rpcTimeout)
}

// relayRouter offers the other nodes as relays. Unlike Network, it needs no connection to them, so it works at startup.
type relayRouter struct{ directory *Directory }

func (r relayRouter) Relays(to string) (out []string) {
	for node := range r.directory.MembershipState().Nodes {
		if node != to && len(out) < maxRelays {
			out = append(out, node)
		}
	}
	return out
}

func (relayRouter) RequestReverse(context.Context, string, string) (*transport.Conn, error) {
	return nil, errors.ErrUnsupported
}

func (relayRouter) NotifyIndirect() {}

// ipOf returns the IP address of HOST:PORT, or the zero address if the host name has never been resolved.
func (d *Directory) ipOf(address string) netip.Addr {
	at, _ := netip.ParseAddrPort(cmp.Or(d.hosts.IP(address), address))
	return at.Addr().Unmap().WithZone("")
}

// usableIPs returns the addresses in had.toml that are assigned to this machine.
func (d *Directory) usableIPs() (ips []netip.Addr) {
	for _, address := range d.localAddresses() {
		ips = append(ips, d.ipOf(address))
	}
	missing := netutil.MissingAddresses(ips)
	return slices.DeleteFunc(ips, func(ip netip.Addr) bool { return !ip.IsValid() || slices.Contains(missing, ip) })
}

// hasIPs reports whether ips is not empty and this agent can be reached at all of them.
func (d *Directory) hasIPs(ips []netip.Addr) bool {
	usable := d.usableIPs()
	return len(ips) > 0 && !slices.ContainsFunc(ips, func(ip netip.Addr) bool { return !slices.Contains(usable, ip) })
}

// heldIPs returns the addresses that st records for this node if this machine has all of them, and nil otherwise.
func (d *Directory) heldIPs(st cluster.State) (ips []netip.Addr) {
	for _, address := range st.Nodes[d.id.Name].Addresses {
		ips = append(ips, d.ipOf(address))
	}
	if !d.hasIPs(ips) {
		return nil
	}
	return ips
}

// DescribeMachine returns the host name and the addresses by which an administrator can tell this machine from a copy.
func (d *Directory) DescribeMachine() string {
	host, _ := os.Hostname()
	ips := d.usableIPs()
	if len(ips) == 0 {
		ips, _ = netutil.LocalAddresses()
		ips = slices.DeleteFunc(ips, func(ip netip.Addr) bool { return !ip.IsGlobalUnicast() })
	}
	return fmt.Sprintf("%s (%s)", text.Abbreviate(host, 64), joinAddresses(ips[:min(len(ips), maxDescribedIPs)]))
}
