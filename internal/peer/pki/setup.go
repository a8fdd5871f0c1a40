package pki

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
)

const (
	setupPrefix     = "had2-setup"
	setupTimeLayout = "20060102T150405Z"
	// endorsementScheme is the URI scheme of the endorsements in a CA certificate.
	endorsementScheme = "had-setup"

	memberScope  = "member"
	witnessScope = "witness"
)

// SetupToken lets a fixed set of nodes form a cluster. It is created before the cluster and its CA exist, so it cannot
// contain a CA fingerprint. Instead, the first node endorses its new CA with the secret (SetupToken.NewCA). Each other
// node verifies that endorsement, and then joins with an ordinary Token that both sides derive from the secret.
//
// No key of the cluster is derived from the secret, so a setup token is worthless once it is used or has expired.
//
// The secret of the witnesses is derived from the secret of the members. A witness therefore can neither join as a
// member nor endorse a CA that a member would trust.
type SetupToken struct {
	Members, Witnesses []string // node names
	Expires            time.Time

	scope  string // memberScope or witnessScope
	secret string // 32 hex digits
}

// NewSetupToken generates a token with which any of the named nodes can join, and any member can create the cluster.
func NewSetupToken(members, witnesses []string, expires time.Time) (SetupToken, error) {
	t := SetupToken{Members: members, Witnesses: witnesses, Expires: expires.UTC().Truncate(time.Second),
		scope: memberScope, secret: NewID()}
	return t, t.checkNodes()
}

// Nodes returns the names of the members and the witnesses.
func (t SetupToken) Nodes() []string { return slices.Concat(t.Members, t.Witnesses) }

func (t SetupToken) checkNodes() error {
	nodes := t.Nodes()
	if len(t.Members) == 0 || len(nodes) < 2 {
		return errors.New("a setup token needs at least two nodes, and one of them must be a member")
	}
	for i, name := range nodes {
		if err := CheckName(name); err != nil {
			return err
		}
		if slices.Index(nodes, name) < i {
			return fmt.Errorf("node %s is named twice", name)
		}
	}
	return nil
}

// ForWitnesses returns the form of the token that only the witnesses can use.
func (t SetupToken) ForWitnesses() SetupToken {
	if t.scope == memberScope {
		t.scope, t.secret = witnessScope, t.derive("witness secret")[:secretLen]
	}
	return t
}

// IsValidFor reports whether the named node can use this form of the token.
func (t SetupToken) IsValidFor(node string) bool {
	return slices.Contains(t.Witnesses, node) || (t.scope == memberScope && slices.Contains(t.Members, node))
}

// forNode returns the form of the token that the named node and the first node have in common.
func (t SetupToken) forNode(node string) SetupToken {
	if slices.Contains(t.Witnesses, node) {
		return t.ForWitnesses()
	}
	return t
}

// derive returns 64 hex digits for one purpose. The result depends on the whole token, so a token whose names or expiry
// were edited matches nothing.
func (t SetupToken) derive(purpose string) string {
	mac := hmac.New(sha256.New, []byte(t.String()))
	mac.Write([]byte(purpose))
	return hex.EncodeToString(mac.Sum(nil))
}

// JoinToken returns the token with which the named node joins the cluster whose CA has the given fingerprint. The ID
// and the secret do not depend on the fingerprint.
func (t SetupToken) JoinToken(node, fingerprint string) Token {
	digits := t.forNode(node).derive("join token " + node)
	return Token{ID: digits[:tokenIDLen], Secret: digits[tokenIDLen:][:secretLen], Fingerprint: fingerprint}
}

// endorsement returns the statement that a holder of this form of the token has created the CA with the fingerprint.
func (t SetupToken) endorsement(fingerprint string) *url.URL {
	return &url.URL{Scheme: endorsementScheme, Opaque: t.derive("endorsement " + fingerprint)}
}

// NewCA is like the function NewCA, but the certificate contains an endorsement for the members and another for the
// witnesses.
func (t SetupToken) NewCA(cluster, clusterID string) (*CA, error) {
	return generateCA(cluster, clusterID, t, t.ForWitnesses())
}

// Endorses reports whether the named node can trust the key in a CA certificate. It does not prove that the peer who
// sent the certificate belongs to that CA: connect with JoinClientConfig and the CA's fingerprint to verify that.
func (t SetupToken) Endorses(ca *x509.Certificate, node string) bool {
	want := []byte(t.forNode(node).endorsement(Fingerprint(ca)).String())
	return slices.ContainsFunc(ca.URIs, func(u *url.URL) bool { return hmac.Equal([]byte(u.String()), want) })
}

// String formats the token as had2-setup:SCOPE:EXPIRES:MEMBERS:WITNESSES:SECRET. The result contains the secret and must
// not be logged.
func (t SetupToken) String() string {
	return strings.Join([]string{setupPrefix, t.scope, t.Expires.Format(setupTimeLayout), strings.Join(t.Members, ","),
		strings.Join(t.Witnesses, ","), t.secret}, ":")
}

// IsSetupToken reports whether s is meant to be a SetupToken rather than a Token.
func IsSetupToken(s string) bool { return strings.HasPrefix(strings.TrimSpace(s), setupPrefix) }

// ParseSetupToken parses the result of SetupToken.String, ignoring surrounding white space. Errors never contain the
// secret.
func ParseSetupToken(s string) (SetupToken, error) {
	parts := strings.Split(strings.TrimSpace(s), ":")
	if parts[0] != setupPrefix {
		return SetupToken{}, fmt.Errorf("invalid setup token: it must begin with %q", setupPrefix+":")
	}
	if len(parts) != 6 {
		return SetupToken{}, fmt.Errorf("invalid setup token: it has %d parts instead of 6", len(parts))
	}
	t := SetupToken{scope: parts[1], Members: splitNames(parts[3]), Witnesses: splitNames(parts[4]), secret: parts[5]}
	if t.scope != memberScope && t.scope != witnessScope {
		return SetupToken{}, fmt.Errorf("invalid setup token: its second part must be %q or %q", memberScope, witnessScope)
	}
	var err error
	t.Expires, err = time.Parse(setupTimeLayout, parts[2])
	if err != nil || len(parts[2]) != len(setupTimeLayout) { // time.Parse also accepts fractions of a second.
		return SetupToken{}, errors.New("invalid setup token: its third part is not an expiry time")
	}
	if !isLowerHex(t.secret, secretLen) {
		return SetupToken{}, fmt.Errorf("invalid setup token: its secret is not %d lowercase hex digits", secretLen)
	}
	if err := t.checkNodes(); err != nil {
		return SetupToken{}, fmt.Errorf("invalid setup token: %w", err)
	}
	return t, nil
}

func splitNames(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}
