package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/remote"
	"hacluster/internal/manage/backup"
	"hacluster/internal/peer/transport"
)

// Restore prepares the restoration of a backup. The leader of the target cluster commits it, see api.RestoreRequest.
type Restore struct {
	Backup     backup.Backup
	ConfigName string // The name of the configuration in messages.

	config config.Cluster // The parsed configuration of the backup.
	target cluster.State  // The cluster that receives the backup. It is zero until that cluster exists.
}

// NewRestore checks the configuration of a backup without contacting a cluster. If replacement is not empty, it is the
// path of a configuration to use instead. Errors in that file are returned as config.ParseCluster reports them.
func NewRestore(b backup.Backup, backupFile, replacement string) (*Restore, error) {
	r := &Restore{Backup: b, ConfigName: "cluster.toml"}
	if replacement != "" {
		content, err := schema.ReadFile(replacement)
		if err != nil {
			return nil, fmt.Errorf("reading the configuration: %w", err)
		}
		r.ConfigName, r.Backup.Config = replacement, string(content)
	}

	var err error
	r.config, err = config.ParseCluster(r.ConfigName, []byte(r.Backup.Config), config.Environment{})
	switch {
	case err != nil && replacement != "":
		return nil, err
	case err != nil:
		invalid := api.Errorf(api.CodeInvalid, "save the configuration with `hactl restore "+backupFile+" --show-config > "+
			"restored.toml`, correct the listed lines in that file, and repeat this command with `--cluster-toml restored.toml`",
			"the configuration in %s is not valid for this version of had. Nothing was changed", backupFile)
		for _, problem := range schema.Errors(err) {
			invalid.Details = append(invalid.Details, problem.Error())
		}
		return nil, invalid
	case r.config.Name != b.Cluster:
		return nil, refusef(fmt.Sprintf("set name = %q", b.Cluster), "%s is for cluster %s, but the backup is of cluster %s",
			r.ConfigName, r.config.Name, b.Cluster)
	}

	if err := b.CheckOfflineItems(r.config); err != nil {
		return nil, refusef("restore the backup with the original names, and rename or remove groups and resources afterwards",
			"%v", err)
	}
	return r, nil
}

// SetTarget selects the cluster that receives the backup. It returns an error unless that cluster is the only one with
// the name in the backup.
func (r *Restore) SetTarget(ctx context.Context, target cluster.State) error {
	r.target = target
	if r.target.Cluster != r.Backup.Cluster {
		return refusef("run the command on a node of that cluster, or on a machine that is not a node",
			"the backup is of cluster %s, but this cluster is named %s", r.Backup.Cluster, r.target.Cluster)
	}
	return r.checkNoOtherCluster(ctx)
}

// PlanNewCluster checks that this machine can become the first node of a new cluster that receives the backup.
func (r *Restore) PlanNewCluster(ctx context.Context, setup Setup, now time.Time) (*InitPlan, error) {
	if err := setup.checkUnused(); err != nil {
		return nil, err
	}
	plan, err := PlanInit(setup, r.Backup.Cluster, nil, now)
	if err != nil {
		return nil, err
	}
	if err := r.checkNoOtherCluster(ctx); err != nil {
		return nil, err
	}
	return plan, nil
}

// ChooseMember returns the name of the member that this machine replaces. name is the user's choice if isExplicit is set,
// and otherwise the host name.
func (r *Restore) ChooseMember(name string, isExplicit bool) (string, error) {
	var members []string
	for _, name := range r.Backup.NodeNames() {
		if r.Backup.Nodes[name].Role == cluster.RoleMember {
			members = append(members, name)
		}
	}

	if !isExplicit && !slices.Contains(members, name) {
		i := slices.IndexFunc(members, func(m string) bool { return r.OwnAddressesOf(m) != nil })
		if i < 0 {
			return "", usagef("add --name with the member that this machine replaces: "+strings.Join(members, " or "),
				"no member in the backup has the host name or the addresses of this machine")
		}
		name = members[i]
	}
	if r.Backup.Nodes[name].Role == cluster.RoleWitness {
		return "", usagef("run the command on a member, and let the witness join afterwards", "%s is a witness in the backup", name)
	}
	return name, nil
}

