// Package api defines the agent's HTTP API: the JSON types, the server, the client and the event stream. The
// API is served over mutual TLS and over the local socket. This package authorizes and validates requests,
// and leaves all decisions about the cluster to a Backend.
package api

import (
	"context"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// Backend is the part of the agent that a Server exposes.
type Backend interface {
	// Status returns the leader's status, or this node's stale copy if no leader is reachable.
	Status(ctx context.Context) (Status, error)
	Write(ctx context.Context, req Request) (Reply, error)         // Forwarded to the leader.
	Join(ctx context.Context, j JoinRequest) (JoinResponse, error) // Forwarded to the leader.
	Config(ctx context.Context) (Config, error)
	// Events returns the events with a sequence number above since, and a channel that is closed when there
	// may be more.
	Events(ctx context.Context, since uint64) ([]cluster.Event, <-chan struct{}, error)
}

// Config is the response to GET /v1/config. It contains the current configuration and its previous versions.
type Config struct {
	Version uint64    `json:"version"`      // 0 means that no configuration has been applied.
	Text    string    `json:"text"`         // The content of cluster.toml.
	At      time.Time `json:"at,omitzero"`  // When this version was applied.
	By      string    `json:"by,omitempty"` // The leader at that time.
	// The user who applied this version. It is absent once the event has left the history.
	Author string `json:"author,omitempty"`
	// LeaseEnforcement is the method that was in effect: "address" or "gate". The timing values depend on it.
	LeaseEnforcement string   `json:"lease_enforcement,omitempty"`
	Previous         []Config `json:"previous,omitempty"` // Previous versions, latest first.
}

// Latency is the response time history of one probe on one node. GET /v1/groups/{group}/latency returns a
// list of them.
type Latency struct {
	Node     string          `json:"node"`
	Resource string          `json:"resource"`
	Probe    string          `json:"probe"`   // The name of the probe.
	Minutes  []LatencyMinute `json:"minutes"` // Oldest first. Minutes without a check are omitted.
}

// LatencyMinute records the slowest check within one minute.
type LatencyMinute struct {
	At     time.Time     `json:"at"` // The start of the minute.
	Worst  time.Duration `json:"worst_ns"`
	Failed bool          `json:"failed,omitempty"` // At least one check failed.
}

// Evidence is the response to GET /v1/nodes/{node}/diagnostics/{file}. It contains diagnostics, such as a thread
// dump, that were captured while a service was not responding.
type Evidence struct {
	Text string `json:"text"` // The content of the file.
}

// Excerpt is a part of the log or the error page of a failed service. GET /v1/groups/{group}/excerpts returns a list of them.
// The text comes from the service and must not be trusted.
type Excerpt struct {
	Nodes    []string    `json:"nodes"`    // The text is from the first node. On the others, only numbers such as times differ.
	Resource string      `json:"resource"` // The name of the resource.
	Service  string      `json:"service"`  // The name for a heading: "Tomcat", or else the name of the resource.
	Kind     ExcerptKind `json:"kind"`     // Where the text is from.
	Source   string      `json:"source"`   // The command or file that has the whole log, or the URL of the page.
	Time     time.Time   `json:"time"`     // When the text was read, or when the latest error was logged.
	Lines    []string    `json:"lines"`    // Oldest first unless the kind says otherwise, without stack frames, control characters and known secrets.
}

// ExcerptKind says where an Excerpt is from.
type ExcerptKind string

const (
	ExcerptPage ExcerptKind = "page" // The message of the error page that a probe has received.
	ExcerptLog  ExcerptKind = "log"  // The errors and warnings in the service's log, or else its end.
	// The errors of the last 15 minutes in the log of a service that may pass its probes. The latest error comes first.
	ExcerptErrors ExcerptKind = "errors"
)

// ShortExcerptLines is the number of lines at the end of an Excerpt that a short display shows.
const ShortExcerptLines = 8

// ConsoleLink is the response to GET /v1/console. It contains a single-use link that signs the caller in to
// the web console.
type ConsoleLink struct {
	URLs []string      `json:"urls"` // One for each address of the node, preferred first.
	TTL  time.Duration `json:"ttl_ns"`
}

// Diagnosis is the response to GET /v1/diagnosis. It describes the responding node in human-readable texts of
// limited size.
type Diagnosis struct {
	Network     string            `json:"network"`               // Interfaces, addresses and routes.
	FilterRules string            `json:"nftables"`              // The rules of the nftables filter.
	Service     string            `json:"service"`               // The state of the agent's service.
	Log         string            `json:"log"`                   // The end of the agent's log.
	Evidence    map[string]string `json:"diagnostics,omitempty"` // Diagnostics of hung services, by file name.
}

// Version is the response to GET /v1/version.
type Version struct {
	Version string `json:"version"` // The version of the agent.
	Go      string `json:"go"`
	OS      string `json:"os"` // The operating system, such as linux.
	Arch    string `json:"arch"`
	Node    string `json:"node,omitempty"`
}

// View is the response to GET /v1/view. It contains the inputs of the scheduler, so that `hactl simulate` can
// compute a forecast without putting load on an agent.
type View struct {
	State  cluster.State       `json:"state"`            // Without events, tokens, users and configuration text.
	Leader string              `json:"leader,omitempty"` // The current leader. Absent if unknown.
	Timing lease.Timing        `json:"timing"`
	At     time.Time           `json:"at"` // The time on the responding node.
	Nodes  map[string]NodeView `json:"nodes"`
}

// NodeView is the latest heartbeat of a node.
type NodeView struct {
	LastSeen time.Duration  `json:"last_seen_ns"` // The age of the heartbeat. Negative if there was none.
	Report   cluster.Report `json:"report"`
}
