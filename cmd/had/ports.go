package main

import (
	"fmt"
	"os"
	"strings"
)

// reservedPortsFile is Linux's list of the ports that no outgoing connection gets automatically.
const reservedPortsFile = "/proc/sys/net/ipv4/ip_local_reserved_ports"

// reservePorts adds ports to the list. A balancer often has all ports for its connections (ip_local_port_range). While one
// of them had the port of the agent, that could not start again.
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
