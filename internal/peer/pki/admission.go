package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"net/url"
	"strconv"
)

// Admission is a member's signed statement that it has admitted a node. It is part of the node's certificate,
// for peers that were offline during the join and whose state does not list the node yet. It is signed with
// the member's own key, because every member has the CA key.
type Admission struct {
	Role      string // role of the admitted node
	Index     uint64 // Raft index of the join; a peer that has applied it does not need the admission
	SignerKey string // the member's public key, as DER SubjectPublicKeyInfo
	Signature string // ECDSA, in ASN.1
}

// keyID returns the ID of a public key: the first 128 bits of the SHA-256 of its DER SubjectPublicKeyInfo, in
// hex.
func keyID(spki []byte) string {
	sum := sha256.Sum256(spki)
	return hex.EncodeToString(sum[:16])
}

// Admit returns id with an Admission signed by this node. index is the Raft index of the join.
func (c *Credentials) Admit(id Identity, role string, index uint64) (Identity, error) {
	id.Admission = Admission{Role: role, Index: index}
	signerKey, sig, err := c.Sign(id.admissionText())
	if err != nil {
		return id, fmt.Errorf("signing the admission of %s: %w", id.Name, err)
	}
	id.Admission.SignerKey, id.Admission.Signature = string(signerKey), string(sig)
	return id, nil
}

// Sign signs text with this node's key. It returns the public key (DER SubjectPublicKeyInfo) and the
// signature (ASN.1).
func (c *Credentials) Sign(text []byte) (signerKey, sig []byte, err error) {
	cert := c.cert.Load()
	key, ok := cert.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, nil, fmt.Errorf("the key of this node has the unsupported type %T", cert.PrivateKey)
	}
	sum := sha256.Sum256(text)
	sig, err = ecdsa.SignASN1(rand.Reader, key, sum[:])
	return cert.Leaf.RawSubjectPublicKeyInfo, sig, err
}

// SignedBy verifies the result of Sign and returns the signer's NodeID, or "" if the signature is invalid.
func SignedBy(text, signerKey, sig []byte) string {
	pub, err := x509.ParsePKIXPublicKey(signerKey)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(text)
	// The key comes from an unauthenticated peer, which must not be able to choose an expensive curve.
	key, ok := pub.(*ecdsa.PublicKey)
	if !ok || key.Curve != elliptic.P256() {
		return ""
	}
	if !ecdsa.VerifyASN1(key, sum[:], sig) {
		return ""
	}
	return keyID(signerKey)
}

// AdmittedBy returns the NodeID of the node that signed the admission, or "" if there is no valid signature.
func (id Identity) AdmittedBy() string {
	return SignedBy(id.admissionText(), []byte(id.Admission.SignerKey), []byte(id.Admission.Signature))
}

// admissionText returns the text that the admitting member signs.
func (id Identity) admissionText() []byte {
	return fmt.Appendf(nil, "had admission %q %q %q %q %d", id.ClusterID, id.Name, id.NodeID, id.Admission.Role,
		id.Admission.Index)
}

// query encodes the admission for the URI in a node certificate.
func (a Admission) query() url.Values {
	if a == (Admission{}) {
		return nil
	}
	return url.Values{"role": {a.Role}, "index": {strconv.FormatUint(a.Index, 10)},
		"by": {hex.EncodeToString([]byte(a.SignerKey))}, "sig": {hex.EncodeToString([]byte(a.Signature))}}
}

// parseAdmission is the inverse of Admission.query. It ignores errors, because a malformed admission fails
// the signature check.
func parseAdmission(q url.Values) Admission {
	index, _ := strconv.ParseUint(q.Get("index"), 10, 64)
	signerKey, _ := hex.DecodeString(q.Get("by"))
	sig, _ := hex.DecodeString(q.Get("sig"))
	return Admission{Role: q.Get("role"), Index: index, SignerKey: string(signerKey), Signature: string(sig)}
}
