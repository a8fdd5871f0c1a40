package drift

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"maps"
	"math/big"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"hacluster/internal/app/installation"
	"hacluster/internal/app/java"
	"hacluster/internal/base/servicefs"
)

// certificates is the content of a trust store, by alias.
type certificates map[string]*x509.Certificate

func (p pair) newAuthority(name string, lifetime time.Duration) *x509.Certificate {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, SerialNumber: big.NewInt(0x12345678), NotAfter: time.Now().Add(lifetime)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	p.must(err)
	certificate, err := x509.ParseCertificate(der)
	p.must(err)
	return certificate
}

func (p pair) writeJKS(n *node, all certificates) {
	p.writeJKSWithPassword(n, all, java.DefaultStorePassword)
}

func (p pair) writeJKSWithPassword(n *node, all certificates, password string) {
	store := keystore.New()
	for alias, c := range all {
		p.must(store.SetTrustedCertificateEntry(alias, keystore.TrustedCertificateEntry{CreationTime: time.Now(),
			Certificate: keystore.Certificate{Type: "X.509", Content: c.Raw}}))
	}
	var content strings.Builder
	p.must(store.Store(&content, []byte(password)))
	n.write(p.T, "java/cacerts", content.String())
}

func (p pair) writePKCS12(n *node, all certificates) {
	var entries []pkcs12.TrustStoreEntry
	for _, alias := range slices.Sorted(maps.Keys(all)) {
		entries = append(entries, pkcs12.TrustStoreEntry{Cert: all[alias], FriendlyName: alias})
	}
	content, err := pkcs12.Passwordless.EncodeTrustStoreEntries(entries, "")
	p.must(err)
	n.write(p.T, "java/cacerts", string(content))
}

func newPairWithJava(t *testing.T) pair {
	p := newPairWithUnitFiles(t)
	for _, n := range []*node{p.n1, p.n2} {
		n.installed[0].TrustStore = installation.TrustStore{Path: n.path("java/cacerts"), Keytool: n.path("java/key tool")}
		p.writeJKS(n, nil)
	}
	return p
}

func TestOnlyImportedCertificatesAreCompared(t *testing.T) {
	for format, write := range map[string]func(pair, *node, certificates){"JKS": pair.writeJKS, "PKCS12": pair.writePKCS12} {
		t.Run(format, func(t *testing.T) {
			p := newPairWithJava(t)
			old, next, ldap := p.newAuthority("old", time.Hour), p.newAuthority("next", time.Hour), p.newAuthority("LDAP", time.Hour)
			for _, step := range []struct {
				name           string
				owner, standby certificates
				want           []string
			}{
				{"equal", certificates{"old [jdk]": old}, certificates{"old [jdk]": old}, nil},
				{"update of Java", certificates{"next [jdk]": next}, certificates{"old [jdk]": old}, nil},
				{"update of Debian", certificates{"debian:next.pem": next}, certificates{"debian:old.pem": old}, nil},
				{"import", certificates{"old [jdk]": old, "ldap": ldap}, certificates{"old [jdk]": old}, []string{"cacerts behind"}},
				{"another alias", certificates{"ldap": ldap}, certificates{"directory": ldap}, nil},
				{"new Java without the import", certificates{"ldap": ldap}, certificates{"next [jdk]": next}, []string{"cacerts behind"}},
				{"new Java that ships it", certificates{"ldap": ldap}, certificates{"ldap [jdk]": ldap}, nil},
				{"import on the standby", certificates{"old [jdk]": old}, certificates{"ldap": ldap}, []string{"cacerts "}},
				{"expired", certificates{"gone": p.newAuthority("gone", -time.Hour)}, certificates{"old [jdk]": old}, nil},
			} {
				t.Log(step.name)
				write(p, p.n1, step.owner)
				write(p, p.n2, step.standby)
				p.scan()
				p.expect(step.want...)
			}
		})
	}
}

func TestRemedyForAnImportedCertificateIsSafeToPaste(t *testing.T) {
	p := newPairWithJava(t)
	p.scan()
	authority := p.newAuthority("`touch x` $(touch x)'", time.Hour)
	p.writeJKS(p.n1, certificates{"; touch x": authority})

	report := p.n2.detector.Compare(t.Context(), "idm", "n1")
	d, advice := report.Differences[0], report.Summarize().Advice
	if d.NeedsOnlySync() || advice.Paths != "" || advice.TrustStore != d.File || strings.Split(d.DescribeChoice(), "`")[1] != d.ImportCommand {
		t.Fatalf("the advice is %+v, and: %s", advice, d.DescribeChoice())
	}
	if at, err := p.n1.detector.Locate(t.Context(), "idm", []FileID{d.ID}); err != nil || at[0].Path != "" {
		t.Errorf("a sync can read the store: %+v, %v", at, err)
	}

	p.must(os.WriteFile(p.n2.path("java/key tool"), []byte("#!/bin/sh\ncat\n"), 0o755))
	command := exec.Command("bash", "-c", d.ImportCommand)
	command.Dir = t.TempDir()
	received, err := command.Output()
	if created, _ := os.ReadDir(command.Dir); err != nil || !bytes.Equal(received, authority.Raw) || len(created) > 0 {
		t.Errorf("%s has passed on %q and created %v. Error: %v", d.ImportCommand, received, created, err)
	}
}

