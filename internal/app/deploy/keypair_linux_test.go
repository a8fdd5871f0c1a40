package deploy

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
	"testing"
)

func (f *fixture) newKeyPair() (certificate, key []byte) {
	public, private, err := ed25519.GenerateKey(nil)
	f.must(err)
	certificate, err = x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	f.must(err)
	key, err = x509.MarshalPKCS8PrivateKey(private)
	f.must(err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
}

func TestCertificateIsRefusedWithoutItsNewKey(t *testing.T) {
	f := newFixture(t)
	certificate, key := f.newKeyPair()
	f.must(os.WriteFile(f.at("etc/cert.pem"), certificate, 0o644), os.WriteFile(f.at("etc/key.pem"), key, 0o600))

	certificate, key = f.newKeyPair()
	f.upload("cert.pem", "conf/", string(certificate))
	if err := f.run(Seal); !strings.Contains(fmt.Sprint(err), "does not match "+f.at("etc/key.pem")) {
		t.Fatalf("got %v", err)
	}

	f.upload("key.pem", "conf/", string(key))
	f.must(f.run(Seal))
}
