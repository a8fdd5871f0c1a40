// Package config reads had.toml (this node) and cluster.toml (the groups). Both are strict: an unknown key is an error
// with the nearest known key, and all faults of a file are reported at once, each with file, line, key and reason.
package config

import (
	"net/netip"
	"time"

	"hacluster/health"
	"hacluster/internal/balancer"
	"hacluster/internal/cluster"
	"hacluster/internal/drift"
	"hacluster/internal/fence"
	"hacluster/internal/lease"
	"hacluster/internal/notify"
	"hacluster/resources"
)

// Console is where people look at the cluster in a browser.
type Console struct {
	Listen    []string // IP:port; none: nowhere
	Cert, Key string   // PEM files; empty: the cluster makes a certificate
}

// Node is had.toml: the settings of this machine. Everything else is in the replicated cluster configuration.
type Node struct {
	Name       string
	Role       cluster.Role
	Addresses  []string // IPs or host names of this node on the cluster networks, in order of preference
	Port       int      // TCP: Raft, leases and API
	GossipPort int      // UDP and TCP
	DataDir    string
	Socket     string // local control
	TLS        TLSFiles
	Log        Log
	Watchdog   Watchdog
	Metrics    []string // IP:port where monitoring and load balancers ask; none: nowhere
	Console    Console
}

// TLSFiles are the files that `hactl init` and `hactl join` write.
type TLSFiles struct{ CA, Cert, Key, GossipKey string }

// Log sets the level and the format of the log.
type Log struct {
	Level  string // debug, info, warn, error
	Format string // text, json
}

// Cluster is cluster.toml.
type Cluster struct {
	Name           string
	KernelLease    KernelLease
	Timing         lease.Timing // on the layer that KernelLease selected
	GroupWaitDelay time.Duration
	StaticQuorum   bool     // dynamic_quorum = false
	Nodes          []string // optional: the members this file expects; owners are checked against them
	Witnesses      []string
	FencePolicy    fence.Policy
	FenceAction    fence.Action // Off or Reboot
	Fences         []fence.Device
	Receivers      []notify.Receiver // of notifications
	Balancers      []balancer.Balancer
	Groups         []Group
}

// Group is one [[group]].
type Group struct {
	cluster.GroupPolicy
	Resources []Resource    // shadows GroupPolicy.Resources, which Policy() fills
	Files     []drift.Files // that must be equal on all nodes
}

// Resource is one [[group.resource]].
type Resource struct {
	cluster.ResourcePolicy
	Spec            resources.Spec
	PossibleOwners  []string      // possible_owners of this resource; empty: all
	HungTimeout     time.Duration // hung_timeout: a service that answers no probe for this long is killed and restarted
	DeadlockTimeout time.Duration // deadlock_timeout: a driver call over its bound is abandoned after this additional time
	Probes          []health.Spec
}

// Environment is what the cluster knows in addition to the file. The zero value checks owners only against the lists in the
// file.
type Environment struct {
	Members         []string
	Witnesses       []string
	NodeAddresses   map[netip.Addr]string                   // addresses by which members reach each other, with the name of the node
	MissingUnits    map[string]MissingUnit                  // systemd units that no possible owner has
	UnusableVIPs    map[netip.Prefix]string                 // addresses that no possible owner can hold, and why
	AgentErrors     map[ResourceID][]resources.AgentProblem // what is wrong with the agents of resources on every possible owner
	WithoutWatchdog []string                                // members without a watchdog
	// Uncontained lists the exclusive units whose service a possible owner could not kill.
	Uncontained map[ResourceID]Uncontained
	// KernelLease is the layer that kernel_lease = "auto" selected when the configuration was applied; empty: the
	// address lifetime.
	KernelLease lease.Layer
	// the configuration was applied, perhaps by an older version: faults that are not fatal are accepted
	AlreadyApplied     bool
	AllowHiddenSecrets bool // the leader puts hidden secrets back (RevealSecrets)
}

// MissingUnit tells on which nodes a systemd unit was not found.
type MissingUnit struct {
	Nodes   []string
	Nearest string // the most similar unit on one of them; may be empty
}
