// Package config parses and validates had.toml, which configures one node, and cluster.toml, which is
// replicated to all nodes. It also compares two cluster configurations.
//
// Unknown keys are errors. All errors of a file are reported at once, each with its line, key and reason.
package config

import (
	"time"

	"hacluster/health"
	"hacluster/internal/app/balancer"
	"hacluster/internal/app/drift"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/guard/fence"
	"hacluster/internal/manage/notify"
	"hacluster/resources"
)

// Console is the [console] table of had.toml, which configures the web console.
type Console struct {
	Listen    []string // IP:port addresses; empty disables the console
	Cert, Key string   // PEM files; if empty, the cluster issues a certificate
}

// Node is the content of had.toml, the settings of this machine. All other settings are in Cluster.
type Node struct {
	Name       string
	Role       cluster.Role
	Addresses  []string // IPs or host names of this node on the cluster networks, in order of preference
	Port       int      // TCP port for Raft, leases and the API
	GossipPort int      // UDP and TCP
	DataDir    string
	Socket     string // path of the control socket for hactl
	MOTD       bool   // whether to show the node's role at a login
	TLS        TLSFiles
	Log        Log
	Watchdog   Watchdog
	Metrics    []string // IP:port addresses for monitoring and load balancers; empty disables them
	Console    Console
}

// TLSFiles are the files that `hactl init` and `hactl join` write.
type TLSFiles struct{ CA, Cert, Key, GossipKey string }

// Log sets the level and the format of the log.
type Log struct {
	Level  string // debug, info, warn, error
	Format string // text, json
}

// Cluster is the content of cluster.toml.
type Cluster struct {
	Name             string
	LeaseEnforcement LeaseEnforcement
	Timing           lease.Timing // derived for the selected kernel lease layer
	GroupWaitDelay   time.Duration
	StaticQuorum     bool     // dynamic_quorum = false
	Nodes            []string // expected members, against which owners are checked; optional
	Witnesses        []string
	FenceAction      fence.Action // Off or Reboot
	Fences           []fence.Device
	Receivers        []notify.Receiver
	Balancers        []balancer.Balancer
	Groups           []Group
}

// Group is one [[group]]. It is a group policy extended by the settings that the scheduler does not need.
type Group struct {
	cluster.GroupPolicy
	Resources []Resource    // shadows GroupPolicy.Resources, which is only set in the result of Cluster.Policy
	Files     []drift.Files // files that must be equal on all nodes
	VerifyURL string        // what other nodes request instead of sending the probes to the virtual IP; optional

	LocalData []string // data directories of which each member may have its own

	SkipsHolding bool `json:",omitempty"` // hold_connections = false

	AnnounceCommand []string      // directs the clients to the node that runs it; optional
	AnnounceTimeout time.Duration // limits one run of AnnounceCommand
}

// Resource is one [[group.resource]]. It is a resource policy extended by the settings that the scheduler
// does not need.
type Resource struct {
	cluster.ResourcePolicy
	Spec            resources.Spec
	PossibleOwners  []string      // empty means all members
	HungTimeout     time.Duration // a service that responds to no probe for this long is killed and restarted
	DeadlockTimeout time.Duration // a driver call that exceeds its timeout by this much is abandoned
	Probes          []health.Spec
	// MayBeOnMovingDisk means that the resource's files may be on a disk that only the owner mounts: it depends, directly or
	// not, on a cold resource that may be storage. A standby can then neither compare nor check these files.
	MayBeOnMovingDisk bool `json:",omitempty"`
	// AwaitedUnits lists the other units on which the resource depends in that way. Only systemd knows whether one of them is a
	// oneshot service, which may mount a disk too.
	AwaitedUnits []string `json:"-"`
	// StaysWithGroup marks a virtual IP whose DependsOn is the default. It waits for the services when the group arrives, but
	// does not stop with them. Each node derives this from the text, so it also holds for a policy that was stored without it.
	StaysWithGroup bool `json:"-"`
	// Backends is set for a proxy. It lists the services to which the proxy forwards requests. See markBackends.
	Backends []string `json:"-"`
	// IsWebServer marks a service that is known to answer HTTP or AJP requests. WebPorts lists the ports of its probes for
	// those, and 80 beside 443.
	IsWebServer bool     `json:"-"`
	WebPorts    []uint16 `json:"-"`
	// HeldPorts lists the ports on which clients wait while the cluster starts the service. See markHeldPorts.
	HeldPorts []uint16 `json:"-"`
}
