// Package api is the only interface for hactl: HTTP and JSON over mutual TLS or the local socket, a typed client, and
// the event stream. It decides nothing; a Backend does.
package api

import (
	"context"
	"time"

	"hacluster/internal/cluster"
)

// Backend is what the server serves. node implements it.
type Backend interface {
	// forwarded to the leader where there is one
	Status(ctx context.Context) (Status, error)
	Write(ctx context.Context, req Request) (Reply, error)         // forwarded to the leader
	Join(ctx context.Context, j JoinRequest) (JoinResponse, error) // forwarded to the leader
	Config(ctx context.Context) (Config, error)
	// newer than since; the channel closes at the next change
	Events(ctx context.Context, since uint64) ([]cluster.Event, <-chan struct{}, error)
}

// Config is GET /v1/config: the configuration in force, and those before it.
type Config struct {
	Version uint64    `json:"version"`          // counts the applied ones; 0: none was applied yet
	Text    string    `json:"text"`             // cluster.toml as it was applied, with everything that stands in it
	At      time.Time `json:"at,omitzero"`      // when it was applied
	By      string    `json:"by,omitempty"`     // the leader of then
	Former  []Config  `json:"former,omitempty"` // newest first
}

// Latency is part of GET /v1/groups/{group}/latency: how long one probe took on one node.
type Latency struct {
	Node     string          `json:"node"`
	Resource string          `json:"resource"`
	Probe    string          `json:"probe"`
	Minutes  []LatencyMinute `json:"minutes"` // oldest first; one without a check is left out
}

// LatencyMinute is the worst check of a minute.
type LatencyMinute struct {
	At     time.Time     `json:"at"` // when it began
	Worst  time.Duration `json:"worst_ns"`
	Failed bool          `json:"failed,omitempty"` // a check did not pass
}

// Evidence is GET /v1/nodes/{node}/evidence/{file}: what a service did while it did not answer.
type Evidence struct {
	Text string `json:"text"`
}

// ConsoleLink is GET /v1/console: with one of these addresses the caller signs in to the console, once.
type ConsoleLink struct {
	URLs  []string      `json:"urls"` // by the addresses of the answering node, best first
	Lasts time.Duration `json:"lasts_ns"`
}

// Diagnosis is GET /v1/diagnosis: what only the answering node knows of itself. The texts are for people, and bounded.
type Diagnosis struct {
	Network  string            `json:"network"`            // interfaces with their addresses, and routes
	Gate     string            `json:"gate"`               // had's rules in the kernel
	Service  string            `json:"service"`            // state of the agent's service
	Log      string            `json:"log"`                // newest part of the agent's log
	Evidence map[string]string `json:"evidence,omitempty"` // by file: what services did that did not answer
}

// Version is GET /v1/version.
type Version struct {
	Version string `json:"version"`
	Go      string `json:"go"`
	OS      string `json:"os"`
	Arch    string `json:"arch"`
	Node    string `json:"node,omitempty"`
}