// OwnAddressesOf returns the hosts in the addresses of a node of the backup, or nil unless this machine has them all.
func (r *Restore) OwnAddressesOf(node string) (hosts []string) {
	for _, address := range r.Backup.Nodes[node].Addresses {
		host, _, _ := net.SplitHostPort(address)
		if ips, _ := net.LookupIP(host); len(ips) == 0 {
			return nil
		}
		hosts = append(hosts, host)
	}
	if CheckOwnAddresses(hosts) != nil {
		return nil
	}
	return hosts
}

// checkNoOtherCluster returns an error if a node of another cluster with the same name responds at an address in the
// backup. That is the original cluster, or the result of a restore on another machine. Leases protect only within one
// cluster, so two clusters would both run the groups.
func (r *Restore) checkNoOtherCluster(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var (
		all        sync.WaitGroup
		mu         sync.Mutex
		running    []string
		isOriginal bool
	)
	for _, node := range r.Backup.Nodes {
		for _, address := range node.Addresses {
			all.Go(func() {
				peer, err := transport.FetchIdentity(ctx, address)
				if err != nil || peer.Cluster != r.Backup.Cluster || peer.ClusterID == r.target.ID {
					return
				}
				mu.Lock()
				defer mu.Unlock()
				running = append(running, fmt.Sprintf("%s responds at %s", text.Abbreviate(peer.Name, remote.MaxUntrustedText), address))
				isOriginal = isOriginal || peer.ClusterID == r.Backup.ClusterID
			})
		}
	}
	all.Wait()
	if len(running) == 0 {
		return nil
	}
	slices.Sort(running)
	const consequence = "so two clusters could run the same groups. The backup was not restored"
	const removeState = "remove their cluster state, as \"Back up and restore\" in the manual describes"
	if isOriginal {
		return &api.Error{Code: api.CodeRefused, Details: running,
			Message: "nodes of the original cluster are still running, " + consequence,
			Hint: "to add this machine to the original cluster, create a token there with `hactl token --rejoin NODE`, and " +
				"run `hactl join`. To replace the original cluster, run `" + text.StopCommand("had") + "` on those nodes and " +
				removeState}
	}
	hint := "restore a backup on only one machine. To add this machine to the other cluster, create a token there with " +
		"`hactl token`, and run `hactl join` here"
	if r.target.ID != "" {
		hint += ". Before that, stop had on the nodes of this cluster and " + removeState
	}
	return &api.Error{Code: api.CodeRefused, Details: running, Hint: hint,
		Message: fmt.Sprintf("another cluster named %s is already running, %s", r.Backup.Cluster, consequence)}
}

// NotRestored describes what the original cluster had and the administrator must repeat. isLocal means that this
// machine is a node of the target cluster.
func (r *Restore) NotRestored(isLocal bool) (warnings []string) {
	if r.target.ID == r.Backup.ClusterID {
		return nil
	}
	if isLocal {
		warnings = r.describeMissingSecretFiles()
	}
	if location := r.Backup.Witness; location.String() != "" && r.target.WitnessStore == nil {
		warnings = append(warnings, "the witness store is not restored, so failover after a server crash is not automatic yet. "+
			"When both members have joined, run `"+witnessSetCommandLine(location)+"`")
	}
	commands := map[cluster.Admin]string{cluster.AdminPaused: "hactl node pause", cluster.AdminDrain: "hactl node drain"}
	for _, name := range r.Backup.NodeNames() {
		if command, wasSet := commands[r.Backup.Nodes[name].Admin]; wasSet {
			warnings = append(warnings, fmt.Sprintf("node %s was paused or drained when the backup was made, which is not "+
				"restored. To set that again, run `%s %[1]s`", name, command))
		}
	}
	return warnings
}

// witnessSetCommandLine returns the command that sets up a witness store at a location.
func witnessSetCommandLine(l cluster.WitnessLocation) string {
	line := "hactl witness set " + l.String()
	for _, flag := range [][2]string{{"credentials-file", l.CredentialsFile}, {"region", l.Region}, {"ca-file", l.CAFile}} {
		if flag[1] != "" {
			line += " --" + flag[0] + " " + flag[1]
		}
	}
	return line
}

// describeMissingSecretFiles returns warnings about the secret files that the configuration uses and that are missing on
// this node.
func (r *Restore) describeMissingSecretFiles() (warnings []string) {
	for _, file := range r.config.SecretFiles() {
		if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
			warnings = append(warnings, "the secret file "+file+" is missing on this node and is not in the backup. "+
				"Copy it to each node that needs it")
		}
	}
	return warnings
}
