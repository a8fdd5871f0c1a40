package java

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"regexp"
)

var (
	// foreignEncoding matches what DecodeXML leaves of UTF-16 without a byte order mark, UTF-32 and EBCDIC, after
	// IsBrokenXML has replaced the bytes outside ASCII.
	foreignEncoding = regexp.MustCompile(`^\x00*(xx)?\x00*(<\x00|\x00<)|^Loxx`)
	characterRef    = regexp.MustCompile(`&#\w+;`)
	entityRef       = regexp.MustCompile(`&[\w.:-]+;`)
)

// IsBrokenXML reports whether Java's parser is certain to reject a document, for example because it is empty or cut off.
// That parser knows more encodings, XML 1.1 and external entities, so none of these counts as an error.
func IsBrokenXML(content []byte) bool {
	text, err := DecodeXML(content)
	if err != nil {
		return errors.Is(err, errWrongEncoding)
	}
	for i, b := range text {
		if b >= 0x80 {
			text[i] = 'x'
		}
	}
	if foreignEncoding.Match(text) {
		return false
	}
	text = characterRef.ReplaceAll(text, nil)
	if bytes.Contains(text, []byte("<!DOCTYPE")) {
		text = entityRef.ReplaceAll(text, nil)
	}

	hasRoot := false
	for d := xml.NewDecoder(bytes.NewReader(text)); ; {
		token, err := d.Token()
		if err != nil {
			return !hasRoot || !errors.Is(err, io.EOF)
		}
		_, isElement := token.(xml.StartElement)
		hasRoot = hasRoot || isElement
	}
}
