package main

import (
	"fmt"
	"os"
	"strings"
)

// reservedPortsFile lists the ports that Linux never assigns to outgoing connections.
const reservedPortsFile = "/proc/sys/net/ipv4/ip_local_reserved_ports"

// reservePorts adds ports to the list in the given file. On a load balancer, ip_local_port_range often covers
// all ports. The agent could not restart while an outgoing connection was using its port.
func reservePorts(list string, ports ...int) error {
	text, err := os.ReadFile(list)
	if err != nil {
		return err
	}
	all := strings.TrimSpace(string(text))
	for _, p := range ports {
		all += fmt.Sprint(",", p)
	}
	return os.WriteFile(list, []byte(strings.TrimPrefix(all, ",")), 0o644)
}