// Java trusts no certificate of a store that it cannot read.
func TestStandbyWithUnreadableTrustStoreLacksTheImportedCertificates(t *testing.T) {
	p := newPairWithJava(t)
	all := certificates{"ldap": p.newAuthority("LDAP", time.Hour)}
	p.writeJKS(p.n1, all)
	encrypted, err := pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{all["ldap"]}, "secret")
	p.must(err)

	for name, damage := range map[string]func(){
		"empty":   func() { p.n2.write(t, "java/cacerts", "") },
		"cut off": func() { p.n2.write(t, "java/cacerts", "\xfe\xed\xfe\xed cut off") },
		"with a hole": func() {
			damaged := slices.Concat(all["ldap"].Raw[:20], make([]byte, 50), all["ldap"].Raw[70:])
			p.writePKCS12(p.n2, certificates{"ldap": all["ldap"], "other [jdk]": {Raw: damaged}})
		},
		"encrypted": func() { p.n2.write(t, "java/cacerts", string(encrypted)) },
		"missing":   func() { p.must(os.Remove(p.n2.path("java/cacerts"))) },
	} {
		p.writeJKS(p.n2, all)
		p.scan()
		p.expect()

		damage()
		report := p.n2.detector.Compare(t.Context(), "idm", "n1")
		if len(report.Summarize().Behind) != 1 || len(report.Omitted) != 1 || report.Omitted[0].Path != p.n2.path("java/cacerts") {
			t.Fatalf("%s: the report is %+v", name, report)
		}
		if d := report.Differences[0]; d.ImportCommand != "" || d.Why != report.Omitted[0].Why {
			t.Errorf("%s: the remedy is: %s", name, d.DescribeChoice())
		}
		if behind := p.n1.detector.Compare(t.Context(), "idm", "n2").Summarize().Behind; len(behind) > 0 {
			t.Errorf("%s: the intact member lacks %q", name, behind)
		}
	}
}

func TestTrustStoreThatOnlyRootCanReadCountsAsEmpty(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	p := newPairWithJava(t)
	all := certificates{"ldap": p.newAuthority("LDAP", time.Hour)}
	p.writeJKS(p.n1, all)
	p.writeJKS(p.n2, all)
	p.must(exec.Command("chmod", "-R", "a+rX", p.n2.dir).Run())
	p.n2.installed[0].Files = servicefs.ForUser(servicefs.User{Name: "nobody"})
	p.scan()
	p.expect()

	p.must(os.Chmod(p.n2.path("java/cacerts"), 0o600))
	p.expect("cacerts behind" + whyStoreUnreadable)
}

// Java reads cacerts without a password.
func TestTrustStoreWithAnotherPasswordIsCompared(t *testing.T) {
	p := newPairWithJava(t)
	all := certificates{"ldap": p.newAuthority("LDAP", time.Hour)}
	p.writeJKSWithPassword(p.n1, all, "hardened")
	p.scan()
	p.expect("cacerts behind")

	p.writeJKSWithPassword(p.n2, all, "another one")
	p.expect()
}

func TestUnreadableTrustStoresPreventNoMoveWithoutAKnownImport(t *testing.T) {
	p := newPairWithJava(t)
	for _, n := range []*node{p.n2, p.n1} {
		n.write(t, "java/cacerts", "another format")
		p.scan()
		p.expect()
	}
}

// Java accepts certificates that package x509 rejects, such as those with a Brainpool curve.
func TestCertificateThatGoCannotParseIsCompared(t *testing.T) {
	p := newPairWithJava(t)
	unusual := p.newAuthority("eID", time.Hour)
	unusual.Raw[bytes.Index(unusual.Raw, unusual.SerialNumber.Bytes())] = 0x80
	if _, err := x509.ParseCertificate(unusual.Raw); err == nil || !strings.Contains(err.Error(), "negative serial number") {
		t.Fatal("parsing the certificate: ", err)
	}

	for _, write := range []func(*node, certificates){p.writeJKS, p.writePKCS12} {
		write(p.n1, certificates{"eid": unusual})
		write(p.n2, certificates{"other [jdk]": p.newAuthority("other", time.Hour)})
		p.scan()
		p.expect("cacerts behind")

		write(p.n2, certificates{"eid": unusual})
		p.expect()
	}
}

func TestCertificateFromBeforeTheUpgradeOnlyWarns(t *testing.T) {
	p := newPairWithJava(t)
	all := certificates{"ldap": p.newAuthority("LDAP", time.Hour)}
	p.writeJKS(p.n1, all)
	p.restartAfterUpgrade(p.n1)
	p.restartAfterUpgrade(p.n2)
	p.scan()
	p.expect("cacerts inherited")

	all["mail"] = p.newAuthority("mail", time.Hour)
	p.writeJKS(p.n1, all)
	if behind := p.n2.detector.Compare(t.Context(), "idm", "n1").Summarize().Behind; len(behind) != 1 {
		t.Errorf("after another import, the standby lacks %q", behind)
	}
}

func TestTrustStoreThatIsTooLargeNamesTheLimit(t *testing.T) {
	p := newPairWithJava(t)
	p.writeJKS(p.n1, certificates{"ldap": p.newAuthority("LDAP", time.Hour)})
	p.writeJKS(p.n2, certificates{"large": {Raw: make([]byte, 4<<20)}})
	p.scan()
	result := p.n2.detector.Compare(p.Context(), "idm", "n1")
	if got := fmt.Sprint(result); !strings.Contains(got, "larger than 4 MiB") {
		t.Errorf("got %s", got)
	}
}
