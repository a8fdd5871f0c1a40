package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newCA(t *testing.T) *CA {
	t.Helper()
	ca, err := NewCA("shop", NewID())
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

func clusterIDOf(ca *CA) string {
	return strings.TrimPrefix(ca.Cert.Subject.CommonName, "had cluster CA ")
}

func issue(t *testing.T, ca *CA, name string) *Credentials {
	t.Helper()
	key, csr, err := NewCSR(name)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Issue(csr, Identity{Cluster: "shop", ClusterID: clusterIDOf(ca), Name: name})
	if err != nil {
		t.Fatal(err)
	}
	c, err := NewCredentials(ca.CertPEM(), cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// handshake runs both sides of a TLS handshake. Only serverErr shows whether the client was accepted.
func handshake(t *testing.T, server, client *tls.Config) (serverErr, clientErr error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	done := make(chan error, 1)
	go func() {
		raw, err := ln.Accept()
		if err != nil {
			done <- err
			return
		}
		defer raw.Close()
		raw.SetDeadline(time.Now().Add(10 * time.Second))
		done <- tls.Server(raw, server).Handshake()
	}()
	raw, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	raw.SetDeadline(time.Now().Add(10 * time.Second))
	clientErr = tls.Client(raw, client).Handshake()
	if clientErr != nil {
		raw.Close()
	}
	return <-done, clientErr
}

func TestPeersOfOneClusterTrustEachOther(t *testing.T) {
	ca := newCA(t)
	a, b := issue(t, ca, "n1"), issue(t, ca, "n2")
	var seenBy1, seenBy2 Identity
	serr, cerr := handshake(t, a.ServerConfig(func(id Identity) error { seenBy1 = id; return nil }, "x"),
		b.ClientConfig("n1", func(id Identity) error { seenBy2 = id; return nil }, "x"))
	if serr != nil || cerr != nil {
		t.Fatalf("server: %v, client: %v", serr, cerr)
	}
	if d := cmp.Diff(b.Identity, seenBy1); d != "" {
		t.Error("server saw another peer: ", d)
	}
	if d := cmp.Diff(a.Identity, seenBy2); d != "" {
		t.Error("client saw another peer: ", d)
	}
}

// A cluster never expires, because peers and the CA are identified by their keys.
func TestDatesOfCertificatesDoNotMatter(t *testing.T) {
	defer func(was time.Time) { notAfter = was }(notAfter)
	notAfter = time.Now().Add(-2 * time.Minute)
	ca := newCA(t)
	a, b := issue(t, ca, "n1"), issue(t, ca, "n2")
	if serr, cerr := handshake(t, a.ServerConfig(nil, "x"), b.ClientConfig("n1", nil, "x")); serr != nil || cerr != nil {
		t.Errorf("peers: %v, %v", serr, cerr)
	}
	if serr, cerr := handshake(t, a.JoinServerConfig("j"), JoinClientConfig(ca.Fingerprint(), "j")); serr != nil || cerr != nil {
		t.Errorf("join: %v, %v", serr, cerr)
	}
}

func TestHandshakeIsRefused(t *testing.T) {
	ca, other := newCA(t), newCA(t)
	a, b := issue(t, ca, "n1"), issue(t, ca, "n2")
	stranger := issue(t, other, "n2")
	revoked := errors.New("node was removed from the cluster")
	refuse := func(Identity) error { return revoked }
	noCert := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13, NextProtos: []string{"x"}}
	tls12 := b.ClientConfig("n1", nil, "x")
	tls12.MinVersion, tls12.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	unverifying := stranger.ClientConfig("n1", nil, "x") // accepts any server
	unverifying.InsecureSkipVerify, unverifying.VerifyConnection = true, nil
	for _, tc := range []struct {
		name            string
		server, client  *tls.Config
		signerKey, text string
	}{
		{"a client without certificate", a.ServerConfig(nil, "x"), noCert, "server", "certificate"},
		{"a client of another CA", a.ServerConfig(nil, "x"), unverifying, "server", "belongs to cluster"},
		{"a server of another CA", stranger.ServerConfig(nil, "x"), b.ClientConfig("n2", nil, "x"), "client", "belongs to cluster"},
		{"a server with another name", a.ServerConfig(nil, "x"), b.ClientConfig("n3", nil, "x"), "client", "n3"},
		{"a client that allow refuses", a.ServerConfig(refuse, "x"), b.ClientConfig("n1", nil, "x"), "server", revoked.Error()},
		{"a server that allow refuses", a.ServerConfig(nil, "x"), b.ClientConfig("n1", refuse, "x"), "client", revoked.Error()},
		{"TLS 1.2", a.ServerConfig(nil, "x"), tls12, "server", "version"},
		{"a cluster that the join token does not pin", a.JoinServerConfig("j"), JoinClientConfig(other.Fingerprint(), "j"), "client",
			"another cluster"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			serr, cerr := handshake(t, tc.server, tc.client)
			err := cerr
			if tc.signerKey == "server" {
				err = serr
			}
			if err == nil || !strings.Contains(err.Error(), tc.text) {
				t.Errorf("server: %v; client: %v; wanted %q by the %s", serr, cerr, tc.text, tc.signerKey)
			}
		})
	}
}

func TestJoinPinsTheCA(t *testing.T) {
	ca, evil := newCA(t), newCA(t)
	a := issue(t, ca, "n1")
	if serr, cerr := handshake(t, a.JoinServerConfig("j"), JoinClientConfig(ca.Fingerprint(), "j")); serr != nil || cerr != nil {
		t.Fatalf("server: %v, client: %v", serr, cerr)
	}
	// An impostor may send the real CA along with its own leaf.
	imp := issue(t, evil, "n1")
	cfg := imp.JoinServerConfig("j")
	cfg.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		c := *imp.cert.Load()
		c.Certificate = [][]byte{c.Certificate[0], ca.Cert.Raw}
		return &c, nil
	}
	if _, cerr := handshake(t, cfg, JoinClientConfig(ca.Fingerprint(), "j")); cerr == nil {
		t.Error("an impostor that sends the real CA was believed")
	}
}

