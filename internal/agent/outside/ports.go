package outside

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"
)

// PortTimeout allows for two repetitions of a lost SYN.
const PortTimeout = 4 * time.Second

// A PortTrial is the result of one connection to a port of a group, at the own address of another member.
type PortTrial struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	Port  uint16 `json:"port"`
	// IsOpen means that the port accepts connections. IsFiltered means that the member accepts them on its cluster port,
	// but sends nothing or an ICMP error for this one. Neither is set for a reset, with which Linux answers if the service is
	// stopped.
	IsOpen     bool `json:"open,omitempty"`
	IsFiltered bool `json:"filtered,omitempty"`
}

// TryPorts connects once to each port that the checks use on a virtual IP, on every other possible owner that is not down.
func (m *Monitor) TryPorts(ctx context.Context, isDown func(node string) bool) []PortTrial {
	return m.tryPorts(ctx, isDown, func(ctx context.Context, address netip.AddrPort) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address.String())
		if err == nil {
			conn.Close()
		}
		return err
	})
}

func (m *Monitor) tryPorts(ctx context.Context, isDown func(string) bool,
	connect func(context.Context, netip.AddrPort) error) (trials []PortTrial) {
	st, all := m.State(), m.probes.Load()
	if all == nil {
		return nil
	}
	networks := map[string]netip.Prefix{}
	for _, probes := range *all {
		networks[probes.group] = probes.network
		g, _ := st.Policy.Group(probes.group)
		for _, node := range st.PossibleOwners(g) {
			for _, p := range probes.service {
				trial := PortTrial{Group: probes.group, Node: node, Port: uint16(p.TargetPort())}
				if node != m.Node && probes.isVirtualIP(p.TargetHost()) && !slices.Contains(trials, trial) {
					trials = append(trials, trial)
				}
			}
		}
	}

	ctx, cancel := context.WithTimeout(ctx, PortTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range trials {
		wg.Go(func() {
			trial := &trials[i]
			own, found := addressInNetwork(ctx, st.Nodes[trial.Node].Addresses, networks[trial.Group])
			if !found || isDown(trial.Node) || connect(ctx, own) != nil {
				return
			}
			err := connect(ctx, netip.AddrPortFrom(own.Addr(), trial.Port))
			trial.IsOpen = err == nil
			trial.IsFiltered = err != nil && !errors.Is(err, syscall.ECONNREFUSED)
		})
	}
	wg.Wait()
	return trials
}
