package java

import (
	"bytes"
	"encoding/xml"
	"errors"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/html/charset"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/ianaindex"

	"hacluster/internal/base/textfile"
)

// entityPattern matches the declaration of a general entity. It captures the name, the keyword SYSTEM if the entity
// is a file, and the quoted value.
var entityPattern = regexp.MustCompile(`<!ENTITY\s+([\w.:-]+)\s+(SYSTEM\s+)?("[^"]*"|'[^']*')`)

var commentPattern = regexp.MustCompile(`(?s)<!--.*?-->`)

// Entity is an entity that an XML document declares. Entities are the usual way to include files in server.xml.
type Entity struct {
	Value  string // The replacement text, or the URL of the file.
	IsFile bool
}

// Entities returns the entities that a document declares, by name. The first declaration of a name counts.
func Entities(text []byte) map[string]Entity {
	all := map[string]Entity{}
	if !bytes.Contains(text, []byte("<!ENTITY")) {
		return all
	}
	for _, m := range entityPattern.FindAllSubmatch(StripComments(text), -1) {
		name, quoted := string(m[1]), m[3]
		if _, declared := all[name]; !declared {
			all[name] = Entity{Value: string(quoted[1 : len(quoted)-1]), IsFile: len(m[2]) > 0}
		}
	}
	return all
}

// StripComments returns an XML document without its comments.
func StripComments(text []byte) []byte { return commentPattern.ReplaceAll(text, nil) }

var (
	declarationPattern = regexp.MustCompile(`^<\?xml\s[^>]*\?>`)
	encodingPattern    = regexp.MustCompile(`\sencoding\s*=\s*["']([^"']*)`)
	javaISOPrefix      = regexp.MustCompile(`(?i)^(ISO)?[-_]?8859[-_]`)
	notLineFeed        = regexp.MustCompile(`[^\n]`)

	errUnknownEncoding = errors.New("its XML declaration names an encoding that is not supported")
	errWrongEncoding   = errors.New("it is not saved in the encoding that its XML declaration names")
)

// DecodeXML converts an XML document, or a file that a document includes, to UTF-8. Spaces replace the XML declaration,
// because encoding/xml rejects version 1.1, and an included file may have a declaration of its own.
func DecodeXML(content []byte) ([]byte, error) {
	text := textfile.Decode(content)
	declaration := declarationPattern.Find(text)
	label := encodingPattern.FindSubmatch(declaration)
	text = slices.Concat(notLineFeed.ReplaceAll(declaration, []byte(" ")), text[len(declaration):])
	if label == nil {
		return text, nil
	}

	// The labels of HTML include most of Java's aliases, but lack the DOS code pages and take ISO 8859-1 for windows-1252.
	encoding, name := charset.Lookup(string(label[1]))
	registered, _ := ianaindex.IANA.Encoding(javaISOPrefix.ReplaceAllString(string(label[1]), "ISO-8859-"))
	if singleByte, ok := registered.(*charmap.Charmap); ok {
		encoding, name = singleByte, singleByte.String()
	}

	// Java rejects a file that was converted to or from UTF-16 without a change of its declaration.
	isUTF16 := !bytes.Contains(content, declaration)
	switch {
	case encoding == nil, name == "replacement":
		return nil, errUnknownEncoding
	case isUTF16 != strings.HasPrefix(name, "utf-16"):
		return nil, errWrongEncoding
	case isUTF16, name == "utf-8":
		return text, nil
	}
	return encoding.NewDecoder().Bytes(text)
}

// NewXMLDecoder returns a decoder for a configuration file of a Java program. References to declared entities stay as
// they are. The decoder returns any error of DecodeXML.
func NewXMLDecoder(content []byte) *xml.Decoder {
	text, err := DecodeXML(content)
	if err != nil {
		return xml.NewTokenDecoder(failedReader{err})
	}
	d := xml.NewDecoder(bytes.NewReader(text))
	d.Entity = map[string]string{}
	for name := range Entities(text) { // order-free: fills another map
		d.Entity[name] = "&" + name + ";"
	}
	return d
}

type failedReader struct{ err error }

func (r failedReader) Token() (xml.Token, error) { return nil, r.err }
