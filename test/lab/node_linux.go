package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A Node is one machine of the lab. It consists of a network namespace, a directory and, where permitted, a
// cgroup.
type Node struct {
	Name string
	Root string // the node's directory, which contains etc, var, run and log

	lab    *Lab
	host   int // the host part of the node's addresses
	ns     *netNS
	cgroup *cgroup // nil if cgroups are unavailable
	ports  []port

	frozen  atomic.Bool // set by FreezeAll
	mu      sync.Mutex
	procs   []*Proc
	systemd *System
	starver *starver // set by Starve
	disk    string   // the mount point from MountSmallDisk
}

// A port is a veth pair that connects a node to the switch.
type port struct {
	network         int
	eth, switchPort string // interface names in the node and in the switch
	ethIndex        int
	switchIndex     int
	mac             net.HardwareAddr // the MAC address of the node's interface
}

// portName returns the name of the switch interface that connects a node to a network.
func portName(node string, network int) string {
	if network == 0 {
		return node
	}
	return fmt.Sprintf("%s-%d", node, network)
}

// addNode creates a node with one port per network. On error it may return a partially built node, which must
// be closed.
func (l *Lab) addNode(name string, host, networks int) (*Node, error) {
	n := &Node{Name: name, Root: filepath.Join(l.dir, name), lab: l, host: host}
	for _, d := range []string{"etc", "var", "run", "log"} {
		if err := os.MkdirAll(filepath.Join(n.Root, d), 0o755); err != nil {
			return nil, fmt.Errorf("making the directories of node %s: %w", name, err)
		}
	}
	var err error
	if l.record.Cgroup != "" {
		if n.cgroup, err = newCgroup(filepath.Join(l.record.Cgroup, name)); err != nil {
			return nil, fmt.Errorf("adding node %s: %w", name, err)
		}
	}
	if n.ns, err = newNetNS(l.prefix + "-" + name); err != nil {
		return n, fmt.Errorf("adding node %s: %w", name, err)
	}
	for i := range networks {
		if err := n.addPort(i); err != nil {
			return n, fmt.Errorf("adding node %s: %w", name, err)
		}
	}
	return n, n.resetAddrs()
}

// addPort connects the node to the bridge of a network.
func (n *Node) addPort(network int) error {
	p := port{network: network, eth: fmt.Sprintf("eth%d", network), switchPort: portName(n.Name, network)}
	h := n.lab.switchNS.handle
	veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: p.switchPort}, PeerName: p.eth,
		PeerNamespace: netlink.NsFd(n.ns.file.Fd())}
	if err := h.LinkAdd(veth); err != nil {
		return fmt.Errorf("adding veth pair %s: %w", p.switchPort, err)
	}
	outer, err := h.LinkByName(p.switchPort)
	if err != nil {
		return fmt.Errorf("finding port %s: %w", p.switchPort, err)
	}
	br, err := h.LinkByName(bridgeName(network))
	if err != nil {
		return fmt.Errorf("finding bridge %s: %w", bridgeName(network), err)
	}
	inner, err := n.ns.handle.LinkByName(p.eth)
	if err != nil {
		return fmt.Errorf("finding %s: %w", p.eth, err)
	}
	p.switchIndex = outer.Attrs().Index
	p.ethIndex = inner.Attrs().Index
	p.mac = inner.Attrs().HardwareAddr
	n.ports = append(n.ports, p)
	if err := h.LinkSetMaster(outer, br); err != nil {
		return fmt.Errorf("plugging %s into %s: %w", p.switchPort, bridgeName(network), err)
	}
	return errors.Join(h.LinkSetUp(outer), n.ns.handle.LinkSetUp(inner))
}

// Addr returns the node's static IPv4 address on network 0 or 1.
func (n *Node) Addr(network int) netip.Addr { return hostAddr(network, n.host) }

// Addr6 returns the node's static IPv6 address. It is assigned only if Options.IPv6 is set.
func (n *Node) Addr6(network int) netip.Addr { return hostAddr6(network, n.host) }

// MAC returns the MAC address of the node's interface on a network.
func (n *Node) MAC(network int) net.HardwareAddr { return n.ports[network].mac }

// NetNS returns the path of the node's network namespace. Its base name works with "ip netns exec".
func (n *Node) NetNS() string { return n.ns.path }

// Path joins parts to the node's root directory.
func (n *Node) Path(parts ...string) string {
	return filepath.Join(append([]string{n.Root}, parts...)...)
}

// Do calls f on a thread inside the node's network namespace. Sockets that f creates belong to the node.
func (n *Node) Do(f func() error) error { return n.ns.do(f) }

// Command prepares a command that runs in the node's network namespace and cgroup, where PowerCut and
// FreezeAll affect it. The caller may modify SysProcAttr but must not replace it.
//
// If the node is frozen, the command fails to start. The child would otherwise freeze between fork and exec,
// while it holds the files and locks of this process.
func (n *Node) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	full := append([]string{"--net=" + n.ns.path, "--", name}, args...)
	cmd := exec.CommandContext(ctx, "nsenter", full...) // nsenter(1) does not fork, so the PID is the command's.
	n.placeInCgroup(cmd)
	return cmd
}

