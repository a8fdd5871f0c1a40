package drift

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"io"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"hacluster/internal/java"
	"hacluster/internal/secret"
)

// Entry is one value in a file: an XML attribute or element, a property or a line.
type Entry struct {
	Key     string `json:"key"`
	Sum     string `json:"sum"`
	Display string `json:"shown,omitempty"` // The value, redacted and truncated.
}

const (
	maxTextBytes = 1 << 20 // Larger files are not split into entries.
	maxDepth     = 100     // The maximum nesting of XML elements.
	// maxPath limits an element's path in bytes, and maxEntries the entries of a file. They bound memory use:
	// each key repeats the whole path, and the service may control the file.
	maxPath, maxEntries = 1 << 10, 50_000
	maxDisplayRunes     = 80

	lineKeyPrefix = "line "
)

// Hidden replaces a value that must not be shown.
const Hidden = "(hidden)"

// nonSecretKeyPattern matches the keys whose values may be shown even if the file is not world-readable.
// Users who can view differences are not necessarily root.
var nonSecretKeyPattern = regexp.MustCompile(`(?i)(^|[/@.])(port|address|host|protocol|scheme|secure|path|docBase|appBase|` +
	`class(Name)?|jvmRoute|defaultHost|autoDeploy|deployOnStartup|unpackWARs|reloadable|SSLEnabled|redirectPort|name|` +
	`level|(connection)?Timeout|(min|max)[a-z]*|acceptCount)$`)

// entryParser collects the entries of one file.
type entryParser struct {
	private       bool // The file is not world-readable.
	checksumsOnly bool // Leave Display empty. Redaction takes 100 times as long as parsing.
	entries       []Entry
}

// add appends an entry. secretContext means that the surrounding text marks the value as a secret, for
// example an element named "password".
func (v *entryParser) add(key, value string, secretContext bool) {
	p := Entry{Key: key, Sum: checksum([]byte(value))}
	if v.checksumsOnly {
		v.entries = append(v.entries, p)
		return
	}
	p.Display = strings.Join(strings.Fields(secret.Redact(value)), " ")
	if p.Display != "" && (secretContext || secret.IsSensitiveName(key) || v.private && !nonSecretKeyPattern.MatchString(key)) {
		p.Display = Hidden
	}
	if runes := []rune(p.Display); len(runes) > maxDisplayRunes {
		p.Display = string(runes[:maxDisplayRunes-3]) + "..."
	}
	v.entries = append(v.entries, p)
}

func checksum(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:12])
}

// suggestsSecret reports whether text looks like the name of a secret. It is always false with checksumsOnly.
func (v *entryParser) suggestsSecret(text string) bool {
	return !v.checksumsOnly && secret.IsSensitiveName(text)
}

// parseEntries splits a file into XML values, properties or lines, depending on its name. It returns false if
// the file is binary or too large.
func parseEntries(name string, text []byte, private bool) ([]Entry, bool) {
	return (&entryParser{private: private}).parse(name, text)
}

func (v *entryParser) parse(name string, text []byte) ([]Entry, bool) {
	if len(text) > maxTextBytes || !utf8.Valid(text) && !isProperties(name) || bytes.IndexByte(text, 0) >= 0 {
		return nil, false
	}
	if bytes.Count(text, []byte("\n")) > maxEntries {
		return nil, false
	}
	switch strings.ToLower(filepath.Ext(name)) {
	case ".xml":
		if v.parseXML(text) == nil {
			return v.entries, true
		}
		v.entries = nil
	case ".properties":
		for key, value := range java.Properties(string(text)) {
			v.add(key, value, false)
		}
		return v.entries, true
	}
	key, before := bytes.Contains(text, []byte("PRIVATE KEY")), ""
	for i, line := range strings.Split(strings.TrimRight(string(text), "\r\n"), "\n") {
		line = strings.TrimRight(line, "\r")
		// the value may be in the next line, as in YAML, or the only other word of the line
		v.add(lineKeyPrefix+strconv.Itoa(i+1), line, key || v.suggestsSecret(before) && strings.TrimRight(before, ">|:") != before ||
			v.suggestsSecret(line) && secret.Redact(line) == line)
		before = strings.TrimSpace(line)
	}
	return v.entries, true
}

// isProperties reports whether name is a Java properties file. Such files are text even if they are not
// UTF-8.
func isProperties(name string) bool { return strings.EqualFold(filepath.Ext(name), ".properties") }

// parseXML adds an entry for each attribute and element. It ignores comments and surrounding white space.
func (v *entryParser) parseXML(text []byte) error {
	type level struct {
		path   string
		seen   map[string]int // The number of children so far, by name.
		text   strings.Builder
		secret bool // The element's values must be hidden.
	}
	d := xml.NewDecoder(bytes.NewReader(text))
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	stack := []*level{{seen: map[string]int{}}}
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		top := stack[len(stack)-1]
		switch t := token.(type) {
		case xml.StartElement:
			name := t.Name.Local
			top.seen[name]++
			if n := top.seen[name]; n > 1 {
				name += "[" + strconv.Itoa(n) + "]"
			}
			if len(stack) > maxDepth || len(top.path)+len(name) > maxPath || len(v.entries)+len(t.Attr) > maxEntries {
				return errors.New("too large")
			}
			l := &level{path: top.path + "/" + name, seen: map[string]int{}, secret: top.secret}
			for _, a := range t.Attr { // name="password" hides the other attributes, but secret="${ajp.secret}" does not.
				l.secret = l.secret || v.suggestsSecret(a.Value) && !secret.IsSensitiveName(a.Name.Local)
			}
			for _, a := range t.Attr {
				v.add(l.path+"/@"+a.Name.Local, a.Value, l.secret && !strings.EqualFold(a.Name.Local, "name"))
			}
			stack = append(stack, l)
		case xml.CharData:
			top.text.Write(t)
		case xml.EndElement:
			value := strings.TrimSpace(top.text.String())
			v.add(top.path, value, top.secret)
			stack = stack[:len(stack)-1]
			// In <name>password</name><value>..., a leaf element marks its later siblings as secret.
			above := stack[len(stack)-1]
			above.secret = above.secret || len(top.seen) == 0 && v.suggestsSecret(value)
		}
	}
}
