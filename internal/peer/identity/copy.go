package identity

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"hacluster/internal/base/text"
)

// ErrCopy means that the agent must not run, because this machine is a clone or a restored backup of another one.
var ErrCopy = errors.New("this machine seems to be a copy")

// copyFileName is the file in the data directory that holds a Copy. It is not part of identity.json, so that an
// administrator can delete it.
const copyFileName = "copy.json"

// Copy records that another machine was running as this node, and that only that machine had the node's addresses.
type Copy struct {
	NodeID   string       `json:"node_id"`
	Original string       `json:"original"` // describes the other machine for administrators
	IPs      []netip.Addr `json:"ips"`      // the node's addresses at that time
}

// LoadCopy returns the record of a node. A record that is unreadable proves nothing, and neither does one from before a rejoin.
func LoadCopy(dataDir string, id Identity) (c Copy, found bool) {
	err := readJSON(filepath.Join(dataDir, copyFileName), &c)
	return c, err == nil && c.NodeID == id.NodeID
}

// SaveCopy writes the record durably.
func SaveCopy(dataDir string, c Copy) error { return writeJSON(dataDir, copyFileName, c) }

// ClearCopy removes the record, which must exist.
func ClearCopy(dataDir string) error { return os.Remove(filepath.Join(dataDir, copyFileName)) }

// Err returns an error that wraps ErrCopy and gives the evidence.
func (c Copy) Err(node string) error {
	return fmt.Errorf("%w of node %s, which was running on %s at the same time. Run `hactl status` on this machine "+
		"for instructions", ErrCopy, node, c.Original)
}

// Advice tells the administrator of this machine what to do. service is the name of the agent's system service.
// No step affects the cluster while the original is running.
func (c Copy) Advice(node, dataDir, configDir, service string) string {
	remove := "had uninstall"
	if service != "had" { // The other agents of a shared witness must keep running.
		remove = text.ManualStartupCommand(service)
	}
	return fmt.Sprintf("had has stopped on this machine, because node %[1]s was also running on %[2]s. "+
		"Is this machine a copy of %[1]s? "+
		"If it is, remove had from this machine only: run `%[3]s` here, and then delete %[4]s and %[5]s here. "+
		"Do not remove %[1]s from the cluster, and do not follow the manual's page \"Uninstall\". "+
		"To use this machine as %[1]s instead, power off the other machine permanently. Then put the address of this machine into "+
		"`addresses` in had.toml, delete %[6]s, and run `%[7]s`",
		node, c.Original, remove, configDir, dataDir, filepath.Join(dataDir, copyFileName), text.StartCommand(service))
}
