package java

import "testing"

func TestXMLIsDecodedAsInJava(t *testing.T) {
	for label, want := range map[string]string{
		"ISO-8859-1": "\u0080\u0084", "latin1": "\u0080\u0084", "ISO8859_1": "\u0080\u0084",
		"windows-1252": "€„", "Cp1252": "€„", "IBM850": "Çä", "IBM437": "Çä",
	} {
		var got string
		err := NewXMLDecoder([]byte(`<?xml version="1.0" encoding="` + label + "\"?><a>\x80\x84</a>")).Decode(&got)
		if err != nil || got != want {
			t.Errorf("%s: read %q, %v, want %q", label, got, err, want)
		}
	}
}
