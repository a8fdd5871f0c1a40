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

// Admission is the word of a member that it has let a node in. It stands in the node's certificate, for peers that
// were away meanwhile: their copy of the state does not name the node yet. It is signed with the member's own key,
// because the authority's is on every member.
type Admission struct {
	Role      string // of the node
	Index     uint64 // of the log: a state that goes as far knows on its own
	SignerKey string // public key of the member, DER (SubjectPublicKeyInfo)
	Signature string // ASN.1
}

// keyID names an installation of a node by its public key: 128 bits of the SHA-256 of the DER SubjectPublicKeyInfo,
// in hex.
func keyID(spki []byte) string {
	sum := sha256.Sum256(spki)
	return hex.EncodeToString(sum[:16])
}

// Admit adds this node's word to the identity of a node that was admitted at the given index of the log.
func (c *Credentials) Admit(id Identity, role string, index uint64) (Identity, error) {
	id.Admission = Admission{Role: role, Index: index}
	signerKey, sig, err := c.Sign(id.admissionText())
	if err != nil {
		return id, fmt.Errorf("signing the admission of %s: %w", id.Name, err)
	}
	id.Admission.SignerKey, id.Admission.Signature = string(signerKey), string(sig)
	return id, nil
}

// Sign signs a text with this node's key. It returns the public key (DER, SubjectPublicKeyInfo) and the signature
// (ASN.1).
func (c *Credentials) Sign(text []byte) (signerKey, sig []byte, err error) {
	cert := c.cert.Load()
	key, ok := cert.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, nil, fmt.Errorf("the key of this node is %T", cert.PrivateKey)
	}
	sum := sha256.Sum256(text)
	sig, err = ecdsa.SignASN1(rand.Reader, key, sum[:])
	return cert.Leaf.RawSubjectPublicKeyInfo, sig, err
}

// SignedBy is the NodeID of the node that has signed a text, as Sign does; empty: none has.
func SignedBy(text, signerKey, sig []byte) string {
	pub, err := x509.ParsePKIXPublicKey(signerKey)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(text)
	// Anybody can show a signature, so he must not choose a costly curve.
	if key, ok := pub.(*ecdsa.PublicKey); !ok || key.Curve != elliptic.P256() || !ecdsa.VerifyASN1(key, sum[:], sig) {
		return ""
	}
	return keyID(signerKey)
}

// AdmittedBy is the NodeID of the member whose word the certificate carries; empty: of none.
func (id Identity) AdmittedBy() string {
	return SignedBy(id.admissionText(), []byte(id.Admission.SignerKey), []byte(id.Admission.Signature))
}

// admissionText is what a member signs.
func (id Identity) admissionText() []byte {
	return fmt.Appendf(nil, "had admission %q %q %q %q %d", id.ClusterID, id.Name, id.NodeID, id.Admission.Role,
		id.Admission.Index)
}

func (a Admission) query() url.Values {
	if a == (Admission{}) {
		return nil
	}
	return url.Values{"role": {a.Role}, "index": {strconv.FormatUint(a.Index, 10)},
		"by": {hex.EncodeToString([]byte(a.SignerKey))}, "sig": {hex.EncodeToString([]byte(a.Signature))}}
}

// parseAdmission reads what query wrote. What is damaged has no good signature.
func parseAdmission(q url.Values) Admission {
	index, _ := strconv.ParseUint(q.Get("index"), 10, 64)
	signerKey, _ := hex.DecodeString(q.Get("by"))
	sig, _ := hex.DecodeString(q.Get("sig"))
	return Admission{Role: q.Get("role"), Index: index, SignerKey: string(signerKey), Signature: string(sig)}
}
