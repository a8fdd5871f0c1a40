// Package notify tells people and programs what happens in the cluster: by a webhook, a command or mail.
//
// The history is the queue. The leader tells each receiver the events after the one that the replicated state has for
// it, so a message survives the loss of the leader. What is told, and in which words, is a function of values
// (news.go, message.go, queue.go). See DESIGN.md.
package notify

import (
	"slices"
	"time"
)

// Type is the way in which a receiver is told.
type Type string

const (
	Webhook Type = "webhook"
	Command Type = "command"
	Mail    Type = "mail"
)

// Types in the order they are documented.
var Types = []Type{Webhook, Command, Mail}

// Kind is a kind of news, by which a receiver chooses.
type Kind string

const (
	Failover Kind = "failover" // a failure has given a group another owner
	Failed   Kind = "failed"   // a group has failed or is blocked, and works again
	Outage   Kind = "outage"   // a service does not serve, and serves again
	Node     Kind = "node"     // a node or a witness is lost, and is back
	Standby  Kind = "standby"  // a hot standby cannot take its group, and can again
	Majority Kind = "majority" // there is no majority, and there is one again
	Conflict Kind = "conflict" // another machine uses a floating address
	Fencing  Kind = "fencing"  // a node is fenced
	Move     Kind = "move"     // a planned change of owner
	Other    Kind = "other"    // everything else in the history: orders, configurations, maintenance

	leftOut Kind = "left-out" // older news that a receiver never got; every receiver is told
	Test    Kind = "test"     // hactl notify test
)

// Kinds in the order they are documented.
var Kinds = []Kind{Failover, Failed, Outage, Node, Standby, Majority, Conflict, Fencing, Move, Other}

// DefaultKinds are the troubles and their ends: all kinds but Move and Other.
var DefaultKinds = Kinds[:len(Kinds)-2]

// Defaults of a receiver.
const (
	DefaultTimeout         = 10 * time.Second
	DefaultLeaderlessDelay = time.Minute
)

// Receiver is one [[notify]] table.
type Receiver struct {
	Name    string
	Type    Type
	Events  []Kind
	Groups  []string // empty: all. News that are of no group are told to every receiver
	Timeout time.Duration
	// a node that has known no leader for this long tells so itself
	Leaderless time.Duration
	// name to the absolute path of a file whose first line is the value, read when it is needed
	Secrets map[string]string

	HTTP    WebhookConfig // of a webhook
	Command []string      // program and arguments
	Mail    MailConfig
}

// WebhookConfig is a POST. Its texts are templates: see render.
type WebhookConfig struct {
	URL    string
	Header map[string]string
	Body   string // empty: the message as JSON
}

// Encryption is how the connection to a mail server is encrypted.
type Encryption string

const (
	StartTLS Encryption = "starttls"
	TLS      Encryption = "tls" // from the first byte, mostly on port 465
	Plain    Encryption = "none"
)

// Encryptions in the order they are documented.
var Encryptions = []Encryption{StartTLS, TLS, Plain}

// MailConfig is where mail goes.
type MailConfig struct {
	Server     string // host:port
	Encryption Encryption
	From       string
	To         []string
	Username   string // empty: no login; the password is the secret PasswordSecret
}

// PasswordSecret names the secret with which a mail receiver logs in.
const PasswordSecret = "password"

// subscribesTo reports whether the receiver is told news of this kind about a group; empty: about none.
func (r Receiver) subscribesTo(k Kind, group string) bool {
	return slices.Contains(r.Events, k) && (group == "" || len(r.Groups) == 0 || slices.Contains(r.Groups, group))
}
