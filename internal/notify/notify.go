// Package notify sends notifications about cluster events by webhook, command or email.
//
// The event log is the queue. The replicated state holds a cursor for each receiver, and the leader sends the
// events after it, so no message is lost with the leader. Pure functions select the events and compose the
// messages (queue.go, classify.go, message.go). See DESIGN.md.
package notify

import (
	"slices"
	"time"
)

// Type is the delivery method of a receiver.
type Type string

const (
	Webhook Type = "webhook"
	Command Type = "command"
	Mail    Type = "mail"
)

// Types lists all delivery methods in documentation order.
var Types = []Type{Webhook, Command, Mail}

// Kind is a category of notifications that a receiver can subscribe to. It covers both an incident and its
// resolution.
type Kind string

const (
	Failover Kind = "failover" // A group changed owner because of a failure.
	Failed   Kind = "failed"   // A group has failed or is blocked.
	Outage   Kind = "outage"   // A service is unavailable.
	Node     Kind = "node"     // A member or witness is unreachable.
	Standby  Kind = "standby"  // A hot standby cannot take over its group.
	Majority Kind = "majority" // Quorum is lost.
	Conflict Kind = "conflict" // Another machine uses a virtual IP.
	Fencing  Kind = "fencing"  // A node is fenced.
	Move     Kind = "move"     // A switchover took place.
	Other    Kind = "other"    // Any other event, such as a request or a configuration change.

	leftOut Kind = "left-out" // Events were omitted. All receivers get this kind.
	Test    Kind = "test"     // Sent by `hactl notify test`.
)

// Kinds lists the kinds that can be subscribed to, in documentation order.
var Kinds = []Kind{Failover, Failed, Outage, Node, Standby, Majority, Conflict, Fencing, Move, Other}

// DefaultKinds covers all incidents, which is every kind except Move and Other.
var DefaultKinds = Kinds[:len(Kinds)-2]

// Default values for Receiver.
const (
	DefaultTimeout         = 10 * time.Second
	DefaultLeaderlessDelay = time.Minute
)

// Receiver is one [[notify]] table.
type Receiver struct {
	Name    string
	Type    Type
	Events  []Kind
	Groups  []string // Empty means all groups. Events without a group always pass this filter.
	Timeout time.Duration
	// Leaderless is how long a node must be without a leader before it sends an alert itself.
	Leaderless time.Duration
	// Secrets maps names to absolute file paths. The first line of each file is read for every message.
	Secrets map[string]string

	HTTP    WebhookConfig
	Command []string // The program and its arguments.
	Mail    MailConfig
}

// WebhookConfig describes a POST request. The URL, header values and body are templates: see renderTemplate.
type WebhookConfig struct {
	URL    string
	Header map[string]string
	Body   string // If empty, the Message is sent as JSON.
}

// Encryption is how the connection to a mail server is encrypted.
type Encryption string

const (
	StartTLS Encryption = "starttls"
	TLS      Encryption = "tls" // Implicit TLS, usually on port 465.
	Plain    Encryption = "none"
)

// Encryptions lists all encryption modes in documentation order.
var Encryptions = []Encryption{StartTLS, TLS, Plain}

// MailConfig holds the SMTP settings of a receiver.
type MailConfig struct {
	Server     string // host:port
	Encryption Encryption
	From       string
	To         []string
	Username   string // Empty disables authentication. See also PasswordSecret.
}

// PasswordSecret is the key of the SMTP password in Receiver.Secrets.
const PasswordSecret = "password"

// subscribesTo reports whether the receiver wants messages of a kind about a group. group is empty for events that
// concern no particular group.
func (r Receiver) subscribesTo(k Kind, group string) bool {
	groupMatches := group == "" || len(r.Groups) == 0 || slices.Contains(r.Groups, group)
	return groupMatches && slices.Contains(r.Events, k)
}
