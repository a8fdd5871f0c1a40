package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/raft"
)

// StoppedNode is what could be read from the disk of a stopped node, or of a node that is about to be stopped.
type StoppedNode struct {
	ConfigFile  string // The path of had.toml.
	Config      config.Node
	Identity    identity.Identity // NodeID is empty if no file contains it.
	Credentials *pki.Credentials  // It is nil if the certificate is unreadable.
	Store       raft.DiskState
	StoreErr    error // Why the Raft store or the identity is unusable.
	IsRunning   bool  // Store is only a preview, so a plan must not be committed.
}

// checkAgentStopped returns an error if had is running with this configuration.
func checkAgentStopped(ctx context.Context, configFile string, n config.Node) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if pid := findSupervisor(configFile); pid != 0 {
		return refusef("run `"+text.StopCommand(ServiceName(configFile))+"` first", "had is running on this node (process %d)",
			pid)
	}
	if !IsAgentListening(ctx, n.Socket) {
		return nil
	}
	return refusef("run `"+text.StopCommand(ServiceName(configFile))+"` first", "had is running on this node")
}

// Inspect reads the files of the stopped local node without changing them.
func Inspect(ctx context.Context, configFile string) (StoppedNode, error) {
	return inspect(configFile, func(local *StoppedNode) error {
		if err := checkAgentStopped(ctx, configFile, local.Config); err != nil {
			return err
		}
		local.Store, local.StoreErr = raft.ReadDiskState(local.Config.DataDir)
		if errors.Is(local.StoreErr, raft.ErrInUse) {
			return refusef("run `"+text.StopCommand(ServiceName(configFile))+"` first", "had is running on this node: %v", local.StoreErr)
		}
		return nil
	})
}

// InspectRunning is like Inspect while the agent runs. The agent's own state would not do, because it stays empty after a
// restart until there is a leader.
func InspectRunning(configFile string) (StoppedNode, error) {
	return inspect(configFile, func(local *StoppedNode) (err error) {
		local.IsRunning = true
		if local.Store, err = raft.PreviewDiskState(local.Config.DataDir); err != nil {
			return refusef("run the command again. If it fails again, run `"+text.StopCommand(ServiceName(configFile))+"` first",
				"cannot read the cluster state while had is running: %v", err)
		}
		return nil
	})
}

func inspect(configFile string, readStore func(*StoppedNode) error) (StoppedNode, error) {
	n, err := config.LoadNode(configFile)
	if err != nil {
		return StoppedNode{}, refusef("give the path of had.toml with --config. To replace a node with this machine, "+
			"run `hactl join` with a token from `hactl token --rejoin NODE`", "failed to read this node's had.toml: %v", err)
	}
	local := StoppedNode{ConfigFile: configFile, Config: n}
	if err := CheckDataFormat(n.DataDir); err != nil {
		return local, err
	}
	if err := readStore(&local); err != nil {
		return local, err
	}
	local.Credentials, _ = pki.LoadCredentials(n.TLS.CA, n.TLS.Cert, n.TLS.Key)
	id, err := identity.Load(n.DataDir)
	switch {
	case err == nil && id.Name != n.Name:
		return local, refusef("restore the previous name in had.toml", "had.toml names this node %s, but its data directory "+
			"was created for node %s", n.Name,
			id.Name)
	case err == nil:
		local.Identity = id
	default:
		local.Identity = identity.Identity{Name: n.Name, Role: n.Role}
		if local.Credentials != nil {
			c := local.Credentials.Identity
			local.Identity.Cluster, local.Identity.ClusterID, local.Identity.NodeID = c.Cluster, c.ClusterID, c.NodeID
		}
		if local.StoreErr == nil {
			local.StoreErr = err
		}
	}
	return local, nil
}

// DescribeStore describes the condition of the Raft store.
func (local StoppedNode) DescribeStore() string {
	switch {
	case errors.Is(local.StoreErr, raft.ErrWiped), errors.Is(local.StoreErr, fs.ErrNotExist):
		return "the replicated state in " + local.Config.DataDir + " is missing"
	case local.StoreErr != nil:
		if damage, ok := raft.DescribeDamage(local.StoreErr); ok {
			return damage
		}
		return local.StoreErr.Error()
	}
	return fmt.Sprintf("the replicated state in %s is intact, up to entry %d", local.Config.DataDir, local.Store.Position.Index)
}

// IsVoter reports whether the node has a vote according to its own Raft store.
func (local StoppedNode) IsVoter() bool {
	return slices.Contains(local.Store.Servers, raft.Server{Name: local.Identity.Name, Voter: true})
}

// OtherSoleVoter returns the other member if dynamic quorum has made it the only voter, and "" otherwise.
func (local StoppedNode) OtherSoleVoter() string {
	voters := slices.DeleteFunc(slices.Clone(local.Store.Servers), func(s raft.Server) bool { return !s.Voter })
	if len(voters) != 1 || local.IsVoter() || !local.Store.State.UsesDynamicQuorum() {
		return ""
	}
	return voters[0].Name
}

// backupDir returns the directory in which an operation keeps the previous files.
func (local StoppedNode) backupDir(operation string, now time.Time) string {
	return filepath.Join(local.Config.DataDir, "before-"+operation+"-"+now.Format("20060102-150405"))
}

// IsAgentListening reports whether an agent accepts connections on the local socket.
func IsAgentListening(ctx context.Context, socket string) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := localsock.Dial(ctx, socket)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// ServiceName returns the service that uses a had.toml. Each witness instance has its own.
func ServiceName(file string) string {
	if _, name, ok := strings.Cut(filepath.Dir(file), "@"); ok && file == config.InstanceFile(name) {
		return "had@" + name
	}
	return "had"
}
