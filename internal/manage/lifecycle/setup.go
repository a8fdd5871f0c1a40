package lifecycle

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
)

// Setup describes the node that `init` or `join` creates.
type Setup struct {
	Dir  string // The directory for had.toml and tls/.
	Node config.Node
}

// ConfigPath returns the path of had.toml.
func (n Setup) ConfigPath() string { return filepath.Join(n.Dir, "had.toml") }

// checkUnused returns an error if this machine has any files of a node, so that no key is ever overwritten.
func (n Setup) checkUnused() error {
	for _, dir := range []string{n.Dir, n.Node.DataDir} {
		if err := fsutil.CheckOwnerRecursively(dir); err != nil {
			return err
		}
	}
	if err := CheckDataFormat(n.Node.DataDir); err != nil {
		return err
	}
	t := n.Node.TLS
	files := append([]string{n.ConfigPath(), caKeyPath(t), t.CA, t.Cert, t.Key, t.GossipKey},
		identity.Files(n.Node.DataDir)...)
	var existing []string
	for _, f := range files {
		if _, err := os.Lstat(f); err == nil {
			existing = append(existing, f)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("looking for %s: %w", f, err)
		}
	}
	// A missing directory is fine, and an unreadable one fails at the first write.
	entries, _ := os.ReadDir(n.Node.DataDir)
	for _, e := range entries {
		f := filepath.Join(n.Node.DataDir, e.Name())
		if e.Name() != "lost+found" && !slices.Contains(existing, f) { // The directory may be a mount point.
			existing = append(existing, f)
		}
	}
	if len(existing) == 0 {
		return nil
	}
	problem := "this machine already has the files of a node"
	if id, err := identity.Load(n.Node.DataDir); err == nil {
		problem = fmt.Sprintf("this machine is already node %s of cluster %s", id.Name, id.Cluster)
	}
	return &api.Error{Code: api.CodeRefused, Message: problem + ". Nothing was changed", Details: existing,
		Hint: "to keep this node, start had. If the cluster rejects the node, run `hactl token --rejoin NODE` on a " +
			"member, and then `hactl node rejoin --token TOKEN` on this machine. " +
			"To start over, run `hactl node remove NODE` on another node, stop had on this machine, and delete " +
			"the listed files and " + n.Node.DataDir}
}

// CheckDataFormat refuses a data directory of an incompatible version. Commands call it before they write there.
func CheckDataFormat(dataDir string) error {
	if err := identity.CheckFormat(dataDir); err != nil {
		return &api.Error{Code: api.CodeRefused, Message: err.Error(), Details: identity.OtherFormatSteps(),
			Hint: "follow the listed steps"}
	}
	return nil
}

// writeFiles writes all files of the node. It writes had.toml last, so that an agent never starts with
// incomplete files.
func (n Setup) writeFiles(s keyMaterial, id identity.Identity, saveMembership func() error) error {
	for _, dir := range []string{n.Dir, filepath.Dir(n.Node.TLS.Key), n.Node.DataDir} {
		if err := fsutil.MakePrivateDir(dir); err != nil {
			return fmt.Errorf("creating the directories of the node: %w", err)
		}
	}
	if err := s.write(n.Node.TLS); err != nil {
		return err
	}
	if err := identity.Save(n.Node.DataDir, id); err != nil {
		return err
	}
	if err := saveMembership(); err != nil {
		return err
	}
	return fsutil.WritePrivateFile(n.ConfigPath(), n.Node.Encode())
}

// RaftAddresses returns the host and cluster port of each network.
func (n Setup) RaftAddresses() []string { return n.addressesWithPort(n.Node.Port) }

func (n Setup) GossipAddresses() []string { return n.addressesWithPort(n.Node.GossipPort) }

// addressesWithPort returns the node's addresses with a port.
func (n Setup) addressesWithPort(port int) []string {
	var all []string
	for _, a := range n.Node.Addresses {
		all = append(all, net.JoinHostPort(a, strconv.Itoa(port)))
	}
	return all
}

func (n Setup) newIdentity(cluster, clusterID, nodeID string) identity.Identity {
	return identity.Identity{Cluster: cluster, ClusterID: clusterID, Name: n.Node.Name, NodeID: nodeID, Role: n.Node.Role}
}

// CheckOwnAddresses rejects addresses that this machine does not have, because had would wait for them
// forever. It accepts names that do not resolve yet, and leaves syntax errors to the validation of had.toml.
func CheckOwnAddresses(all []string) error {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return fmt.Errorf("listing the addresses of this machine: %w", err)
	}
	has := func(ip net.IP) bool {
		return slices.ContainsFunc(own, func(a net.Addr) bool { n, ok := a.(*net.IPNet); return ok && n.IP.Equal(ip) })
	}
	for _, given := range all {
		ips := []net.IP{net.ParseIP(given)}
		if ips[0] == nil {
			ips, _ = net.LookupIP(given)
			// OS installers often map the host name to a loopback address in /etc/hosts.
			if i := slices.IndexFunc(ips, net.IP.IsLoopback); i >= 0 {
				return usagef("use --address with one of: "+strings.Join(LocalAddresses(), ", ")+". "+
					"Alternatively, correct "+text.Local.Choose("/etc/hosts", "the hosts file"),
					"on this machine, %s resolves to the loopback address %s, which other machines cannot reach", given, ips[i])
			}
		}
		if len(ips) > 0 && !slices.ContainsFunc(ips, has) {
			return usagef("use --address with one of: "+strings.Join(LocalAddresses(), ", "),
				"this machine does not have the address %s", given)
		}
	}
	return nil
}

// LocalAddresses returns this machine's global unicast addresses for a hint, or a placeholder if there are
// none.
func LocalAddresses() []string {
	found := []string{}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return []string{"IP"}
	}
	for _, a := range addrs {
		if ip, ok := a.(*net.IPNet); ok && ip.IP.IsGlobalUnicast() {
			found = append(found, ip.IP.String())
		}
	}
	if len(found) == 0 {
		return []string{"IP"}
	}
	return found
}

// RequireNodePlatform returns an error on operating systems where hactl is only a remote client.
func RequireNodePlatform(command string) error {
	if runtime.GOOS == "linux" || runtime.GOOS == "windows" {
		return nil
	}
	return refusef("run the command on Linux or Windows", "hactl %s is not supported on %s", command, runtime.GOOS)
}
