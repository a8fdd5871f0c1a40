package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"hacluster/internal/agent/controller"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/console"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

const (
	consoleCertLifetime   = 397 * 24 * time.Hour // the longest validity that browsers accept
	consoleCertRenewalAge = 30 * 24 * time.Hour
	certReloadInterval    = time.Minute // the files or the CA may be replaced, and the clock may be set
)

// buildConsole creates the web console. It returns nil if the console is not configured.
func (n *Node) buildConsole() *console.Console {
	c := n.cfg.Console
	if len(c.Listen) == 0 {
		return nil
	}
	return console.New(console.Config{
		Node:    n.id.Name,
		Listen:  c.Listen,
		Hosts:   n.cfg.Addresses,
		Log:     n.log,
		Backend: n.backend,
		View:    n.backend.View,
		State:   n.directory.MembershipState,
		SignOut: n.signOut,
		Sign:    newPassSigner(n.keys.Credentials),
		Verify: func(text, given []byte) bool {
			return isSignedByMember(n.directory.MembershipState(), text, given)
		},
		Certificate:   n.newConsoleCertCache().get,
		FailedLogins:  &n.tokenAttempts,
		OnListenError: n.listenErrors.reporter("console", n.log, n.waker.Wake),
	})
}

// signOutRPC makes the leader commit the end of a sign-in to the console.
var signOutRPC = transport.Method[cluster.SignIn, struct{}]{Name: "sign-out", Repeatable: true}

// signOut ends a sign-in to the console on all members.
func (n *Node) signOut(ctx context.Context, in cluster.SignIn) error {
	leader := n.raft.Leader()
	switch leader {
	case "":
		return errors.New("the cluster has no leader")
	case n.id.Name:
		_, err := n.handleSignOut(ctx, leader, in)
		return err
	}

	_, err := transport.Call(ctx, n.network.Slow, leader, signOutRPC, in, controller.ProposeTimeout)
	if _, isRefused := errors.AsType[transport.RemoteError](err); err != nil && !isRefused {
		return fmt.Errorf("the leader %s has not responded", leader)
	}
	return err
}

// handleSignOut answers signOutRPC.
func (n *Node) handleSignOut(ctx context.Context, _ string, in cluster.SignIn) (struct{}, error) {
	return struct{}{}, n.controller.Commit(ctx, cluster.Proposal{Command: cluster.SignOut{SignIn: in}})
}

// newConsoleCertCache returns the source of the console's certificate: the configured files if there are any, and
// otherwise the cluster CA.
func (n *Node) newConsoleCertCache() *certificateCache {
	if c := n.cfg.Console; c.Cert != "" {
		return &certificateCache{load: func(*tls.Certificate) (*tls.Certificate, error) {
			pair, err := tls.LoadX509KeyPair(c.Cert, c.Key)
			return &pair, err
		}}
	}
	hosts := slices.Clone(n.cfg.Addresses)
	if name, err := os.Hostname(); err == nil {
		hosts = append(hosts, name)
	}
	return &certificateCache{load: func(last *tls.Certificate) (*tls.Certificate, error) {
		next, err := n.keys.IssueServerCert(hosts, consoleCertLifetime)
		if err == nil && canKeepCertificate(last, next) {
			return last, nil
		}
		return next, err
	}}
}

// newPassSigner returns a function that signs console passes, so that the other members accept them. Its
// result consists of one byte with the length of this node's public key, the key, and the signature.
func newPassSigner(own *pki.Credentials) func(text []byte) []byte {
	return func(text []byte) []byte {
		publicKey, signature, err := own.Sign(text)
		if err != nil {
			return nil // an empty signature never verifies
		}
		return slices.Concat([]byte{byte(len(publicKey))}, publicKey, signature)
	}
}

// isSignedByMember reports whether seal, made by newPassSigner, is the signature of a current member on text.
// A shared secret would not do, because a removed node still has all shared secrets.
func isSignedByMember(st cluster.State, text, seal []byte) bool {
	if len(seal) == 0 || len(seal) < 1+int(seal[0]) {
		return false
	}
	keyEnd := 1 + int(seal[0])
	publicKey, signature := seal[1:keyEnd], seal[keyEnd:]
	id := pki.SignedBy(text, publicKey, signature)
	_, revoked := st.Revoked[id]
	for _, n := range st.Nodes { // order-free: IDs are unique
		//safeguard:pass-of-anybody
		if id != "" && n.ID == id && n.Role == cluster.RoleMember {
			return !revoked
		}
	}
	return false
}

// canKeepCertificate reports whether the last certificate may be used instead of next: it has the same CA and
// is recent. Browsers that do not trust the CA warn about each new certificate, so replacements should be
// rare.
func canKeepCertificate(last, next *tls.Certificate) bool {
	if last == nil || !bytes.Equal(last.Certificate[1], next.Certificate[1]) {
		return false
	}
	age := next.Leaf.NotBefore.Sub(last.Leaf.NotBefore)
	return 0 <= age && age < consoleCertRenewalAge
}

// certificateCache reloads a certificate every certReloadInterval. If that fails, it keeps the previous one.
type certificateCache struct {
	load func(last *tls.Certificate) (*tls.Certificate, error)

	mu       sync.Mutex
	last     *tls.Certificate
	loadedAt time.Time
}

func (c *certificateCache) get() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last != nil && time.Since(c.loadedAt) < certReloadInterval {
		return c.last, nil
	}
	next, err := c.load(c.last)
	if err != nil {
		if c.last == nil {
			return nil, err
		}
		next = c.last
	}
	c.last, c.loadedAt = next, time.Now()
	return next, nil
}
