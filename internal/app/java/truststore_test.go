package java

import (
	"encoding/asn1"
	"testing"
)

func FuzzFindFriendlyName(f *testing.F) {
	f.Add([]byte("\x31\x13\x30\x11\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x09\x14\x31\x04\x1e\x02\x00a"))
	f.Fuzz(func(t *testing.T, der []byte) {
		var set asn1.RawValue
		if _, err := asn1.Unmarshal(der, &set); findFriendlyName(der) != "" && (err != nil || set.Tag != asn1.TagSet) {
			t.Errorf("%x has a name, but no attributes", der)
		}
	})
}