func TestIssueRefuses(t *testing.T) {
	ca := newCA(t)
	_, csr, err := NewCSR("n1")
	if err != nil {
		t.Fatal(err)
	}
	good := Identity{Cluster: "shop", ClusterID: "c", Name: "n1"}
	broken := bytes.Clone(csr)
	broken[len(broken)-1] ^= 1
	// Any client can send a request, and verifying the signature of a huge RSA key took half a second.
	_, key, _ := ed25519.GenerateKey(nil)
	foreign, _ := x509.CreateCertificateRequest(nil, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "n1"}}, key)
	foreign[len(foreign)-1] ^= 1
	for _, tc := range []struct {
		name string
		csr  []byte
		id   Identity
		text string
	}{
		{"a request for another name", csr, Identity{Cluster: "shop", ClusterID: "c", Name: "n2"},
			"Run `hactl join` again"},
		{"a request that is not signed by its key", broken, good, "checking"},
		{"another kind of key, before its signature is checked", foreign, good, "not ECDSA P-256"},
		{"a long one, before it is parsed", bytes.Repeat(csr, 10), good, "exceeds the limit"},
		{"bytes that are no request", []byte("hello"), good, "reading"},
		{"a name with a slash", csr, Identity{Cluster: "shop", ClusterID: "c", Name: "n/1"}, "name \"n/1\""},
		{"an address as a name", csr, Identity{Cluster: "shop", ClusterID: "c", Name: "10.0.0.1"}, "IP address"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if _, err := ca.Issue(tc.csr, tc.id); err == nil || !strings.Contains(err.Error(), tc.text) {
				t.Errorf("got %v, wanted %q", err, tc.text)
			}
		})
	}
}

func TestCAPEMRoundTrip(t *testing.T) {
	ca := newCA(t)
	key, err := ca.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	again, err := ParseCA(ca.CertPEM(), key)
	if err != nil {
		t.Fatal(err)
	}
	if again.Fingerprint() != ca.Fingerprint() || len(ca.Fingerprint()) != 64 {
		t.Errorf("fingerprints %s and %s", again.Fingerprint(), ca.Fingerprint())
	}
	if _, err := ParseCA(newCA(t).CertPEM(), key); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("key of another CA: %v", err)
	}
	if _, err := ParseCA(ca.CertPEM(), ca.CertPEM()); err == nil {
		t.Error("a certificate passed as a key")
	}
}

func TestReplaceKeepsTheKey(t *testing.T) {
	ca := newCA(t)
	a, b := issue(t, ca, "n1"), issue(t, ca, "n2")
	next, err := NewCA("shop", clusterIDOf(ca))
	if err != nil {
		t.Fatal(err)
	}
	csr, err := a.NewCSR()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := next.Issue(csr, a.Identity)
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Replace(next.CertPEM(), cert); err == nil {
		t.Error("the certificate of another node was taken")
	}
	if err := a.Replace(ca.CertPEM(), cert); err == nil {
		t.Error("a certificate was taken that is not from its authority")
	}
	if err := a.Replace(next.CertPEM(), cert); err != nil || Fingerprint(a.CA()) != next.Fingerprint() {
		t.Fatal(err)
	}
	know := func(id Identity) error { // Members identify peers by their keys.
		if !id.Is(a.Identity) && !id.Is(b.Identity) {
			return errors.New("who is that?")
		}
		return nil
	}
	if serr, cerr := handshake(t, a.ServerConfig(know, "x"), b.ClientConfig("n1", know, "x")); serr != nil || cerr != nil {
		t.Errorf("one node has the new authority, the other not yet: %v, %v", serr, cerr)
	}
}

