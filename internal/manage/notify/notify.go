// Package notify reports incidents and events by webhook, command or email, and writes incidents to the agent's log.
//
// The event log is the queue. The replicated state holds a cursor for each receiver, and the leader sends the
// events after it, so no message is lost with the leader. Package incident decides which incidents are notified. The
// only exception is the loss of quorum, which each node tracks itself (quorum.go). See DESIGN.md.
package notify

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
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

// Kind is a class of notifications that a receiver can subscribe to. It is either a catalog.Category, which covers the
// alerts and resolutions of its incidents, or one of the following constants.
type Kind string

const (
	Switchover     Kind = "switchover"      // A planned change of owner took place, or a scheduled one was given up.
	FenceOperation Kind = "fence-operation" // A fence operation has started or ended.
	Other          Kind = "other"           // Any other event, such as a request or a configuration change.

	Omitted Kind = "omitted" // Notifications were not delivered. All receivers get this kind.
	Test    Kind = "test"    // Sent by `hactl notify test`.
)

// DefaultKinds covers all incidents and no informational events.
var DefaultKinds = incidentKinds()

// Kinds lists the kinds that can be subscribed to, in documentation order.
var Kinds = append(incidentKinds(), Switchover, FenceOperation, Other)

func incidentKinds() (kinds []Kind) {
	for _, category := range catalog.Categories() {
		kinds = append(kinds, Kind(category))
	}
	return kinds
}

// Default values for Receiver.
const (
	DefaultTimeout          = 10 * time.Second
	DefaultQuorumAlertDelay = time.Minute
)

// MaxTimeout is the highest Receiver.Timeout. It is also how long a webhook that has a whole request may take to respond.
const MaxTimeout = time.Minute

// Receiver is one [[notify]] table.
type Receiver struct {
	Name    string
	Type    Type
	Events  []Kind
	Groups  []string // Empty means all groups. Events without a group always pass this filter.
	Timeout time.Duration
	// QuorumAlertDelay is how long a node must be without quorum before it sends an alert. An owner whose groups have
	// stopped does not wait that long.
	QuorumAlertDelay time.Duration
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
