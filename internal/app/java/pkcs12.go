package java

import (
	"encoding/asn1"
	"errors"
)

// Package go-pkcs12 omits the aliases, and rejects a whole store if package x509 rejects one certificate. These types follow
// RFC 7292, section 4, and leave the certificates unparsed.
type (
	pfx struct {
		Version  int
		AuthSafe contentInfo
	}
	contentInfo struct {
		Type asn1.ObjectIdentifier
		// Data is empty unless the content is an octet string. Encrypted content is a sequence.
		Data []byte `asn1:"explicit,tag:0,optional"`
	}
	safeBag struct {
		Type       asn1.ObjectIdentifier
		Value      asn1.RawValue  `asn1:"explicit,tag:0"`
		Attributes []bagAttribute `asn1:"set,optional"`
	}
	bagAttribute struct {
		Type   asn1.ObjectIdentifier
		Values asn1.RawValue
	}
	certBag struct {
		Type asn1.ObjectIdentifier
		DER  []byte `asn1:"explicit,tag:0"`
	}
)

var (
	oidData         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidFriendlyName = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 20}
	// Java trusts only the certificates with this attribute. The other entries are private keys and their chains.
	oidTrustedKeyUsage = asn1.ObjectIdentifier{2, 16, 840, 1, 113894, 746875, 1, 1}
)

func parsePKCS12(store []byte) (all []TrustedCertificate, err error) {
	bags, err := listBags(store)
	if err != nil {
		return nil, err
	}
	for _, bag := range bags {
		if bag.findAttribute(oidTrustedKeyUsage) == nil {
			continue
		}
		var content certBag
		if _, err := asn1.Unmarshal(bag.Value.Bytes, &content); err != nil {
			return nil, err
		}
		c := TrustedCertificate{DER: content.DER}
		_, _ = asn1.Unmarshal(bag.findAttribute(oidFriendlyName), &c.Alias) // The alias is optional.
		all = append(all, c)
	}
	return all, nil
}

// listBags returns the entries of a store. Like Java without a password, it does not verify the checksum of the file.
func listBags(store []byte) (all []safeBag, err error) {
	var file pfx
	if _, err := asn1.Unmarshal(store, &file); err != nil {
		return nil, err
	}
	var parts []contentInfo
	if _, err := asn1.Unmarshal(file.AuthSafe.Data, &parts); err != nil {
		return nil, err
	}
	for _, part := range parts {
		if !part.Type.Equal(oidData) {
			return nil, errors.New("the store is encrypted")
		}
		var bags []safeBag
		if _, err := asn1.Unmarshal(part.Data, &bags); err != nil {
			return nil, err
		}
		all = append(all, bags...)
	}
	return all, nil
}

// findAttribute returns the encoded values of an attribute, or nil.
func (b safeBag) findAttribute(id asn1.ObjectIdentifier) []byte {
	for _, a := range b.Attributes {
		if a.Type.Equal(id) {
			return a.Values.Bytes
		}
	}
	return nil
}
