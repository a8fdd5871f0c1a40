// Package resources defines the resource types, their configuration keys and the interfaces of their drivers.
// The drivers are in subpackages, so that code which only reads the configuration does not link them.
package resources

import (
	"context"
	"net/netip"
	"slices"
	"time"
)

// Kind names a Type of resource.
type Kind string

// Spec is one configured resource. The field comments name the kinds to which a field applies. The key tags
// are read by schema.Properties.
type Spec struct {
	Group string
	Name  string
	Kind  Kind `key:"type,restart"`

	Address   netip.Prefix `key:"address,restart"`   // address
	Interface string       `key:"interface,restart"` // address: if empty, it is chosen by subnet
	Tickle    bool         `key:"reset_connections"` // address: send tickle ACKs after a failover
	NoARP     bool         // address: the network does not find the owner by ARP

	Unit string `key:"unit,restart"` // systemd, windows-service, tomcat, shared
	// CatalinaBase is the directory of a Tomcat whose unit does not name it (tomcat).
	CatalinaBase string `key:"catalina_base" json:",omitempty"`
	// MoveSessions lets the saved login sessions follow a cold group (tomcat).
	MoveSessions bool `key:"move_sessions" json:"-"`
	// Cgroup is the slice in which the unit has Docker or Podman run its containers (systemd). See CheckCgroup.
	Cgroup string `key:"cgroup,restart" json:",omitempty"`

	// DeployDirs lists further directories for `hactl deploy` (tomcat, systemd, process).
	DeployDirs []string `key:"deploy_dirs" json:"-"`

	Command    []string          `key:"command,command,restart"` // process: program and arguments
	Dir        string            `key:"dir,restart"`             // process, script: working directory
	Env        map[string]string `key:"env,secret,restart"`      // process, script: added to a minimal environment
	User       string            `key:"user,restart"`            // process, script: user to run as
	StopSignal string            `key:"stop_signal"`             // process: default SIGTERM

	Start  []string `key:"start,command,restart"` // script; windows-service: parameters
	Stop   []string `key:"stop,command"`          // script
	Status []string `key:"status,command"`        // script: exit 0 running, 3 (LSB) or 7 (OCF) stopped

	Agent Agent `key:",inline" json:",omitzero"` // ocf

	StatusInterval time.Duration `key:"looks_alive_interval"` // script, ocf: time between status commands

	// EveryNode is set for run_on = "every-node". Such a unit may be enabled at boot.
	EveryNode bool
	// Exclusive means that the service must never run on two nodes, so a stop must be proven. The agent sets it.
	Exclusive bool
	// Probed reports whether the resource has a probe. The agent sets it.
	Probed bool
	// PendingTimeout limits a start or a stop. For an OCF agent, 0 selects the timeout from its metadata.
	PendingTimeout time.Duration
	// KillTimeout limits the kill after a lease has expired.
	KillTimeout time.Duration
	// FreezeTimeout is how long the service may stay frozen after its lease has expired. If it is 0, the service is
	// killed instead.
	FreezeTimeout time.Duration
	// StateDir holds the PID file and the log of a process, a script or an OCF agent. The agent sets it.
	StateDir string
	// RunDir holds state that a reboot must delete: who stopped a unit, and whether a script or an OCF agent was
	// started. The agent sets it.
	RunDir string
	// ProbeSecrets holds the secrets that probes send to the service, by name. They are masked in the service's output.
	// The agent sets it.
	ProbeSecrets map[string]string `json:"-"`
}

// IsScripted reports whether the state of the resource can be learned only by running a command.
func (s Spec) IsScripted() bool { return s.Kind == KindScript || s.Kind == KindOCF }

// Programs returns the names or paths of the programs that the resource needs on a node.
func (s Spec) Programs() (names []string) {
	for _, command := range [][]string{s.Command, s.Start, s.Stop, s.Status} {
		if len(command) > 0 && !slices.Contains(names, command[0]) {
			names = append(names, command[0])
		}
	}
	return names
}

// KillContext bounds a kill by the kill timeout, unless the caller has set a deadline.
func (s Spec) KillContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, limited := ctx.Deadline(); limited {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, s.KillTimeout)
}