// placeInCgroup configures cmd to start in the node's cgroup, or to fail if the node is frozen.
func (n *Node) placeInCgroup(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	if n.cgroup != nil {
		cmd.SysProcAttr.UseCgroupFD = true
		cmd.SysProcAttr.CgroupFD = int(n.cgroup.dir.Fd())
	}
	if n.frozen.Load() {
		cmd.Err = fmt.Errorf("node %s is frozen: thaw it first", n.Name)
	}
	cmd.WaitDelay = 2 * time.Second // A grandchild that keeps the pipes open must not block Wait.
}

// AddAddr adds an address to the node's interface in the matching subnet. It skips IPv6 duplicate address
// detection.
func (n *Node) AddAddr(p netip.Prefix) error {
	link, err := n.linkFor(p)
	if err != nil {
		return err
	}
	return setAddr(n.ns.handle, link, p)
}

// DelAddr removes an address. The error wraps EADDRNOTAVAIL if the node does not have it.
func (n *Node) DelAddr(p netip.Prefix) error {
	link, err := n.linkFor(p)
	if err != nil {
		return err
	}
	if err := n.ns.handle.AddrDel(link, netlinkAddr(p)); err != nil {
		return fmt.Errorf("removing %s from node %s: %w", p, n.Name, err)
	}
	return nil
}

// Addrs returns the node's addresses, except for loopback and link-local addresses.
func (n *Node) Addrs() ([]netip.Prefix, error) {
	list, err := n.ns.handle.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("listing addresses of node %s: %w", n.Name, err)
	}
	var out []netip.Prefix
	for _, a := range list {
		if ip, ok := netip.AddrFromSlice(a.IP); ok && !ip.Unmap().IsLoopback() && !ip.IsLinkLocalUnicast() {
			ones, _ := a.Mask.Size()
			out = append(out, netip.PrefixFrom(ip.Unmap(), ones))
		}
	}
	return out, nil
}

// linkFor returns the node's interface whose subnet contains the address.
func (n *Node) linkFor(p netip.Prefix) (netlink.Link, error) {
	for _, port := range n.ports {
		if netip.PrefixFrom(hostAddr(port.network, 0), 24).Contains(p.Addr()) ||
			netip.PrefixFrom(hostAddr6(port.network, 0), 64).Contains(p.Addr()) {
			return n.link(port), nil
		}
	}
	return nil, fmt.Errorf("address %s is on none of node %s's networks", p, n.Name)
}

// link returns the node's end of a port without querying the kernel.
func (n *Node) link(p port) netlink.Link {
	return &netlink.GenericLink{LinkAttrs: netlink.LinkAttrs{Index: p.ethIndex, Name: p.eth}}
}

func netlinkAddr(p netip.Prefix) *netlink.Addr {
	a := &netlink.Addr{IPNet: &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}}
	if p.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	return a
}

func setAddr(h *netlink.Handle, link netlink.Link, p netip.Prefix) error {
	if err := h.AddrReplace(link, netlinkAddr(p)); err != nil {
		return fmt.Errorf("adding %s to %s: %w", p, link.Attrs().Name, err)
	}
	return nil
}

// resetAddrs assigns the node's static addresses and removes all others, except for link-local addresses.
func (n *Node) resetAddrs() error {
	var errs []error
	for _, p := range n.ports {
		link := n.link(p)
		own := []netip.Prefix{netip.PrefixFrom(n.Addr(p.network), 24)}
		if n.lab.opts.IPv6 {
			own = append(own, netip.PrefixFrom(n.Addr6(p.network), 64))
		}
		list, err := n.ns.handle.AddrList(link, netlink.FAMILY_ALL)
		errs = append(errs, err)
		for _, a := range list {
			ip, _ := netip.AddrFromSlice(a.IP)
			isStatic := slices.ContainsFunc(own, func(o netip.Prefix) bool { return o.Addr() == ip.Unmap() })
			if isStatic || ip.IsLinkLocalUnicast() {
				continue
			}
			// The kernel may already have removed a secondary address together with its primary.
			if err := n.ns.handle.AddrDel(link, &a); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
				errs = append(errs, fmt.Errorf("flushing %s: %w", a.IP, err))
			}
		}
		for _, o := range own {
			errs = append(errs, setAddr(n.ns.handle, link, o))
		}
	}
	return errors.Join(errs...)
}

// close kills the node's processes and closes its descriptors. record.destroy removes the namespace, the
// cgroup and the files.
func (n *Node) close() error {
	var err error
	if n.ns != nil {
		err = n.stopUserSpace()
		n.ns.close()
	}
	n.cgroup.close()
	return err
}
