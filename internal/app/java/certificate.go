package java

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"time"
)

// A Certificate has the fields of RFC 5280, section 4.1. Package x509 rejects certificates that Java accepts, such as those with
// a Brainpool curve or a negative serial number, so this type leaves the key and the numbers unparsed.
type Certificate struct {
	Content struct {
		Version      int `asn1:"optional,explicit,tag:0"`
		SerialNumber asn1.RawValue
		Algorithm    pkix.AlgorithmIdentifier
		Issuer       pkix.RDNSequence
		Validity     struct{ NotBefore, NotAfter time.Time }
		Subject      pkix.RDNSequence
		PublicKey    struct {
			Algorithm pkix.AlgorithmIdentifier
			Key       asn1.BitString
		}
		Extensions []pkix.Extension `asn1:"optional,explicit,tag:3"`
	}
	Algorithm pkix.AlgorithmIdentifier
	Signature asn1.BitString
}

// ParseCertificate checks the structure of a certificate, but not its signature.
func ParseCertificate(der []byte) (c Certificate, err error) {
	_, err = asn1.Unmarshal(der, &c)
	return c, err
}
