package main

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"

	"hacluster/internal/config"
)

// firewallRule is the name of the inbound rules of had in the firewall of Windows, which refuses what no rule allows.
const firewallRule = "had failover cluster"

// firewallRules are the parameters of netsh that let the other nodes reach the agent of a node.
func firewallRules(bin string, n config.Node) [][]string {
	rule := func(protocol, ports string) []string {
		return []string{"add", "rule", "name=" + firewallRule, "dir=in", "action=allow", "program=" + bin,
			"protocol=" + protocol, "localport=" + ports}
	}
	return [][]string{rule("TCP", fmt.Sprintf("%d,%d", n.Port, n.GossipPort)), rule("UDP", fmt.Sprint(n.GossipPort))}
}

// openFirewall replaces the rules of had. Without them the other nodes may reach this one all the same, for example
// through the firewall of another vendor.
func openFirewall(bin string, n config.Node) error {
	_ = netsh("delete", "rule", "name="+firewallRule) // there may be none
	var errs []error
	for _, rule := range firewallRules(bin, n) {
		errs = append(errs, netsh(rule...))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("the firewall has no rule for had: %w\n  what to do: let the other nodes reach TCP %d and %d and "+
			"UDP %[3]d of this machine (inbound)", err, n.Port, n.GossipPort)
	}
	return nil
}

// closeFirewall removes the rules of had.
func closeFirewall() error {
	err := netsh("delete", "rule", "name="+firewallRule)
	if err != nil && netsh("show", "rule", "name="+firewallRule) != nil { // there is none
		return nil
	}
	return err
}

// netsh changes the firewall (learn.microsoft.com: netsh advfirewall firewall).
func netsh(args ...string) error {
	dir, err := windows.GetSystemDirectory() // not the PATH: the caller is an administrator
	if err != nil {
		return err
	}
	out, err := exec.Command(filepath.Join(dir, "netsh.exe"), append([]string{"advfirewall", "firewall"},
		args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("netsh: %w: %s", err, strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}
