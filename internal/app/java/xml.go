package java

import (
	"bytes"
	"encoding/xml"
	"io"
	"regexp"
	"unicode/utf8"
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

// NewXMLDecoder returns a decoder for a configuration file of a Java program. Text that is not UTF-8 is read as
// ISO 8859-1, which keeps ASCII intact and different bytes different. References to declared entities stay as they are.
func NewXMLDecoder(text []byte) *xml.Decoder {
	if !utf8.Valid(text) {
		var converted []byte
		for _, b := range text {
			converted = utf8.AppendRune(converted, rune(b))
		}
		text = converted
	}
	d := xml.NewDecoder(bytes.NewReader(text))
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	d.Entity = map[string]string{}
	for name := range Entities(text) { // order-free: fills another map
		d.Entity[name] = "&" + name + ";"
	}
	return d
}