// Any client can present a signature, and P-521 takes much longer to verify.
func TestSignedByAcceptsOnlyP256(t *testing.T) {
	sum := sha256.Sum256([]byte("text"))
	for curve, counts := range map[elliptic.Curve]bool{elliptic.P256(): true, elliptic.P521(): false} {
		key, _ := ecdsa.GenerateKey(curve, rand.Reader)
		signerKey, _ := x509.MarshalPKIXPublicKey(key.Public())
		sig, _ := ecdsa.SignASN1(rand.Reader, key, sum[:])
		if id := SignedBy([]byte("text"), signerKey, sig); (id != "") != counts {
			t.Errorf("%s: signed by %q", curve.Params().Name, id)
		}
	}
}

func TestAdmissionCannotBeForged(t *testing.T) {
	ca := newCA(t)
	a, b := issue(t, ca, "n1"), issue(t, ca, "n2")
	admitted, err := a.Admit(b.Identity, "member", 7)
	if err != nil || admitted.AdmittedBy() != a.Identity.NodeID {
		t.Fatalf("admitted by %q, %v, want %s", admitted.AdmittedBy(), err, a.Identity.NodeID)
	}
	_, csr, err := NewCSR("n2")
	if err != nil {
		t.Fatal(err)
	}
	pem, err := ca.Issue(csr, admitted)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ParseCert(pem)
	if err != nil {
		t.Fatal(err)
	}
	id, err := IdentityOf(cert)
	if err != nil || id.Admission != admitted.Admission {
		t.Fatalf("read back: %+v, %v", id.Admission, err)
	}
	if signerKey := id.AdmittedBy(); signerKey != "" {
		t.Errorf("the admission of one key counts for another, by %s", signerKey)
	}
	for name, change := range map[string]func(*Identity){
		"another index":  func(i *Identity) { i.Admission.Index++ },
		"another role":   func(i *Identity) { i.Admission.Role = "witness" },
		"another name":   func(i *Identity) { i.Name = "n3" },
		"another signer": func(i *Identity) { i.Admission.SignerKey = string(b.cert.Load().Leaf.RawSubjectPublicKeyInfo) },
		"no admission":   func(i *Identity) { i.Admission = Admission{} },
	} {
		forged := admitted
		change(&forged)
		if forged.AdmittedBy() != "" {
			t.Errorf("%s: admitted by %s", name, forged.AdmittedBy())
		}
	}
}

func TestParseToken(t *testing.T) {
	tok := NewToken(newCA(t).Fingerprint())
	got, err := ParseToken(" " + tok.String() + "\n")
	if err != nil || got != tok {
		t.Fatalf("got %v, %v", got, err)
	}
	if !got.Matches(tok.Hash()) || NewToken(tok.Fingerprint).Matches(tok.Hash()) {
		t.Error("hash and secret do not match one to one")
	}
	for name, s := range map[string]string{
		"empty":              "",
		"cut short":          tok.String()[:60],
		"without its end":    strings.Join(strings.Split(tok.String(), ".")[:3], "."),
		"upper case":         strings.ToUpper(tok.String()),
		"another version":    "had3" + tok.String()[4:],
		"one part too many":  tok.String() + ".x",
		"a blank in between": strings.Replace(tok.String(), ".", ". ", 1),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := ParseToken(s)
			if !errors.Is(err, ErrInvalidToken) || !strings.Contains(err.Error(), "hactl token") {
				t.Errorf("got %v, wanted ErrToken with what to do", err)
			}
			if err != nil && strings.Contains(err.Error(), tok.Secret) {
				t.Error("the error repeats the secret")
			}
		})
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add("")
	f.Add("had2...")
	f.Add(
		"had2.000000000000.00000000000000000000000000000000.0000000000000000000000000000000000000000000000000000000000000000")
	f.Fuzz(func(t *testing.T, s string) {
		tok, err := ParseToken(s)
		if err == nil && tok.String() != strings.TrimSpace(s) {
			t.Errorf("%q parsed to %q", s, tok)
		}
	})
}

func FuzzParseCert(f *testing.F) {
	ca, err := NewCA("shop", "c")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(ca.CertPEM())
	f.Add([]byte("-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, err := ParseCert(b); err == nil {
			if id, err := IdentityOf(c); err == nil && id.validate() != nil {
				t.Errorf("identity %v is not well formed", id)
			}
		}
	})
}

func TestServerRejectsExpensiveCurve(t *testing.T) {
	ca := newCA(t)
	client := JoinClientConfig(ca.Fingerprint(), "j")
	client.CurvePreferences = []tls.CurveID{tls.CurveP521}
	if serr, _ := handshake(t, issue(t, ca, "n1").JoinServerConfig("j"), client); serr == nil {
		t.Error("the handshake succeeds")
	}
}
