package drift

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/app/java"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
)

// Each certificate that was imported into Java's cacerts is listed like a file, with its fingerprint as its name. The store
// itself is neither compared nor copied, because each update of Java or of the distribution's certificates rewrites it.

// maxImportedBytes limits the certificates of one store, which must fit into one message.
const maxImportedBytes = 512 << 10

const whyStoreUnreadable = "it is missing, damaged, encrypted or larger than 4 MiB, or the service may not read it"

// A parsedTrustStore is the content that a store had at a stamp.
type parsedTrustStore struct {
	installation.TrustedCertificates
	stamp fsutil.Stamp
	err   error
}

func trustStoreKey(resource string) string {
	return FileID{Resource: resource, Name: installation.TrustStoreName}.key()
}

// IsImportedCertificate reports whether the ID names an entry of Java's trust store, rather than a file.
func (id FileID) IsImportedCertificate() bool {
	return strings.HasPrefix(id.Name, installation.TrustStoreName+"/")
}

// addImportedCertificates adds the certificates of a service that have not expired.
func (r *reader) addImportedCertificates(out *reading, in installation.Installation) {
	storeKey, path := trustStoreKey(in.Resource), in.TrustStore.Path
	if path == "" || isExcludedWithParents(out.tables, path) || out.Files[FileID{Name: path}.key()].IsListed {
		out.Skipped[storeKey] = true
		return
	}

	// The store is parsed only after a change.
	var store parsedTrustStore
	if r.latest != nil {
		store = r.latest.trustStores[in.Resource]
	}
	info, err := os.Stat(path)
	if err := cmp.Or(err, checkServiceMayRead(in, path)); err != nil {
		store = parsedTrustStore{err: err}
	} else if store.stamp != fsutil.StampOf(info) {
		store = parsedTrustStore{}
		store.TrustedCertificates, store.err = in.TrustStore.Read()
		if stamp := fsutil.StampOf(info); stamp.IsSettled(out.began) {
			store.stamp = stamp
		}
	}
	if out.trustStores == nil {
		out.trustStores, out.TrustStores = map[string]parsedTrustStore{}, map[string]installation.TrustStore{}
	}
	out.trustStores[in.Resource] = store

	// Java trusts nothing from a store that it cannot read, so the certificates of other members count as missing here.
	if store.err != nil {
		out.noteOmission(path, whyStoreUnreadable)
		return
	}
	out.TrustStores[in.Resource] = in.TrustStore

	bytes := 0
	for _, c := range store.Imported {
		bytes += len(c.DER)
	}
	if bytes > maxImportedBytes {
		out.omit(storeKey, "too many imported certificates")
		return
	}

	for _, c := range store.Imported {
		if !hasExpired(c.DER, out.began) {
			fingerprint := installation.Fingerprint(c.DER)
			out.Files[storeKey+"/"+fingerprint] = File{Sum: abbreviateSum(fingerprint), Certificate: c.DER, changeTime: fsutil.ChangeTime(info)}
		}
	}
}

// checkServiceMayRead only tests the permission. Root reads the store itself, so that the service cannot forge its content.
func checkServiceMayRead(in installation.Installation, path string) error {
	file, err := in.Files.Open(path)
	if err == nil {
		return file.Close()
	}
	if servicefs.IsDenied(err) {
		return err
	}
	return nil
}

func hasExpired(der []byte, now time.Time) bool {
	certificate, err := java.ParseCertificate(der)
	return err == nil && now.After(certificate.Content.Validity.NotAfter)
}

// compareImported is compareFile for an imported certificate. A member that lacks one is behind, whichever store was changed
// last, because a new Java comes without the imported certificates. A member that has one more takes nothing from the users.
func (c *comparison) compareImported(key string) Difference {
	mine, theirs, resource := c.here.Files[key], c.there.Files[key], parseKey(key).Resource
	switch {
	case mine.Sum == theirs.Sum:
		return Difference{}
	case theirs.Sum == absent:
		return describeImport(Difference{Kind: Extra}, mine.Certificate, c.there.TrustStores[resource])
	case c.here.trustStores[resource].Fingerprints[installation.Fingerprint(theirs.Certificate)]:
		return Difference{} // This member's Java ships the certificate.
	}

	d := Difference{Kind: Missing, State: Behind, wasServedByOwner: theirs.WasServed}
	if orderFiles(mine, theirs) == Inherited {
		d.State = Inherited
	}
	return describeImport(d, theirs.Certificate, c.here.TrustStores[resource])
}

// describeImport adds the name of a certificate to a difference, and the command that imports it into a store. The command
// contains no text from the certificate. Its alias is new, because a renewed authority may have the alias of the previous one.
// store is zero if its member cannot read it.
func describeImport(d Difference, der []byte, store installation.TrustStore) Difference {
	shortFingerprint := abbreviateSum(installation.Fingerprint(der))
	d.Key = "SHA-256 " + shortFingerprint
	if certificate, err := java.ParseCertificate(der); err == nil {
		d.Key = fmt.Sprintf("%s (%s)", abbreviateName(certificate.Content.Subject.String()), d.Key)
	}

	if store.Path == "" {
		d.Why = whyStoreUnreadable
	}
	if keytool, path := text.QuotePath(store.Keytool), text.QuotePath(store.Path); keytool != "" && path != "" {
		d.ImportCommand = fmt.Sprintf("echo %s | base64 -d | %s -importcert -noprompt -alias imported-%s -keystore %s -storepass %s",
			base64.StdEncoding.EncodeToString(der), keytool, shortFingerprint, path, java.DefaultStorePassword)
	}
	return d
}

// lackingMember returns the member that does not have a file which only one member has.
func (d Difference) lackingMember() string {
	if d.Kind == Extra {
		return d.Owner
	}
	return d.Node
}

// describeImportChoice is DescribeChoice for an imported certificate.
func (d Difference) describeImportChoice() string {
	if d.Why != "" {
		return fmt.Sprintf("Java on %s cannot use its trust store, because %s. Replace that file manually with a copy from the "+
			"other member, and let all users read it. If the service runs there, restart it.", d.lackingMember(), d.Why)
	}

	how := "import it there with keytool"
	if d.ImportCommand != "" {
		how = "run `" + d.ImportCommand + "` there as " + text.AdminAccount
	}
	return fmt.Sprintf("To make Java on %s trust %s, %s. If the service runs there, restart it. If the certificate is no longer needed, "+
		"remove it from the other member with `keytool -delete` instead.", d.lackingMember(), d.Key, how)
}
